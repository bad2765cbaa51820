package main

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
	"holdfast/scripts/faults/load"
	"holdfast/scripts/faults/report"
)

// composeCluster is a cluster whose nodes are containers run by docker-compose.
type composeCluster struct {
	ids    map[string]string // container IDs by service name
	fronts *load.Fronts
	all    []*load.Front
	user   string
	secret string
	load   *load.Load
	page   *report.Report
}

// composeMain injects faults into a cluster of containers. It is invoked by scripts/compose/run,
// which starts the cluster.
func composeMain(args []string) error {
	fs := flag.NewFlagSet("compose", flag.ContinueOnError)
	fronts := fs.String("fronts", "", "comma-separated list of service=host:port, one per node")
	ids := fs.String("containers", "", "space-separated list of service=container, one per node")
	ca := fs.String("ca", "", "CA certificate of the cluster")
	kill := fs.String("kill", "n2", "service whose container to kill")
	upgrade := fs.Bool("upgrade", false, "upgrade the containers to the most recently built image instead of killing one")
	maxPause := fs.Duration("max-pause", 3*time.Second, "maximum latency of an operation during the fault")
	seed := fs.Uint64("seed", uint64(time.Now().UnixNano()), "random seed, for reproducing a run")
	summary := fs.String("summary", "", "append the report to this file")
	if err := fs.Parse(args); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	c, err := newComposeCluster(*fronts, *ids, *ca)
	if err != nil {
		return err
	}
	fmt.Printf("compose: seed %d, %d nodes\n", *seed, len(c.all))
	c.page = report.New("compose", *seed, minClusterWriteRate)
	err = c.execute(ctx, *seed, func() error {
		if *upgrade {
			return c.testUpgrade(ctx, *maxPause)
		}
		if err := c.testKill(ctx, *kill, *maxPause); err != nil {
			return err
		}
		return c.testRestartAll(ctx)
	})
	if c.load != nil {
		c.page.SetStats(report.LoadStats(c.load))
	}
	return c.page.Close(*summary, err)
}

func (c *composeCluster) execute(ctx context.Context, seed uint64, scenario func() error) (err error) {
	if err := c.waitReady(ctx); err != nil {
		return err
	}
	c.load, err = load.New(ctx, load.Config{Fronts: c.fronts, Bucket: "ledger", Seed: seed, Writers: 4, TargetFaultyNode: true, Gap: 40 * time.Millisecond, LargePercent: 4})
	if err != nil {
		return err
	}
	return scenario()
}

func newComposeCluster(nodeAddresses, containerIDs, caFile string) (*composeCluster, error) {
	c := &composeCluster{ids: map[string]string{}, user: os.Getenv("HOLDFAST_ROOT_USER"), secret: os.Getenv("HOLDFAST_ROOT_PASSWORD")}
	pem, err := os.ReadFile(caFile)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("no certificate found in %s", caFile)
	}
	for _, text := range strings.Fields(containerIDs) {
		service, id, _ := strings.Cut(text, "=")
		c.ids[service] = id
	}
	c.fronts = load.NewFronts(load.ClientConfig{User: c.user, Password: c.secret, Roots: roots})
	for text := range strings.SplitSeq(nodeAddresses, ",") {
		service, address, ok := strings.Cut(text, "=")
		if !ok || c.ids[service] == "" {
			return nil, fmt.Errorf("invalid --fronts entry %q: must be service=host:port for a service listed in --containers", text)
		}
		f, err := c.fronts.Add(service, address)
		if err != nil {
			return nil, err
		}
		c.all = append(c.all, f)
	}
	return c, nil
}

