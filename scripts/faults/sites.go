package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/exchange/client"
	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/sites"
)

// sitesOptions holds the flags of the sites command.
type sitesOptions struct {
	clusterOptions
	partitionDuration time.Duration
	upgrade, ssec     bool
	old               string // binary of the previous release; built if empty
}

const (
	siteBucket = "everywhere"
	// siteRecoveryTime is how long clients keep writing after the link is restored.
	siteRecoveryTime = 10 * time.Second
	// convergenceTimeout is how long the sites may take to converge after the last write.
	convergenceTimeout = 2 * time.Minute
	// The reported replication lag should be close to the age of the oldest missing version. It may
	// be lower by at most maxLagUnderreport, or higher by at most maxLagOverreport. It can be
	// higher for three reasons:
	//
	//   - It includes tag and lock changes, which the test does not track.
	//   - Deliveries are acknowledged only once per second.
	//   - A failed target is retried after a delay of up to 15 s.
	maxLagUnderreport, maxLagOverreport = 3 * time.Second, 45 * time.Second
)

// sitesMain implements the sites command, which cuts the link between two clusters that replicate
// to each other.
func sitesMain(args []string) error {
	o := sitesOptions{clusterOptions: clusterOptions{nodes: 3, drives: 1, repairAfter: time.Minute}}
	fs := flag.NewFlagSet("sites", flag.ContinueOnError)
	fs.DurationVar(&o.partitionDuration, "cut-for", 3*time.Minute, "how long to cut the link between the sites")
	fs.BoolVar(&o.upgrade, "upgrade", false, "upgrade the sites from the previous release, one at a time, instead of cutting the link")
	fs.BoolVar(&o.ssec, "sse-c", false, "replicate SSE-C objects under faults, rotate their key, and then lose the first site")
	fs.StringVar(&o.old, "old", "", "with --upgrade, the holdfast binary of the previous release (default: build from source)")
	fs.IntVar(&o.writers, "writers", 4, "number of concurrent writers per site")
	fs.DurationVar(&o.gap, "gap", 150*time.Millisecond, "mean delay between a writer's operations")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source, with an extra protocol level for --upgrade)")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	kind := "sites"
	switch {
	case o.upgrade && o.ssec:
		return errors.New("--upgrade and --sse-c cannot be combined")
	case o.upgrade:
		kind = "sites --upgrade"
	case o.ssec:
		kind = "sites --sse-c"
	}
	e := &isolationConfig{binary: o.binary, extraLevel: o.upgrade, seed: o.seed, keep: o.keep, kind: kind, summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(fmt.Sprintf("sites: two clusters, each with %d storage nodes and one front node", o.nodes), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		p := &sitePair{sitesOptions: o, page: report.New(kind, o.seed, 0)}
		return p.page.Close(o.summary, p.execute(ctx, dir))
	})
}

// sitePair manages two clusters that replicate to each other.
type sitePair struct {
	sitesOptions
	net    *netns.Net
	fleets [2]*fleet
	sites  [2]*sites.Site
	page   *report.Report
}

func (p *sitePair) execute(ctx context.Context, dir string) (err error) {
	play, o := p.testPartition, p.clusterOptions
	if p.ssec {
		play = p.testSealed
	}
	if p.upgrade {
		if play = p.testUpgrade; p.old == "" {
			p.old, err = buildCommit(ctx, dir, previousRelease)
			if errors.Is(err, errNoCommit) { // a shallow clone
				p.page.Logf("SKIPPED: the previous release, %s, is not in this clone", previousRelease)
				return nil
			}
			if err != nil {
				return err
			}
		}
		o.binary = p.old
	}
	if p.net, err = netns.New(ctx); err != nil {
		return err
	}
	for i, name := range []string{"home", "away"} {
		f, err := p.startSite(ctx, dir, name, o)
		if f != nil {
			defer f.killAll()
		}
		if err != nil {
			return err
		}
		p.fleets[i], p.sites[i] = f, &sites.Site{Name: name, Fronts: f.fronts, Bucket: siteBucket}
		if err := f.fronts.All()[0].Core().MakeBucket(ctx, siteBucket, minio.MakeBucketOptions{ObjectLocking: true}); err != nil {
			return err
		}
	}
	for i := range p.fleets {
		if err := p.addReplicationTarget(ctx, p.fleets[i], p.fleets[1-i]); err != nil {
			return err
		}
		if err := putSiteRules(ctx, p.fleets[i]); err != nil {
			return err
		}
	}
	if err := play(ctx); err != nil {
		for _, f := range p.fleets {
			(&scenarioRunner{fleet: f}).printLogTails()
		}
		return err
	}
	return nil
}

// startSite forms a cluster in a new subdirectory of dir. If the returned fleet is not nil, the
// caller must kill its nodes, even after an error.
func (p *sitePair) startSite(ctx context.Context, dir, name string, o clusterOptions) (*fleet, error) {
	path := filepath.Join(dir, name)
	if err := os.Mkdir(path, 0o700); err != nil {
		return nil, err
	}
	f, err := newFleetInNetwork(ctx, p.net, name, o, path)
	if err != nil {
		return nil, err
	}
	if err := f.formCluster(ctx); err != nil {
		return f, fmt.Errorf("form cluster %s: %w", name, err)
	}
	return f, nil
}

const siteRules = `<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><ID>all</ID><Priority>1</Priority><Filter/><Status>Enabled</Status>` +
	`<SourceSelectionCriteria><ReplicaModifications><Status>Enabled</Status></ReplicaModifications></SourceSelectionCriteria>` +
	`<DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>` +
	`<Destination><Bucket>arn:aws:s3::other:` + siteBucket + `</Bucket></Destination></Rule></ReplicationConfiguration>`

