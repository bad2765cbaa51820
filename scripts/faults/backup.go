package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/api/admin"
	"holdfast/object"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/stock"
)

// backupTool holds the shell commands that copy the directory "live", and restore it as "drill/live".
// They are throttled, so that compactions and garbage collection become due during a copy.
type backupTool struct{ name, backUp, heldFlags, harmlessExit, restore string }

func backupTools() []backupTool {
	const exclude = " --exclude badger --exclude raft"
	const restic = "RESTIC_PASSWORD=test restic --quiet --no-cache --repo restic "
	return []backupTool{
		{"tar", "tar --checkpoint=800 --checkpoint-action=sleep=1 -cf live.tar live", "", "1", "tar -xf live.tar -C drill"},
		// Without --delete, the target accumulates obsolete files.
		{"rsync", "rsync -a --bwlimit=5m live rsync/", exclude, "24", "rsync -a rsync/ drill/"},
		{"restic", "[ -d restic ] || " + restic + "init; " + restic + "--limit-upload 3000 backup live", exclude, "0", restic + "restore latest --target drill"},
	}
}

func backupRequirements() []requirement { return []requirement{needNamespaces, needBackupTools} }

func backupMain(args []string) error {
	e := &isolationConfig{kind: "backup", requirements: backupRequirements()}
	fs := flag.NewFlagSet("backup", flag.ContinueOnError)
	names := fs.String("layout", "1x1,1x6,3x2", "comma-separated layouts, as nodes x drives per node")
	held := fs.Int("restores", 20, "total number of copies during a hold")
	unannounced := fs.Int("unannounced", 3, "number of copies without a hold, for each layout with one node")
	fs.Uint64Var(&e.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&e.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.BoolVar(&e.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&e.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	return runIsolated("backup: live copies of the layouts "+*names, e, func(ctx context.Context, dir string) error {
		page, layouts := report.New("backup", e.seed, 0), strings.Split(*names, ",")
		_, err := netns.New(ctx)
		for i := 0; err == nil && i < len(layouts); i++ {
			t := &backupTest{isolationConfig: e, page: page, layout: layouts[i], dir: filepath.Join(dir, layouts[i])}
			if _, err := fmt.Sscanf(t.layout, "%dx%d", &t.nodes, &t.drives); err != nil || t.nodes < 1 || t.drives < 1 {
				return fmt.Errorf("invalid layout %q; write nodes x drives per node, such as 3x2", t.layout)
			}
			if err = t.execute(ctx, (*held+i)/len(layouts), *unannounced); err == nil {
				err = os.RemoveAll(t.dir)
			}
		}
		return page.Close(e.summary, err)
	})
}

// backupTest copies a store under load, and restores each copy while the original is running.
type backupTest struct {
	*isolationConfig
	page          *report.Report
	layout, dir   string
	nodes, drives int
	live          *fleet
	stock         *stock.Dataset
	versions      []*stock.Version
	objects       *backupObjects
}

// newFleet prepares nodes at the addresses 127.0.subnet.N, whose drives are in dir/live.
func (t *backupTest) newFleet(dir string, subnet int) *fleet {
	f := &fleet{dir: dir, binary: t.binary, repairAfter: time.Hour}
	for n := 1; n <= t.nodes; n++ {
		host := &netns.Host{Name: fmt.Sprint("n", n), IP: fmt.Sprintf("127.0.%d.%d", subnet, n)}
		m := &member{fleet: f, host: host, dir: filepath.Join(dir, host.Name)}
		for d := range t.drives {
			m.drives = append(m.drives, filepath.Join(dir, "live", fmt.Sprint(host.Name, "d", d+1)))
		}
		if f.members = append(f.members, m); t.nodes > 1 {
			f.seeds, f.expect = append(f.seeds, host.IP), t.nodes
		}
	}
	return f
}

func (t *backupTest) execute(ctx context.Context, held, unannounced int) error {
	t.live = t.newFleet(t.dir, 1)
	defer t.live.killAll()
	if err := t.populate(ctx); err != nil {
		return fmt.Errorf("%s: %w", t.layout, err)
	}
	if t.nodes > 1 {
		unannounced = 0
	}
	for round := range held + unannounced {
		tool := backupTools()[round%len(backupTools())]
		name := fmt.Sprintf("%s, %s, %s", t.layout, tool.name, map[bool]string{true: "held", false: "unannounced"}[round < held])
		t.page.RecordFault(name)
		if err := t.runRound(ctx, name, tool, round < held); err != nil {
			return fmt.Errorf("copy %d (%s): %w", round+1, name, err)
		}
	}
	return t.verify(ctx, t.layout+", the original after all drills", t.live, t.objects.generations, true)
}

func (t *backupTest) populate(ctx context.Context) (err error) {
	f := t.live
	f.smallLimits = true
	if err := errors.Join(os.MkdirAll(filepath.Join(t.dir, "live"), 0o700), f.generateSecrets(ctx)); err != nil {
		return err
	}
	if err := f.formCluster(ctx); err != nil {
		return err
	}
	if _, err := f.runAdmin(ctx, "master-key", "create", stock.MasterKey); err != nil {
		return err
	}
	core := f.fronts.All()[0].Core()
	if t.stock, err = stock.New(ctx, core, t.seed, load.CustomerKey(t.seed)); err != nil {
		return err
	}
	if t.objects, err = newBackupObjects(core, t.seed); err != nil {
		return err
	}
	if err := t.stock.Fill(ctx, 20); err != nil {
		return err
	}
	for _, v := range t.stock.Versions() { // most large objects would only make each round slower
		if v.Size < 1<<20 || v.Bucket == stock.Locked || v.Key == "parts/SSE-C" {
			t.versions = append(t.versions, v)
		} else if err := core.RemoveObject(ctx, v.Bucket, v.Key, minio.RemoveObjectOptions{VersionID: v.ID}); err != nil {
			return err
		}
	}
	return f.age(ctx)
}

func (t *backupTest) runRound(ctx context.Context, name string, tool backupTool, held bool) error {
	if err := t.objects.writeAll(ctx); err != nil {
		return err
	}
	acknowledged := t.objects.generations
	tables, _ := filepath.Glob(filepath.Join(t.dir, "live/*/badger/*.sst"))
	shell := func(script string) []string { return []string{"sh", "-c", `cd "$0" || exit 2; ` + script, t.dir} }
	run := func(script string) error {
		if out, err := exec.CommandContext(ctx, "sh", shell(script)[1:]...).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	}
	overwrites, err := t.objects.overwriteDuring(ctx, func() error {
		if !held { // restic exits with 3 if a file has vanished, and rsync with 23 if it has shrunk
			return run(tool.backUp + "; case $? in 0|3|23|" + tool.harmlessExit + ") ;; *) exit 2; esac")
		}
		_, err := t.live.runAdmin(ctx, append([]string{"backup", "run", "--allow-exit", tool.harmlessExit, "--"}, shell(tool.backUp+tool.heldFlags)...)...)
		return err
	})
	if err != nil {
		return err
	}
	tables = slices.DeleteFunc(tables, func(path string) bool { _, err := os.Stat(path); return err == nil })
	t.page.Logf("%s: %d overwrites and %d compacted tables during the copy", name, overwrites, len(tables))
	if err := run("rm -rf drill && mkdir drill && " + tool.restore); err != nil {
		return err
	}
	drill := t.newFleet(filepath.Join(t.dir, "drill"), 2)
	drill.secretFile, drill.token, drill.tokenFile = t.live.secretFile, t.live.token, t.live.tokenFile
	defer drill.killAll()
	if err := drill.formCluster(ctx); err != nil {
		return err
	}
	return t.verify(ctx, name, drill, acknowledged, held)
}

// verify runs the checks of a restore drill, and then reads every version. Unless the store must be
// complete, a version may be unreadable if the checks name it, or absent if the status reports a recovery.
func (t *backupTest) verify(ctx context.Context, name string, f *fleet, acknowledged backupGenerations, complete bool) error {
	_, scrubErr := f.runAdmin(ctx, "scrub", "--deep", "--wait", "--interval", "500ms")
	out, lostErr := f.runAdmin(ctx, "lost", "--json")
	var lost admin.LostPage
	if err := json.Unmarshal(out, &lost); err != nil || complete && (scrubErr != nil || lostErr != nil) {
		return errors.Join(err, scrubErr, lostErr)
	}
	var status struct {
		RecoveryCode string `json:"recovery_code"`
	}
	if out, err := f.runAdmin(ctx, "status", "--json"); json.Unmarshal(out, &status) != nil {
		return fmt.Errorf("invalid status %q: %w", out, err)
	}
	var failures []error
	var unchanged, intact, absent int
	record := func(bucket, key string, isUnchanged bool, err error) {
		named := slices.ContainsFunc(lost.Versions, func(v object.LostVersion) bool { return v.Bucket == bucket && v.Key == key })
		rolledBack := errors.Is(err, errOutdated) && status.RecoveryCode != ""
		if err != nil && (complete || errors.Is(err, errWrongContent) || !named && !rolledBack) {
			failures = append(failures, fmt.Errorf("%s/%s: %w", bucket, key, err))
		}
		if isUnchanged {
			if unchanged++; err == nil {
				intact++
			} else if rolledBack {
				absent++
			}
		}
	}
	core := f.fronts.All()[0].Core()
	for _, v := range t.versions {
		corrupt, err := t.stock.VerifyVersion(ctx, core, v)
		if corrupt {
			err = errWrongContent
		}
		record(v.Bucket, v.Key, true, err)
	}
	for n, generation := range acknowledged {
		record(stock.Plain, backupKey(n), !isOverwritten(n), t.objects.verify(ctx, core, n, generation))
	}
	t.page.RecordCheck("%s: %d of %d unchanged versions are intact, and %d were rolled back; admin lost names %d versions", name, intact, unchanged, absent, len(lost.Versions))
	return errors.Join(failures[:min(len(failures), 10)]...)
}
