// Command faults breaks a running Holdfast on purpose and checks afterwards that nothing which
// was acknowledged is lost, nothing which was refused appears, and no wrong byte is read.
//
//	go run ./scripts/faults --list               which test proves what, and whether this machine can run it
//
//	go run ./scripts/faults kill   --rounds 50   kill -9 at random moments of a write load
//	go run ./scripts/faults drives               lose any m drives, repair, lose any others
//	go run ./scripts/faults gone   --rounds 3    delete, replace and unmount drives under a running server
//	go run ./scripts/faults flip   --rounds 30   flip a byte of any file of one drive
//	go run ./scripts/faults events --rounds 8    kill a server, and the webhook that gets its events
//	go run ./scripts/faults receivers            strike each receiver of events, another site and another kind of store in
//	                                             five ways, and compare what the server says of them with what they have
//	go run ./scripts/faults lost   --rounds 1    lose one of two sites that replicate to each other, and bring it back from
//	                                             the other one as the manual says
//	go run ./scripts/faults walk                 cut the power at each step of each operation, then fail steps with ENOSPC. --short: a sample
//
//	go run ./scripts/faults cluster              six nodes and a front in network namespaces: each
//	                                             killed, paused, cut off, wiped; one added, one damaged, one
//	                                             drained; all restarted in turn, all killed. --short: one of a kind
//	go run ./scripts/faults cluster --disks      power cuts of single nodes and of all; file systems that are full;
//	                                             system calls that fail or lie (needs strace)
//	go run ./scripts/faults cluster --only clock clocks of nodes that are set ahead and back
//	go run ./scripts/faults refill               fill a cluster on small ext4 and btrfs file systems, one with a quota, until
//	                                             writes fail, and empty it, three times; then exhaust a hidden quota
//	go run ./scripts/faults bytes  --for 10m     bursts of many clients before, during and after each fault; every byte
//	                                             that was stored is compared, and all shards with each other
//	go run ./scripts/faults upgrade              from the last release to this version, node by node under load, half of
//	                                             the way back in between. --short: four nodes instead of six
//	go run ./scripts/faults sites                two clusters that replicate to each other, whose link is cut for minutes.
//	                                             --upgrade: they go from the last release to this version, one after the other
//	go run ./scripts/faults rescue --rounds 8    kill a cluster, take drives away, and rescue the objects from the others.
//	                                             --old release: drives that the last release wrote
//	go run ./scripts/faults plants               plant bugs, one after the other, and see each found by its test
//	go run ./scripts/faults fuzz   --for 1m      give each fuzz target that long
//	go run ./scripts/faults census DRIVE…        count what is on all drives of a cluster that is stopped
//
// After its scenarios, cluster captures what travels between nodes, searches every file, and takes the
// census: no secret may be found, every shard must be on disk, all replicas of a group must be equal. It
// needs Linux with iproute2 and iptables, and root or user namespaces; what it makes is in namespaces of its
// own and vanishes with it. scripts/compose/run does the like with containers.
//
// Every run ends with the same page, which --summary also appends to a file: its seed, which --seed repeats,
// what was done and at which rate, which faults struck, which this machine cannot do, and what was lost or
// wrong. It works in a temporary directory, talks to loopback or to its own network only, and ends the
// servers that it started.
//
// Pauses, latencies and rates are reported, but they fail a run only with TEST_LIMITS=1: see
// package limit.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"path/filepath"
	"time"

	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/receivers"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/steps"
)

// options are the flags that all kinds of faults share.
type options struct {
	rounds  int
	seed    uint64
	writers int
	binary  string
	keep    bool
	summary string
}

// run is one run of the harness: a server, a ledger and chance.
type run struct {
	options
	srv  *server
	load *load.Load
	rand *rand.Rand
	page *report.Page
}