// addReplicationTarget registers one cluster as a replication target of the other, using the admin
// commands.
func (p *sitePair) addReplicationTarget(ctx context.Context, source, target *fleet) error {
	credentials, err := target.runAdmin(ctx, "replication", "source", "add", "other", "--buckets", siteBucket, "--lift-locks")
	if err != nil {
		return err
	}
	file := filepath.Join(source.dir, "other.env")
	if err := os.WriteFile(file, credentials, 0o600); err != nil {
		return err
	}
	if _, err := source.runAdmin(ctx, "replication", "target", "add", "other", "--url", "https://"+target.frontNodes[0].address(), "--target-credentials", file, "--target-ca", target.caFile()); err != nil {
		return err
	}
	_, err = source.runAdmin(ctx, "replication", "target", "test", "other")
	return err
}

// putSiteRules sets the replication configuration of the test bucket.
func putSiteRules(ctx context.Context, f *fleet) error {
	ca, err := os.ReadFile(f.caFile())
	if err != nil {
		return err
	}
	owner, err := client.New("https://"+f.members[0].address(), string(ca), "us-east-1", rootCredentials(), 1)
	if err != nil {
		return err
	}
	defer owner.Close()
	_, err = owner.DoDocument(ctx, http.MethodPut, siteBucket, "", url.Values{"replication": {""}}, []byte(siteRules))
	return err
}

// testPartition writes to both sites, cuts the link, kills a node in each site during the
// partition, and finally compares the sites.
func (p *sitePair) testPartition(ctx context.Context) error {
	var (
		stop     = make(chan struct{})
		all      sync.WaitGroup
		mu       sync.Mutex
		failures []error
		watches  []*sites.LagMonitor
	)
	run := func(do func() error) {
		all.Go(func() {
			if err := do(); err != nil {
				mu.Lock()
				failures = append(failures, err)
				mu.Unlock()
			}
		})
	}
	for i, s := range p.sites {
		for n := range p.writers {
			run(func() error { return s.Write(ctx, p.seed+uint64(i*100+n), p.gap, stop) })
		}
		w := &sites.LagMonitor{From: s, To: p.sites[1-i], Reported: p.fleets[i].replicationLag, UnderTolerance: limit.Relaxed(maxLagUnderreport), OverTolerance: limit.Relaxed(maxLagOverreport)}
		watches = append(watches, w)
		run(func() error { return w.Run(ctx, stop) })
	}
	start := time.Now()
	err := p.injectFaults(ctx)
	close(stop)
	all.Wait()
	under := time.Since(start)
	if err := errors.Join(append(failures, err)...); err != nil {
		return err
	}
	began := time.Now()
	n, err := sites.Compare(ctx, p.sites[0], p.sites[1], convergenceTimeout)
	if err != nil {
		return err
	}
	p.page.RecordCheck("both sites have the same %d versions, delete markers, tags and locks in the same order, %s after the last write", n, time.Since(began).Round(time.Second))
	for _, w := range watches {
		said, err := w.Result(p.partitionDuration - w.UnderTolerance)
		p.page.RecordCheck("%s", said)
		if err != nil {
			p.page.Fail("lag", err.Error())
		}
	}
	p.page.SetStats(report.Stats{Writes: int64(p.sites[0].Ledger.Count() + p.sites[1].Ledger.Count()), Reads: int64(n), WriteTime: under})
	return nil
}

// injectFaults partitions the sites, kills and restarts nodes, and restores the link.
func (p *sitePair) injectFaults(ctx context.Context) error {
	err := sleep(ctx, warmupDuration)
	if err == nil {
		err = p.partitionSites(ctx)
	}
	p.page.RecordFault("link cut")
	if err == nil {
		err = sleep(ctx, p.partitionDuration/2)
	}
	for _, f := range p.fleets {
		if err == nil {
			f.members[1].kill()
			p.page.RecordFault("kill")
			err = f.members[1].start(ctx)
		}
	}
	if err == nil {
		err = sleep(ctx, p.partitionDuration/2)
	}
	for _, f := range p.fleets {
		err = errors.Join(err, f.healPartitions(ctx))
	}
	if err == nil {
		err = sleep(ctx, siteRecoveryTime)
	}
	if err == nil { // kill the node that receives the replicated objects
		p.fleets[1].frontNodes[0].kill()
		p.page.RecordFault("replication target killed")
		err = p.fleets[1].frontNodes[0].start(ctx)
	}
	if err == nil {
		err = sleep(ctx, warmupDuration)
	}
	return err
}

// partitionSites drops all traffic between the sites. Clients can still reach both.
func (p *sitePair) partitionSites(ctx context.Context) error {
	for _, m := range p.fleets[0].allNodes() {
		for _, other := range p.fleets[1].allNodes() {
			if err := errors.Join(p.net.DropTraffic(ctx, m.host, other.host), p.net.DropTraffic(ctx, other.host, m.host)); err != nil {
				return err
			}
		}
	}
	return nil
}

// replicationLag returns the highest replication lag in the metrics of all nodes.
func (f *fleet) replicationLag(context.Context) (time.Duration, error) {
	var mu sync.Mutex
	most, answers := 0.0, 0
	_ = f.forEachNode(func(m *member) error {
		code, body := m.fetch("/-/metrics")
		mu.Lock()
		defer mu.Unlock()
		if code == http.StatusOK {
			answers++
			most = max(most, sumMetric(body, "holdfast_events_backlog_seconds"))
		}
		return nil
	})
	if answers < len(f.allNodes()) {
		return 0, errors.New("not all nodes returned metrics")
	}
	return time.Duration(most * float64(time.Second)), nil
}
