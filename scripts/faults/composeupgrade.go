package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
	"holdfast/scripts/faults/load"
)

// testUpgrade performs a rolling upgrade under load, following docs/operate/upgrade.md. The nodes are
// upgraded to the most recently built image. The environment variables COMPOSE_FILE and
// COMPOSE_PROJECT_NAME select the docker-compose project.
func (c *composeCluster) testUpgrade(ctx context.Context, maxPause time.Duration) error {
	r := scenarioResult{name: "upgrade"}
	begin := time.Now()
	c.load.StartPhase("before")
	c.load.Start(ctx)
	err := sleep(ctx, warmupDuration)
	r.baseline = c.load.StartPhase("upgrade")
	for _, f := range c.all {
		if err == nil {
			err = c.replaceContainer(ctx, f)
		}
	}
	c.load.Stop()
	r.fault = c.load.StartPhase("verified")
	if err == nil {
		err = c.load.Verify(ctx, "after the upgrade")
	}
	r.duration = time.Since(begin)
	r.checkPhase("before", r.baseline, maxPause)
	r.checkPhase("struck", r.fault, maxPause)
	fmt.Println(r.String())
	if err == nil && len(r.failures) > 0 {
		err = errors.New(strings.Join(r.failures, "\n"))
	}
	if err != nil {
		return err
	}
	return c.checkSameVersion(ctx)
}

// replaceContainer waits until it is safe to stop a node and then recreates the service's container
// from the new image.
func (c *composeCluster) replaceContainer(ctx context.Context, node *load.Front) error {
	err := poll(ctx, redundancyTimeout, "timed out waiting until a node can be stopped safely", func() error {
		u, err := c.upgradeState(ctx)
		if err == nil && !u.MayStop {
			err = fmt.Errorf("%v", u.Wait)
		}
		return err
	})
	if err != nil {
		return err
	}
	c.fronts.SetCondition(node.Name, load.Unresponsive)
	c.page.RecordFault("upgrade")
	if out, err := exec.CommandContext(ctx, "docker-compose", "up", "-d", "--no-deps", "--no-build", node.Name).CombinedOutput(); err != nil {
		return fmt.Errorf("docker-compose up %s: %w: %s", node.Name, err, out)
	}
	return c.waitReady(ctx)
}

// checkSameVersion returns an error unless all nodes run the same version.
func (c *composeCluster) checkSameVersion(ctx context.Context) error {
	u, err := c.upgradeState(ctx)
	if err != nil {
		return err
	}
	for _, n := range u.Nodes {
		if n.Version != u.Nodes[0].Version {
			return fmt.Errorf("version mismatch: %s runs %s, but %s runs %s", n.Name, n.Version, u.Nodes[0].Name, u.Nodes[0].Version)
		}
	}
	fmt.Printf("all %d containers run %s\n", len(u.Nodes), u.Nodes[0].Version)
	return nil
}

// upgradeState returns the upgrade status from the first node that responds.
func (c *composeCluster) upgradeState(ctx context.Context) (state operations.Upgrade, err error) {
	for _, f := range c.all {
		var body []byte
		if body, err = callAdminAPI(ctx, f.HTTPClient(), sigv4.Credentials{AccessKey: c.user, SecretKey: c.secret}, http.MethodGet, f.Address, "upgrade"); err == nil {
			return state, json.Unmarshal(body, &state)
		}
	}
	return state, err
}
