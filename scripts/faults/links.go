package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/scripts/faults/history"
	"holdfast/scripts/faults/limit"
	"holdfast/scripts/faults/links"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
)

const (
	// linksBucket holds the objects of the trials.
	linksBucket = "links"
	// minLinksWriteRate is the minimum number of writes per second in the ledger. Its writers are
	// slow, so that the trial's requests do not compete with them.
	minLinksWriteRate = 0.2
)

// linksMain implements the "links" command, which runs a links.Trial for each fault of a partly
// broken network.
func linksMain(args []string) error {
	o := clusterOptions{drives: 1, repairAfter: limit.Relaxed(15 * time.Second)} // shorter than a fault
	fs := flag.NewFlagSet("links", flag.ContinueOnError)
	fs.IntVar(&o.nodes, "nodes", 0, "number of nodes (default: one run with 3 and one with 4)")
	fs.StringVar(&o.only, "only", strings.Join(links.Names(), ","), "comma-separated faults")
	drain := fs.Bool("drain", false, "add a node before each fault, and drain another during the fault")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	fs.StringVar(&o.binary, "holdfast", "", "path of the holdfast binary (default: build from source)")
	fs.BoolVar(&o.keep, "keep", false, "keep the drives and logs if the run fails")
	fs.StringVar(&o.summary, "summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	for name := range strings.SplitSeq(o.only, ",") {
		if !slices.Contains(links.Names(), name) {
			return fmt.Errorf("--only: unknown fault %q; the faults are %v", name, links.Names())
		}
	}
	sizes := []int{3, 4}
	if o.nodes != 0 {
		sizes = []int{o.nodes}
	}
	if sizes[0] < 3 {
		return fmt.Errorf("--nodes must be at least 3, got %d", o.nodes)
	}
	e := &isolationConfig{binary: o.binary, seed: o.seed, keep: o.keep, kind: "links", summary: o.summary, requirements: clusterRequirements(false)}
	return runIsolated(fmt.Sprintf("links: clusters of %v nodes on a partly broken network", sizes), e, func(ctx context.Context, dir string) error {
		o.binary, o.seed = e.binary, e.seed
		page := report.New("links", o.seed, minLinksWriteRate)
		var stats report.Stats
		net, err := netns.New(ctx)
		for i := 0; err == nil && i < len(sizes); i++ {
			o.nodes = sizes[i]
			t := &linksTest{scenarioRunner: scenarioRunner{clusterOptions: o, page: page, rand: rand.New(rand.NewPCG(o.seed, 0))}, drain: *drain}
			if err = t.execute(ctx, net, filepath.Join(dir, fmt.Sprint(o.nodes))); t.load != nil {
				stats.Add(report.LoadStats(t.load))
			}
		}
		page.SetStats(stats)
		return page.Close(o.summary, err)
	})
}

// linksTest holds the state of the "links" command for one cluster.
type linksTest struct {
	scenarioRunner
	drain bool
}

