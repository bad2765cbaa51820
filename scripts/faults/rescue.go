package main

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/testsupport/aging"
	"holdfast/rescue"
	"holdfast/scripts/faults/census"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/stock"
)

// rescueOptions holds the flags of the rescue command, which recovers objects from the drives of a
// dead cluster.
type rescueOptions struct {
	clusterOptions
	rounds, changes int
	old             string // path of the server binary that populates the drives
}

const (
	// maxLostDrives is the maximum number of drives to remove, out of six. It deliberately exceeds
	// the two losses that the 4+2 scheme tolerates, so that the test also covers unrecoverable
	// objects.
	maxLostDrives = 5
	// minRecovered is the minimum number of versions that a run must recover and compare.
	minRecovered = 100
)

func rescueMain(args []string) error {
	o := rescueOptions{clusterOptions: clusterOptions{nodes: 3, drives: 2, repairAfter: time.Minute}}
	fs := flag.NewFlagSet("rescue", flag.ContinueOnError)
	fs.IntVar(&o.rounds, "rounds", 8, "number of times to remove drives and recover from the rest")
	fs.IntVar(&o.changes, "changes", 150, "number of random changes to make after writing one object of each kind")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.StringVar(&o.old, "old", "", "holdfast binary to populate the drives with, or \"release\" to build the previous release")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	if o.old != "" && o.old != lastRelease {
		var err error
		if o.old, err = filepath.Abs(o.old); err != nil {
			return err
		}
	}
	e := &isolationConfig{binary: o.binary, seed: o.seed, keep: o.keep, kind: "rescue", summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(fmt.Sprintf("rescue: %d nodes with %d drives each, losing up to %d drives", o.nodes, o.drives, maxLostDrives), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		w := &rescueTest{rescueOptions: o, dir: dir, rand: rand.New(rand.NewPCG(o.seed, 0)), page: report.New("rescue", o.seed, 0)}
		return w.page.Close(o.summary, w.execute(ctx))
	})
}

// rescueTest runs "holdfast rescue" on subsets of the drives of a killed cluster.
type rescueTest struct {
	rescueOptions
	dir       string
	rand      *rand.Rand
	page      *report.Report
	drives    map[id.Drive]string
	versions  []*stock.Version
	locations []census.Location
	system    []id.Drive
	compared  int
}

func (t *rescueTest) execute(ctx context.Context) error {
	if t.old == lastRelease {
		var err error
		if t.old, err = buildCommit(ctx, t.dir, previousRelease); errors.Is(err, errNoCommit) { // a shallow clone
			t.page.Logf("SKIPPED: the previous release, %s, is not in this clone", previousRelease)
			return nil
		} else if err != nil {
			return err
		}
	}
	if err := t.populateAndKill(ctx); err != nil {
		return err
	}
	for round := range t.rounds {
		if err := t.runRound(ctx, round); err != nil {
			return fmt.Errorf("round %d: %w", round+1, err)
		}
	}
	if t.compared < minRecovered {
		return fmt.Errorf("too few versions were compared: got %d", t.compared)
	}
	t.page.RecordCheck("recovered %d versions over all rounds (%d stored), byte for byte; nothing unexpected was recovered, and the drives are unchanged", t.compared, len(t.versions))
	return nil
}

// populateAndKill writes objects of every kind, kills the cluster, and records where each version
// is stored.
func (t *rescueTest) populateAndKill(ctx context.Context) error {
	f, err := newFleet(ctx, t.clusterOptions, t.dir)
	if err != nil {
		return err
	}
	defer f.killAll()
	for _, m := range f.allNodes() {
		m.binary = t.old
	}
	if err := f.formAgedCluster(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	if _, err := f.runAdmin(ctx, "master-key", "create", stock.MasterKey); err != nil {
		return err
	}
	s, err := stock.New(ctx, f.fronts.All()[0].Core(), t.seed, load.CustomerKey(t.seed))
	if err != nil {
		return err
	}
	if err := s.Fill(ctx, t.changes); err != nil {
		return err
	}
	if err := f.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
		return err
	}
	for _, m := range f.allNodes() { // killing the nodes leaves the latest writes only in the logs
		m.kill()
	}
	t.page.RecordFault("all killed")
	t.versions = s.Versions()
	return t.locateVersions(ctx, f.drivePaths())
}