// scenes are what is done to one server. least is how many writes a second must be acknowledged while there is a load:
// less than a tenth of what two cores do.
var scenes = map[string]struct {
	play  func(context.Context, *run) error
	least float64
}{
	"kill": {killRounds, 3}, "drives": {loseDrives, 3}, "gone": {loseRunning, 3}, "flip": {flipRounds, 3}, "events": {eventRounds, 0}, "receivers": {receiverRounds, 0}, "lost": {loseSite, 0},
}

func main() {
	if err := mainErr(); err != nil {
		fmt.Fprintln(os.Stderr, "faults:", err)
		os.Exit(1)
	}
}

// commands are what can be done besides the scenes.
var commands = map[string]func(args []string) error{
	"cluster": clusterMain, "bytes": bytesMain, "refill": refillMain, "upgrade": upgradeMain, "sites": sitesMain, "rescue": rescueMain, "worst": worstMain, "walk": walkMain, "compose": composeMain, "plants": plantsMain, "census": censusMain, "fuzz": fuzzMain, "--list": listMain,
	steps.Verb: steps.Exec, receivers.KafkaVerb: receivers.RunKafka,
	receivers.StoreVerb: func(args []string) error { return receivers.RunStore(args, root()) },
}

func mainErr() error {
	var o options
	name := ""
	if len(os.Args) > 1 {
		name = os.Args[1]
	}
	if do := commands[name]; do != nil {
		return do(os.Args[2:])
	}
	if scenes[name].play == nil {
		return errors.New("say what: kill, drives, gone, flip, events, receivers, lost, cluster, bytes, refill, upgrade, sites, rescue, walk, plants, fuzz or census (and --help for its flags); --list tells which test proves what")
	}
	fs := flag.NewFlagSet(name, flag.ExitOnError)
	fs.IntVar(&o.rounds, "rounds", 10, "how often the fault strikes")
	fs.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano()), "repeats a run's choices")
	fs.IntVar(&o.writers, "writers", 8, "concurrent writers")
	fs.StringVar(&o.binary, "holdfast", "", "holdfast binary; default: build it")
	fs.BoolVar(&o.keep, "keep", false, "keep the data directory and the log of a failed run")
	fs.StringVar(&o.summary, "summary", "", "file to which the page of the run is appended")
	if err := fs.Parse(os.Args[2:]); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	dir, err := os.MkdirTemp("", "holdfast-faults-")
	if err != nil {
		return err
	}
	fmt.Printf("%s: seed %d, %d rounds, %d writers\n", name, o.seed, o.rounds, o.writers)
	err = perform(ctx, name, o, dir)
	if err != nil && o.keep {
		return fmt.Errorf("%w\nkept: %s", err, dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, tail(filepath.Join(dir, "holdfast.log"), 4000))
	}
	if removeErr := os.RemoveAll(dir); err == nil {
		err = removeErr
	}
	return err
}

func perform(ctx context.Context, name string, o options, dir string) error {
	r := &run{options: o, rand: rand.New(rand.NewPCG(o.seed, 0)), page: report.New(name, o.seed, scenes[name].least)}
	err := r.perform(ctx, name, dir)
	if r.load != nil {
		r.page.Done(report.Of(r.load))
	}
	return r.page.Close(o.summary, err)
}

func (r *run) perform(ctx context.Context, name, dir string) error {
	o := r.options
	srv, err := newServer(ctx, dir, o.binary)
	if err != nil {
		return err
	}
	defer srv.kill()
	r.srv = srv
	if err := srv.start(ctx); err != nil {
		return err
	}
	if r.load, err = newLoad(ctx, srv, o); err != nil {
		return err
	}
	return scenes[name].play(ctx, r)
}

// newLoad makes a load on one server.
func newLoad(ctx context.Context, srv *server, o options) (*load.Load, error) {
	if err := srv.meet(); err != nil {
		return nil, err
	}
	return load.New(ctx, load.Config{Fronts: srv.fronts, Bucket: "ledger", Seed: o.seed, Writers: o.writers, LargePercent: 5})
}
