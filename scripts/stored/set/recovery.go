package set

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// BackUp writes a metadata backup.
func (d *Deployment) BackUp(ctx context.Context) {
	d.Fail(d.admin(ctx, "metadata", "backup"))
	d.Set.BackedUp = true
}

// RollBack stops the nodes, deletes every database and Raft log, and recovers from the metadata
// backups, which are then the only copies.
func (d *Deployment) RollBack(ctx context.Context) {
	d.Stop(syscall.SIGTERM)
	for _, drive := range slices.Concat(d.Set.Nodes...) {
		d.Fail(os.RemoveAll(filepath.Join(d.Dir, drive, "badger")))
		d.Fail(os.RemoveAll(filepath.Join(d.Dir, drive, "raft")))
	}
	d.Revive(ctx)
}

// Revive starts the nodes, waits until they report that every group is lost, and confirms the recovery.
func (d *Deployment) Revive(ctx context.Context) {
	d.launch(ctx)
	c, code := d.Client(), ""
	d.retry(ctx, func() error {
		var report struct {
			Code           string
			Groups, Drives int
			Lost           []any
			Unsearched     []any `json:"unsearched_drives"`
		}
		if err := c.getAdmin(ctx, "metadata", &report); err != nil {
			return err
		}
		complete := len(report.Lost) == report.Groups && len(report.Unsearched) == 0 && report.Drives == len(slices.Concat(d.Set.Nodes...))
		if code == "" && !complete {
			return fmt.Errorf("revive does not offer to recover all groups from all drives: %+v", report)
		}
		// On a slow machine the command times out, and must be repeated for the remaining groups.
		code = cmp.Or(report.Code, code)
		return d.admin(ctx, "revive", "--confirm", code)
	})
	d.Start(ctx)
}

// ReplaceAbandoned adds a new node for each abandoned one, removes the abandoned nodes, and waits for
// the rebuild.
func (d *Deployment) ReplaceAbandoned(ctx context.Context) {
	for _, drives := range d.Set.Abandoned {
		d.Set.AddNode(len(drives))
	}
	d.Start(ctx)
	c := d.Client()
	for _, drives := range d.Set.Abandoned {
		d.Fail(c.awaitOK(ctx, Request{As: Root, Method: "POST", Target: "/-/admin/v1/nodes/remove?force=true&node=" + filepath.Dir(drives[0])}))
	}
	d.AwaitRedundancy(ctx)
}

// AwaitRedundancy waits until the data and the metadata have full redundancy.
func (d *Deployment) AwaitRedundancy(ctx context.Context) {
	d.Fail(d.Client().AwaitStatus(ctx, "redundancy/full=true"))
}

// getAdmin decodes the response of an admin endpoint.
func (c *Client) getAdmin(ctx context.Context, endpoint string, result any) error {
	r, err := c.Do(ctx, Request{As: Root, Method: "GET", Target: "/-/admin/v1/" + endpoint})
	if err := responseError(r, err); err != nil {
		return fmt.Errorf("GET %s: %w", endpoint, err)
	}
	return json.Unmarshal(r.Body, result)
}
