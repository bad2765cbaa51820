package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/exchange/replicator"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/sites"
	"holdfast/scripts/faults/sniff"
)

// rotatedVersions is the number of small versions to write. It is large enough that the test has
// time to interrupt their key rotation.
const rotatedVersions = 600

// sealedTest replicates SSE-C objects as ciphertext, rotates their key, and then destroys the first
// site.
type sealedTest struct {
	*sitePair
	home, away *fleet
	set        sites.SealedSet
	control    string                        // content of an unencrypted object, which searches must find
	patterns   map[string][]byte             // the secrets and the control string, by description
	keys       map[string]encrypt.ServerSide // "old" is rotated to "new", and "kept" stays
	keyDir     string                        // holds one file per key; outside the searched directories
}

// testSealed implements "sites --sse-c".
func (p *sitePair) testSealed(ctx context.Context) error {
	t := &sealedTest{sitePair: p, home: p.fleets[0], away: p.fleets[1], keyDir: filepath.Dir(p.fleets[0].dir)}
	if err := t.generateKeys(); err != nil {
		return err
	}
	start := time.Now()
	for _, step := range []func(context.Context) error{t.replicateUnderCapture, t.checkBothSites, t.destroyFirstSite, t.rebuildFirstSite} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	p.page.SetStats(report.Stats{Writes: int64(t.set.Count()), Reads: 4 * int64(t.set.Count()), WriteTime: time.Since(start)})
	return nil
}

func (t *sealedTest) generateKeys() (err error) {
	c := newCanaries()
	t.set, t.control = sites.SealedSet{Bucket: siteBucket, Canary: c.encrypted}, c.plain
	t.patterns, t.keys = map[string][]byte{plainName: []byte(c.plain)}, map[string]encrypt.ServerSide{}
	for _, name := range []string{"old", "new", "kept"} {
		c.key = newCanaries().key
		for description, secret := range c.secrets() {
			t.patterns[description+" ("+name+")"] = secret
		}
		if t.keys[name], err = encrypt.NewSSEC(c.key); err != nil {
			return err
		}
		if err := os.WriteFile(t.keyFile(name), c.key, 0o600); err != nil {
			return err
		}
	}
	return nil
}

func (t *sealedTest) keyFile(name string) string { return filepath.Join(t.keyDir, name+".key") }

// client returns a client for a node that the test never kills.
func (f *fleet) client() *minio.Core { return f.members[0].front.Core() }

// keyCommand returns a "holdfast key" command for the test bucket.
func (f *fleet) keyCommand(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, f.binary, append([]string{"key", name, "s3://" + siteBucket, "--json"}, args...)...)
	cmd.Env = append(os.Environ(), "AWS_ENDPOINT_URL=https://"+f.members[0].address(), "AWS_CA_BUNDLE="+f.caFile(),
		"AWS_ACCESS_KEY_ID="+accessKey, "AWS_SECRET_ACCESS_KEY="+secretKey)
	return cmd
}

func (f *fleet) runKeyCommand(ctx context.Context, result any, name string, args ...string) error {
	var stderr strings.Builder
	cmd := f.keyCommand(ctx, name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("holdfast key %s: %w: %s%s", name, err, out, &stderr)
	}
	return json.Unmarshal(out, result)
}

// replicateUnderCapture runs the replication steps while capturing the traffic between all nodes of
// both sites, and checks that it contains no secrets. The link between the sites uses plain HTTP,
// because TLS would hide a leak.
func (t *sealedTest) replicateUnderCapture(ctx context.Context) error {
	var hosts []netip.Addr
	for _, m := range append(t.home.allNodes(), t.away.allNodes()...) {
		hosts = append(hosts, netip.MustParseAddr(m.host.IP))
	}
	capture, err := sniff.Start(hosts, t.patterns)
	if err != nil {
		return err
	}
	listening, stop := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- capture.Run(listening) }()
	err = t.replicateSkippedVersions(ctx)
	if err == nil {
		err = t.rotateUnderFaults(ctx)
	}
	stop()
	errRun := <-ended
	seen := capture.Report()
	if err := errors.Join(err, errRun, capture.Close()); err != nil {
		return err
	}
	if seen.Found[plainName] == 0 || seen.Dropped > 0 {
		return fmt.Errorf("packet capture is inconclusive: %d packets dropped, known plaintext marker found in %d packets", seen.Dropped, seen.Found[plainName])
	}
	if delete(seen.First, plainName); len(seen.First) > 0 {
		return fmt.Errorf("secrets were found in the traffic: %v", seen.First)
	}
	t.page.RecordCheck("no key and no plaintext in %.0f MB of traffic within and between the sites, whose link had no TLS", float64(seen.Bytes)/1e6)
	return nil
}