func (t *linksTest) execute(ctx context.Context, net *netns.Net, dir string) (err error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if t.fleet, err = newFleetInNetwork(ctx, net, fmt.Sprint("c", t.nodes), t.clusterOptions, dir); err != nil {
		return err
	}
	f := t.fleet
	f.frontNodes, f.allCreated = nil, slices.Clone(f.members) // a front node would be one more route between the others
	defer f.killAll()
	if err := f.formCluster(ctx); err != nil {
		return fmt.Errorf("form cluster: %w", err)
	}
	if t.load, err = load.New(ctx, load.Config{Fronts: f.fronts, Bucket: "ledger", Seed: t.seed, Writers: 2, Gap: 200 * time.Millisecond, LargePercent: 2}); err != nil {
		return err
	}
	if err := f.members[0].front.Core().MakeBucket(ctx, linksBucket, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	if err := f.waitFullRedundancy(ctx, redundancyTimeout); err != nil {
		return err
	}
	for name := range strings.SplitSeq(t.only, ",") {
		title := fmt.Sprintf("%s on %d nodes", name, t.nodes)
		if t.drain {
			title += " during a drain"
		}
		t.page.RecordFault(name)
		if err := t.runFault(ctx, title, slices.Index(links.Names(), name)); err != nil {
			t.printLogTails()
			return fmt.Errorf("%s: %w", title, err)
		}
	}
	return errors.Join(f.forEachNode((*member).stop), t.checkOneLeaderPerTerm())
}

// runFault runs the trial for the fault with the given index, while other clients record a history
// and a ledger. It adds violations to the report, and returns an error if the run cannot continue.
func (t *linksTest) runFault(ctx context.Context, title string, fault int) error {
	f := t.fleet
	trial, err := t.prepareTrial(ctx, fault)
	if err != nil {
		return err
	}
	bucket := fmt.Sprintf("history-%d", t.rand.Uint32())
	recorder, err := history.Start(ctx, history.Config{Fronts: f.fronts, Bucket: bucket, Seed: t.seed, Clients: 6, Gap: 200 * time.Millisecond, Rotation: true})
	if err != nil {
		return err
	}
	t.load.StartPhase(title)
	t.load.Start(ctx)
	f.fronts.SetCondition(trial.Fault.Isolated, load.Partitioned)
	result, err := trial.Run(ctx)
	f.fronts.SetCondition(trial.Fault.Isolated, load.Healthy)
	t.load.Stop()
	if err != nil {
		fmt.Printf("FAIL: %s: %v\n", title, err) // the report follows only after the last fault
		t.recordFailure(title, fmt.Sprintf("%v: %v", trial.Fault.Rules, err))
	}
	if failed := t.load.StartPhase("between").Failed; len(failed) > 0 {
		t.recordFailure(title, fmt.Sprintf("%d operations failed despite retries: %s", len(failed), failed[0]))
	}
	// Write the visualization outside the run's directory, which is deleted when the run ends.
	checked, err := recorder.Check(ctx, filepath.Join(os.TempDir(), "holdfast-"+bucket+".html"), 0)
	if err != nil {
		t.recordFailure(title, err.Error())
	}
	t.page.RecordCheck("%s: %s; %d operations checked for linearizability", title, result, checked.Operations)
	if t.drain {
		if err := t.finishDrain(ctx, f.memberNamed(trial.Leaving)); err != nil {
			return err
		}
	}
	if err := f.waitFullRedundancy(ctx, t.repairAfter+redundancyTimeout); err != nil {
		return err
	}
	return t.load.VerifyRecent(ctx, "after "+title)
}

// prepareTrial returns a trial that affects the leader of the system group. With --drain, that node
// is replaced, and the trial affects either it or the new node.
func (t *linksTest) prepareTrial(ctx context.Context, fault int) (*links.Trial, error) {
	f := t.fleet
	status, err := f.status(ctx)
	if err != nil {
		return nil, err
	}
	affected := status.Groups[0].LeaderNode
	if f.memberNamed(affected) == nil {
		return nil, fmt.Errorf("the leader of the system group is %q, which is not a node", affected)
	}
	trial := &links.Trial{Network: f, Deadline: limit.Relaxed(links.Deadline), Missed: limit.Missed}
	if t.drain {
		fresh, err := f.addNode(ctx, fmt.Sprintf("c%dn%d", t.nodes, len(f.allCreated)+1))
		if err != nil {
			return nil, err
		}
		trial.Leaving = affected
		trial.StartDrain = func(ctx context.Context) error {
			_, err := f.runAdmin(ctx, "node", "drain", trial.Leaving)
			return err
		}
		if t.rand.IntN(2) == 0 {
			affected = fresh.host.Name
		}
	}
	var names []string
	for _, m := range f.members {
		names, trial.Nodes = append(names, m.host.Name), append(trial.Nodes, memberClient{m})
	}
	peer := (slices.Index(names, affected) + 1 + t.rand.IntN(len(names)-1)) % len(names)
	trial.Fault = links.Faults(names, affected, names[peer])[fault]
	return trial, nil
}

// finishDrain waits until the node is drained, and removes it from the cluster.
func (t *linksTest) finishDrain(ctx context.Context, m *member) error {
	if err := t.fleet.drainNode(ctx, m, redundancyTimeout); err != nil {
		return err
	}
	t.fleet.removeNode(m)
	if err := m.stop(); err != nil {
		return err
	}
	_, err := t.fleet.runAdmin(ctx, "node", "remove", m.host.Name)
	return err
}

// memberNamed returns the storage node with the given name, or nil.
func (f *fleet) memberNamed(name string) *member {
	if i := slices.IndexFunc(f.members, func(m *member) bool { return m.host.Name == name }); i >= 0 {
		return f.members[i]
	}
	return nil
}

// Break implements links.Network.
func (f *fleet) Break(ctx context.Context, rules []links.Rule) error {
	matches := map[links.Drop]string{
		links.All:          "",
		links.Connections:  "-p tcp --dport 9001:9002",
		links.LargePackets: "-m length --length 1401:65535",
		links.UDP:          "-p udp",
		links.Random:       "-m statistic --mode random --probability 0.05",
	}
	for _, r := range rules {
		if err := f.net.DropMatching(ctx, f.memberNamed(r.From).host, f.memberNamed(r.To).host, matches[r.Drop]); err != nil {
			return err
		}
	}
	return nil
}

// Repair implements links.Network. It removes all rules, because faults do not overlap.
func (f *fleet) Repair(ctx context.Context, _ []links.Rule) error { return f.healPartitions(ctx) }

// memberClient implements links.Node.
type memberClient struct{ *member }

func (m memberClient) Name() string { return m.host.Name }

func (m memberClient) CheckReady(context.Context) error {
	if code, body := m.fetch("/-/ready"); code != http.StatusOK {
		return fmt.Errorf("HTTP %d: %s", code, bytes.TrimSpace(body))
	}
	return nil
}

func (m memberClient) Status(ctx context.Context) (*links.Status, error) {
	body, err := callAdminAPI(ctx, m.front.HTTPClient(), rootCredentials(), http.MethodGet, m.address(), "status")
	if err != nil {
		return nil, err
	}
	s := &links.Status{}
	return s, json.Unmarshal(body, s)
}

func (m memberClient) Put(ctx context.Context, key string, body []byte) error {
	_, err := m.front.Core().PutObject(ctx, linksBucket, key, bytes.NewReader(body), int64(len(body)), "", "", minio.PutObjectOptions{})
	return err
}

func (m memberClient) Get(ctx context.Context, key string) ([]byte, error) {
	body, _, _, err := m.front.Core().GetObject(ctx, linksBucket, key, minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func (m memberClient) List(ctx context.Context) error {
	for o := range m.front.Core().Client.ListObjectsIter(ctx, linksBucket, minio.ListObjectsOptions{Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
	}
	return ctx.Err() // the iterator ends without an error if ctx is done
}