// waitReady waits until every node accepts requests.
func (c *composeCluster) waitReady(ctx context.Context) error {
	for _, f := range c.all {
		err := poll(ctx, startTimeout, f.Name+" is not ready", func() error {
			hc := f.HTTPClient()
			hc.Timeout = fetchTimeout
			resp, err := hc.Get("https://" + f.Address + "/-/ready")
			if err != nil {
				return err
			}
			resp.Body.Close()
			if resp.StatusCode != http.StatusOK {
				return errors.New(resp.Status)
			}
			return nil
		})
		if err != nil {
			return err
		}
		c.fronts.SetCondition(f.Name, load.Healthy)
	}
	return nil
}

// waitFullRedundancy waits until the cluster reports full redundancy.
func (c *composeCluster) waitFullRedundancy(ctx context.Context) error {
	return poll(ctx, redundancyTimeout, "redundancy was not restored", func() error {
		body, err := callAdminAPI(ctx, c.all[0].HTTPClient(), sigv4.Credentials{AccessKey: c.user, SecretKey: c.secret}, http.MethodGet, c.all[0].Address, "status")
		if err != nil {
			return err
		}
		var s operations.Status
		if err := json.Unmarshal(body, &s); err != nil {
			return err
		}
		if !s.Redundancy.Full {
			return fmt.Errorf("%d objects or parts are awaiting repair (problems: %v)", s.Redundancy.AwaitingRepair, s.Trouble)
		}
		return nil
	})
}

// poll calls check until it succeeds. On timeout it returns the last error, prefixed with
// failureMessage.
func poll(ctx context.Context, timeout time.Duration, failureMessage string, check func() error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		err := check()
		if err == nil {
			return nil
		}
		if sleep(ctx, 250*time.Millisecond) != nil {
			return fmt.Errorf("%s: %w", failureMessage, err)
		}
	}
}

func runDocker(ctx context.Context, args ...string) error {
	if out, err := exec.CommandContext(ctx, "docker", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("docker %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

// testKill kills a container under load, restarts it and verifies the data.
func (c *composeCluster) testKill(ctx context.Context, service string, maxPause time.Duration) error {
	r := scenarioResult{name: "kill " + service}
	begin := time.Now()
	c.load.StartPhase("before")
	c.load.Start(ctx)
	err := sleep(ctx, warmupDuration)
	r.baseline = c.load.StartPhase("killed")
	if err == nil {
		c.fronts.SetCondition(service, load.Unresponsive)
		c.page.RecordFault("kill")
		err = runDocker(ctx, "kill", c.ids[service])
	}
	if err == nil {
		err = sleep(ctx, 8*time.Second)
	}
	if err == nil {
		err = runDocker(ctx, "start", c.ids[service])
	}
	started := time.Now()
	if err == nil {
		err = c.waitReady(ctx)
	}
	if err == nil {
		err = c.waitFullRedundancy(ctx)
	}
	r.recovered = time.Since(started)
	c.load.Stop()
	r.fault = c.load.StartPhase("verified")
	if err == nil {
		err = c.load.Verify(ctx, "after kill "+service)
	}
	r.duration = time.Since(begin)
	r.checkPhase("before", r.baseline, maxPause)
	r.checkPhase("struck", r.fault, maxPause)
	fmt.Println(r.String())
	if err == nil && len(r.failures) > 0 {
		err = errors.New(strings.Join(r.failures, "\n"))
	}
	return err
}

// testRestartAll restarts all containers simultaneously and verifies the data.
func (c *composeCluster) testRestartAll(ctx context.Context) error {
	args := []string{"restart", "--time", "30"}
	for _, f := range c.all {
		args = append(args, c.ids[f.Name])
		c.fronts.SetCondition(f.Name, load.Absent)
	}
	c.page.RecordFault("restart of all")
	if err := runDocker(ctx, args...); err != nil {
		return err
	}
	if err := c.waitReady(ctx); err != nil {
		return err
	}
	if err := c.waitFullRedundancy(ctx); err != nil {
		return err
	}
	if err := c.load.Verify(ctx, "after restarting all containers"); err != nil {
		return err
	}
	fmt.Println("all containers restarted without data loss")
	return nil
}