// replicateSkippedVersions checks that SSE-C versions are skipped by default, and that they are replicated
// once SSE-C replication is enabled for the target.
func (t *sealedTest) replicateSkippedVersions(ctx context.Context) error {
	if err := t.home.runKeyCommand(ctx, new(any), "register", "--name", "old", "--file", t.keyFile("old")); err != nil {
		return err
	}
	if err := t.set.WriteEachKind(ctx, t.home.client(), "skipped/", t.keys["old"], t.keys["kept"]); err != nil {
		return err
	}
	if err := t.awaitReplication(ctx, t.set.Count()); err != nil {
		return err
	}
	_, err := t.home.runAdmin(ctx, "replication", "target", "add", "other", "--url", "http://"+t.away.frontNodes[0].address(), "--allow-http",
		"--target-credentials", filepath.Join(t.home.dir, "other.env"), "--replicate-sse-c")
	if err == nil {
		err = t.awaitReplication(ctx, 0)
	}
	if err != nil {
		return err
	}
	t.page.RecordCheck("%d SSE-C versions failed by default, and were sent once the target allowed it", t.set.Count())
	control := strings.Repeat(t.control, 50)
	if _, err := t.home.client().Client.PutObject(ctx, siteBucket, "control", strings.NewReader(control), int64(len(control)), minio.PutObjectOptions{}); err != nil {
		return err
	}
	return t.set.WriteSmall(ctx, t.home.client(), "a/", rotatedVersions, t.keys["old"])
}

// awaitReplication waits until the first site reports no pending versions and exactly the given
// number of failed versions.
func (t *sealedTest) awaitReplication(ctx context.Context, failed int) error {
	for deadline := time.Now().Add(convergenceTimeout); ; {
		var tally replicator.Tally
		out, err := callAdminAPI(ctx, t.home.members[0].front.HTTPClient(), rootCredentials(), http.MethodGet, t.home.members[0].address(), "replication/versions?bucket="+siteBucket)
		if err == nil {
			err = json.Unmarshal(out, &tally)
		}
		if err == nil && tally.After == "" && tally.Waiting == 0 && tally.Failed == int64(failed) {
			return nil
		}
		if time.Now().After(deadline) {
			return errors.Join(fmt.Errorf("want %d failed versions and none pending, got %+v", failed, tally), err)
		}
		if err := sleep(ctx, 500*time.Millisecond); err != nil {
			return err
		}
	}
}