// locateVersions finds the drives that hold each version. It works on copies of the drives, because
// opening a drive modifies it.
func (t *rescueTest) locateVersions(ctx context.Context, drives []string) error {
	t.drives = map[id.Drive]string{}
	var copies []string
	for i, d := range drives {
		to := filepath.Join(t.dir, fmt.Sprint("copy", i))
		if err := copyTree(ctx, d, to); err != nil {
			return err
		}
		copies = append(copies, to)
		b, err := os.ReadFile(filepath.Join(d, "drive.json"))
		if err != nil {
			return err
		}
		var name struct{ Drive string }
		if err := json.Unmarshal(b, &name); err != nil {
			return err
		}
		of, err := id.Parse[id.Drive](name.Drive)
		if err != nil {
			return err
		}
		t.drives[of] = d
	}
	var all []census.VersionRef
	for _, v := range t.versions {
		all = append(all, census.VersionRef{Bucket: v.Bucket, Key: v.Key, Version: v.ID})
	}
	var err error
	t.locations, t.system, err = census.Locate(ctx, copies, all)
	for _, c := range copies {
		err = errors.Join(err, os.RemoveAll(c))
	}
	return err
}

func copyTree(ctx context.Context, src, dst string) error {
	if out, err := exec.CommandContext(ctx, "cp", "-a", "--reflink=auto", "--sparse=always", src, dst).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s: %w: %s", src, err, out)
	}
	return nil
}

// runRound runs the rescue command on a subset of the drives. The first three rounds remove zero,
// two and three drives, and later rounds remove a random number.
func (t *rescueTest) runRound(ctx context.Context, round int) error {
	ids := make([]id.Drive, 0, len(t.drives))
	for d := range t.drives {
		ids = append(ids, d)
	}
	slices.SortFunc(ids, func(a, b id.Drive) int { return slices.Compare(a[:], b[:]) })
	t.rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	lost := []int{0, 2, 3}[round%3]
	if round > 2 {
		lost = 1 + t.rand.IntN(maxLostDrives)
	}
	kept := ids[lost:]
	dirs, args := []string{}, []string{"rescue"}
	for _, d := range kept {
		dirs = append(dirs, t.drives[d])
	}
	before, err := hashDirectories(dirs)
	if err != nil {
		return err
	}
	to, key := filepath.Join(t.dir, "rescued"), filepath.Join(t.dir, "sse-c.key")
	if err := os.WriteFile(key, load.CustomerKey(t.seed), 0o600); err != nil {
		return err
	}
	args = append(append(args, dirs...), "--to", to, "--sse-c-key", key, "--cluster-secret-file", filepath.Join(t.dir, "cluster.secret"), "--json")
	out, runErr := exec.CommandContext(ctx, t.binary, args...).Output()
	var exit *exec.ExitError
	if runErr != nil && (!errors.As(runErr, &exit) || exit.ExitCode() != 1) {
		return fmt.Errorf("%w: %s", runErr, exit.Stderr)
	}
	t.page.RecordFault(fmt.Sprintf("%d drives removed", lost))
	recovered, err := t.verifyRecovered(to, kept)
	if err != nil {
		return fmt.Errorf("rescue with %d of %d drives removed: %w\n%s", lost, len(ids), err, out)
	}
	// If two of a group's three replicas are lost, recent changes may be lost too, so the command
	// may report an incomplete result even though it recovered everything.
	if whole := recovered == len(t.versions); whole != (runErr == nil) && (!whole || lost < 2) {
		return fmt.Errorf("rescue exit status is inconsistent with recovering %d of %d versions: %w", recovered, len(t.versions), runErr)
	}
	after, err := hashDirectories(dirs)
	if err == nil && after != before {
		err = errors.New("the rescue command modified the drives")
	}
	t.page.Logf("with %d of %d drives removed, %d of %d versions were recovered", lost, len(ids), recovered, len(t.versions))
	return errors.Join(err, os.RemoveAll(to))
}

