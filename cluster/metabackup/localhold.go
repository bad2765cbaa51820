package metabackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/wait"
)

// holdPollInterval is how often a node checks that all nodes still keep its hold.
const holdPollInterval = 2 * time.Second

var (
	errHeld    = errors.New(`"holdfast admin backup" is running; try again when it has ended`)
	errOffline = errors.New(`the drive is offline; bring it back, or remove it with "holdfast admin drive remove"`)
)

// localHold holds the state of this node's hold that is not reported.
type localHold struct {
	busy     chan struct{} // guards the fields below, and changes of Job.hold
	started  chan struct{}
	deadline time.Time
	drives   []Drive
	needed   map[id.Drive]bool // of all nodes, at the start
}

// isFrozen reports whether the backup files must stay unchanged.
func (j *Job) isFrozen() bool {
	h := j.hold.Load()
	return h.IsActive() && h.Ready
}

// changeHold applies a call to this node, checks the drives, and returns the node's latest hold.
func (j *Job) changeHold(ctx context.Context, c *holdCall) (*Report, error) {
	select {
	case j.local.busy <- struct{}{}:
		defer func() { <-j.local.busy }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	h := *cmp.Or(j.hold.Load(), &Hold{})
	var err error
	if c.Duration > 0 && c.ID != h.ID && !h.IsActive() {
		now := j.cfg.Now()
		j.local.deadline, j.local.needed = now.Add(c.Duration), neededDriveIDs(j.cfg.View())
		h = Hold{ID: c.ID, Started: now.UTC(), Expires: j.local.deadline.UTC()}
		j.cfg.Logger.Info("pausing deletions and moves for a backup", "hold", h.ID, "expires", h.Expires)
		err = j.holdDrives(ctx)
		defer wait.Signal(j.local.started)
	}
	if !h.IsActive() {
		return &Report{Hold: &h}, nil
	}
	if c.ID == h.ID && c.Ready && !h.Ready {
		_, err = j.forNeededDrives(func(d Drive) error { return markDrive(d, c.Backup) })
	}
	names, checkErr := j.forNeededDrives(Drive.CheckHold)
	switch err = cmp.Or(err, checkErr); {
	case err != nil:
		h.Ended = err.Error()
	case !maps.Equal(j.local.needed, neededDriveIDs(j.cfg.View())):
		h.Ended = "the cluster's drives have changed"
	case !j.cfg.Now().Before(j.local.deadline):
		h.Ended = fmt.Sprintf("the hold expired after %s; allow more time with --expires", h.Expires.Sub(h.Started))
	case c.ID == h.ID:
		h.Ended, h.Ready, h.Backup = c.End, h.Ready || c.Ready, later(h.Backup, c.Backup)
	}
	if j.hold.Store(new(h)); !h.IsActive() {
		j.releaseDrives()
		j.cfg.Logger.Info("resuming deletions and moves", "hold", h.ID, "reason", h.Ended)
	}
	h.Drives = names
	return &Report{Hold: &h}, nil
}

func (j *Job) holdDrives(ctx context.Context) error {
	j.cfg.OnHold(true)
	_, err := j.forNeededDrives(func(d Drive) error {
		j.mu.Lock()
		j.local.drives = append(j.local.drives, d)
		j.mu.Unlock()
		return d.Hold(ctx)
	})
	return err
}

func (j *Job) releaseDrives() {
	var calls sync.WaitGroup
	for _, d := range j.local.drives {
		calls.Go(func() {
			if err := markDrive(d, time.Time{}); err != nil {
				j.cfg.Logger.Warn("cannot record the end of a hold on a drive", "error", err)
			}
			d.Release()
		})
	}
	calls.Wait()
	j.local.drives = nil
	j.cfg.OnHold(false)
}

// markDrive calls d.MarkHeld, but does not wait for a hung disk.
func markDrive(d Drive, since time.Time) error {
	done := make(chan error, 1)
	go func() { done <- d.MarkHeld(since) }()
	select {
	case err := <-done:
		return err
	case <-time.After(scanTimeout):
		return errDriveHung
	}
}

// forNeededDrives calls use concurrently for this node's needed drives, and returns their names. It
// fails if one of them is offline.
func (j *Job) forNeededDrives(use func(Drive) error) (names []string, err error) {
	view := j.cfg.View()
	var self cluster.NodeView
	for _, n := range view.Nodes {
		if n.Local {
			self = n
		}
	}
	var calls errgroup.Group
	for _, d := range neededDrives(view, self.ID) {
		name := self.Name + ":" + cmp.Or(d.Status.Path, d.ID.String())
		names = append(names, name)
		calls.Go(func() error {
			err := errOffline
			if drive, ok := j.cfg.Drive(d.ID); ok && d.Alive {
				err = use(drive)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			return nil
		})
	}
	return names, calls.Wait()
}

// WatchHolds ends this node's holds when they expire or another node has ended them. It returns when
// ctx is done.
func (j *Job) WatchHolds(ctx context.Context) {
	for {
		select {
		case <-j.local.started:
		case <-ctx.Done():
			return
		}
		for j.hold.Load().IsActive() && wait.Sleep(ctx, holdPollInterval) == nil {
			h := j.hold.Load()
			c := holdCall{ID: h.ID}
			if h.Ready || j.cfg.Now().Sub(h.Started) > driveTimeout { // all nodes have had time to start the hold
				c.End = j.callHolds(ctx, c).interruption(h.ID)
			}
			_, _ = j.changeHold(ctx, &c) // fails only if ctx is done
		}
	}
}