// rotateUnderFaults cuts the link, writes more versions, and starts and interrupts a key rotation.
// It then restores the link and reruns the rotation while the backlog is being replicated. Nodes
// are killed in both phases.
func (t *sealedTest) rotateUnderFaults(ctx context.Context) error {
	restart := func(m *member) error {
		m.kill()
		t.page.RecordFault("kill")
		return m.start(ctx)
	}
	var second struct{ Rotated, AlreadyDone int }
	for _, step := range []func() error{
		func() error {
			return t.set.WriteEachKind(ctx, t.home.client(), "in flight/", t.keys["kept"], t.keys["old"])
		},
		func() error { t.page.RecordFault("link cut"); return t.partitionSites(ctx) },
		func() error {
			return t.set.WriteEachKind(ctx, t.home.client(), "outage/", t.keys["old"], t.keys["kept"])
		},
		func() error { return t.interruptRotation(ctx) },
		func() error { return errors.Join(restart(t.home.members[1]), restart(t.away.members[1])) },
		func() error { return errors.Join(t.home.healPartitions(ctx), t.away.healPartitions(ctx)) },
		func() error {
			return t.home.runKeyCommand(ctx, &second, "rotate", "--old", t.keyFile("old"), "--new", t.keyFile("new"))
		},
		func() error { return errors.Join(restart(t.away.frontNodes[0]), restart(t.home.members[2])) },
		func() error { return t.awaitReplication(ctx, 0) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	t.set.RecordRotation(t.keys["old"], t.keys["new"])
	t.page.RecordCheck("the rotation was interrupted after %d versions, and its repetition rotated %d more", second.AlreadyDone, second.Rotated)
	return nil
}

// interruptRotation kills "holdfast key rotate" as soon as it has rotated the first object.
func (t *sealedTest) interruptRotation(ctx context.Context) error {
	cmd := t.home.keyCommand(ctx, "rotate", "--old", t.keyFile("old"), "--new", t.keyFile("new"))
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
	t.page.RecordFault("rotation killed")
	for deadline := time.Now().Add(convergenceTimeout); ; {
		_, err := t.home.client().StatObject(ctx, siteBucket, "a/0", minio.StatObjectOptions{ServerSideEncryption: t.keys["new"]})
		if err == nil || time.Now().After(deadline) || sleep(ctx, time.Millisecond) != nil {
			return err
		}
	}
}

// retireOldKey registers all keys on a site, enforces them and retires the old key. "key usage"
// exits with 0 only after these steps.
func (t *sealedTest) retireOldKey(ctx context.Context, f *fleet) error {
	for name := range t.keys {
		if err := f.runKeyCommand(ctx, new(any), "register", "--name", name, "--file", t.keyFile(name)); err != nil {
			return err
		}
	}
	return errors.Join(f.runKeyCommand(ctx, new(any), "enforce"), f.runKeyCommand(ctx, new(any), "retire", "--name", "old"))
}

func (t *sealedTest) checkBothSites(ctx context.Context) error {
	if err := errors.Join(t.retireOldKey(ctx, t.home), t.retireOldKey(ctx, t.away)); err != nil {
		return err
	}
	if err := errors.Join(t.checkSite(ctx, t.home), t.checkSite(ctx, t.away)); err != nil {
		return err
	}
	t.page.RecordCheck("on both sites, all %d versions open with their keys, none with the old key, and key usage shows zero for it", t.set.Count())
	return nil
}

// checkSite reads every version, and checks that the old key is no longer in use.
func (t *sealedTest) checkSite(ctx context.Context, f *fleet) error {
	var usage struct {
		Keys []struct {
			Name     string
			Versions int
		}
		File *struct {
			Opens struct{ Versions, Uploads int }
		}
	}
	err := errors.Join(t.set.Check(ctx, f.client(), t.keys["old"]), f.runKeyCommand(ctx, &usage, "usage", "--backup", "--sources-checked", "--file", t.keyFile("old")))
	inUse := usage.File == nil || usage.File.Opens.Versions+usage.File.Opens.Uploads > 0
	for _, k := range usage.Keys {
		inUse = inUse || k.Name == "old" && k.Versions > 0
	}
	if err == nil && inUse {
		err = fmt.Errorf("the old key is still in use (usage by key: %+v, key file usage: %+v)", usage.Keys, usage.File)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(f.dir), err)
	}
	return nil
}

// searchFiles searches the drives and logs of a site for the secrets.
func (t *sealedTest) searchFiles(f *fleet) error {
	hits, size, err := sniff.Search(f.dir, t.patterns)
	if err != nil {
		return err
	}
	if len(hits[plainName]) == 0 {
		return fmt.Errorf("search of %s is inconclusive: the known plaintext marker was not found", f.dir)
	}
	if delete(hits, plainName); len(hits) > 0 {
		return fmt.Errorf("secrets were found in files: %v", hits)
	}
	t.page.RecordCheck("no key and no plaintext in %.0f MB of drives and logs of %s", float64(size)/1e6, filepath.Base(f.dir))
	return nil
}

// destroyFirstSite destroys the first site, and then verifies all versions on the second site.
func (t *sealedTest) destroyFirstSite(ctx context.Context) error {
	t.home.killAll()
	if err := errors.Join(t.searchFiles(t.home), os.RemoveAll(t.home.dir)); err != nil {
		return err
	}
	t.page.RecordFault("loss of a site with all drives and its secret")
	if err := t.checkSite(ctx, t.away); err != nil {
		return err
	}
	t.page.RecordCheck("the surviving site serves all %d versions, with their ETags, ranges and parts", t.set.Count())
	return nil
}

// rebuildFirstSite imports the data of the second site into a new cluster, without supplying any
// SSE-C key. It then kills the second site and verifies all versions on the new cluster.
func (t *sealedTest) rebuildFirstSite(ctx context.Context) error {
	rebuilt, err := t.startSite(ctx, t.keyDir, "new", t.clusterOptions)
	if rebuilt != nil {
		defer rebuilt.killAll()
	}
	if err != nil {
		return err
	}
	file := filepath.Join(t.keyDir, "away.env")
	if err := os.WriteFile(file, []byte("AWS_ACCESS_KEY_ID="+accessKey+"\nAWS_SECRET_ACCESS_KEY="+secretKey+"\n"), 0o600); err != nil {
		return err
	}
	for _, args := range [][]string{
		{"source", "add", "away", "--url", "https://" + t.away.frontNodes[0].address(), "--credentials-file", file, "--ca", t.away.caFile()},
		{"start", "away"}, {"verify", "away"}, {"switch", "away"}, {"verify", "away"}, {"finish", "away"},
	} {
		out, err := rebuilt.runAdmin(ctx, append([]string{"import"}, args...)...)
		if err != nil || strings.Contains(string(out), importIncompleteMessage) {
			return errors.Join(fmt.Errorf("import %s: %s", args[0], out), err)
		}
	}
	t.away.killAll()
	if err := t.retireOldKey(ctx, rebuilt); err != nil {
		return err
	}
	if err := t.checkSite(ctx, rebuilt); err != nil {
		return err
	}
	t.page.RecordCheck("a new site imported all %d versions without their keys, and serves them alone", t.set.Count())
	rebuilt.killAll()
	return errors.Join(t.searchFiles(t.away), t.searchFiles(rebuilt))
}