// verifyRecovered checks that the rescue recovered exactly the versions that can be read from the
// remaining drives, and that they match what the test wrote.
func (t *rescueTest) verifyRecovered(dir string, remainingDrives []id.Drive) (recovered int, err error) {
	list, err := os.Open(filepath.Join(dir, rescue.AuxDirName, rescue.ListFileName))
	if err != nil {
		return 0, err
	}
	defer list.Close()
	found := map[census.VersionRef]rescue.Entry{}
	for lines := bufio.NewReader(list); ; {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			break
		}
		var e rescue.Entry
		if err == nil {
			err = json.Unmarshal(line, &e)
		}
		if err != nil {
			return 0, err
		}
		if e.State != rescue.Deleted && !strings.HasPrefix(e.Key, aging.KeyPrefix) {
			found[census.VersionRef{Bucket: e.Bucket, Key: e.Key, Version: e.Version}] = e
		}
	}
	there := func(d id.Drive) bool { return slices.Contains(remainingDrives, d) }
	named := slices.ContainsFunc(t.system, there)
	var errs []error
	for i, v := range t.versions {
		p, name := t.locations[i], census.VersionRef{Bucket: v.Bucket, Key: v.Key, Version: v.ID}
		if !named {
			name.Bucket = "bucket-" + p.BucketID.String()
		}
		e, ok := found[name]
		delete(found, name)
		want := expectedState(v, p, there, named)
		switch {
		case string(e.State) != want:
			errs = append(errs, fmt.Errorf("%v has state %q (%s), want %q", name, e.State, e.Reason, want))
		case ok && e.State == rescue.Recovered:
			recovered++
			if err := compareVersion(dir, v, &e); err != nil {
				errs = append(errs, fmt.Errorf("%v: %w", name, err))
			}
		}
	}
	for name := range found {
		errs = append(errs, fmt.Errorf("%v is not in the ledger", name))
	}
	t.compared += recovered
	return recovered, errors.Join(errs[:min(len(errs), 10)]...)
}

// expectedState returns the state that the rescue command must report for a version, given the
// surviving drives. It returns "" if no copy of the version's metadata survives.
func expectedState(v *stock.Version, loc census.Location, survives func(id.Drive) bool, hasSystemGroup bool) string {
	if !slices.ContainsFunc(loc.MetadataDrives, survives) {
		return ""
	}
	for _, part := range loc.Parts {
		left := 0
		for _, d := range part.Drives {
			if survives(d) {
				left++
			}
		}
		if left < part.Needed {
			return string(rescue.Lost)
		}
	}
	if !hasSystemGroup && (v.Encryption == "SSE-S3" || v.Encryption == "SSE-KMS") { // the master keys are in the system group
		return string(rescue.Sealed)
	}
	return string(rescue.Recovered)
}

// compareVersion checks that a recovered version matches the version that the test wrote.
func compareVersion(dir string, v *stock.Version, entry *rescue.Entry) error {
	if entry.DeleteMarker != v.DeleteMarker || entry.Newest != v.Newest {
		return fmt.Errorf("recovered version has unexpected flags (delete marker: %v, newest: %v)", entry.DeleteMarker, entry.Newest)
	}
	if v.DeleteMarker {
		return nil
	}
	b, err := os.ReadFile(filepath.Join(dir, entry.File))
	if err != nil {
		return err
	}
	if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != v.SHA256 || entry.Size != uint64(v.Size) {
		return fmt.Errorf("content mismatch: recovered %d bytes, want %d", len(b), v.Size)
	}
	if entry.Metadata["colour"] != v.Metadata || entry.Tags != v.Tags || entry.Headers["Content-Type"] != "text/x-stock" || entry.Encryption != v.Encryption ||
		entry.LockMode != v.Mode || !entry.LockUntil.Equal(v.Until) || entry.LegalHold != v.Hold {
		return fmt.Errorf("attribute mismatch: recovered %+v, want %+v", entry, v)
	}
	return nil
}

// hashDirectories returns a checksum of the contents, names, modes and modification times of all
// files in dirs.
func hashDirectories(dirs []string) (string, error) {
	sum := sha256.New()
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
			if err != nil {
				return err
			}
			info, err := d.Info()
			if err != nil {
				return err
			}
			fmt.Fprintln(sum, path, info.Size(), info.ModTime(), info.Mode())
			if d.IsDir() {
				return nil
			}
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			_, err = io.Copy(sum, f)
			return err
		})
		if err != nil {
			return "", err
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}
