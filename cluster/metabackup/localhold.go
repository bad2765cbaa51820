package metabackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/wait"
)

const (
	// holdPollInterval is how often a node checks that all nodes still keep its hold.
	holdPollInterval = 2 * time.Second
	// intactPollInterval is the additional delay after a call of Config.CheckObjects, which queries all nodes.
	intactPollInterval = 5 * time.Second
)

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
	if h.ID == "" {
		h = j.resumeHold()
	} else if !h.IsActive() {
		j.releaseDrives()
	}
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
	names, checkErr := j.checkDrives(&h)
	if c.Restore && c.ID == h.ID && h.Interrupted && checkErr == nil {
		if _, err := j.forNeededDrives(Drive.RestoreHold); err != nil {
			return nil, err
		}
	}
	switch err = cmp.Or(err, checkErr); {
	case err != nil:
		h.Ended = err.Error()
	case !h.Interrupted && !maps.Equal(j.local.needed, neededDriveIDs(j.cfg.View())):
		h.Ended = "the cluster's drives have changed"
	case !j.cfg.Now().Before(j.local.deadline):
		h.Ended = fmt.Sprintf("the hold expired after %s; allow more time with --expires", h.Expires.Sub(h.Started))
	case c.ID == h.ID:
		h.Ended, h.Kept, h.Ready, h.Backup = c.End, c.Kept, h.Ready || c.Ready, later(h.Backup, c.Backup)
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

// resumeHold returns the interrupted hold of the local drives, if any. The hold continues, because the
// drives may be snapshots of different moments, which are complete only as of its metadata backup.
func (j *Job) resumeHold() Hold {
	h := Hold{Ready: true, Interrupted: true, Restored: true}
	for _, d := range j.interruptedDrives() {
		since, restored, _ := d.InterruptedHold()
		h.Backup, h.Restored = later(h.Backup, since), h.Restored && restored
	}
	if h.Backup.IsZero() {
		return Hold{}
	}
	j.local.deadline = j.cfg.Now().Add(maxHoldDuration)
	h.ID, h.Started, h.Expires = h.Backup.UTC().Format("20060102-150405"), h.Backup, j.local.deadline.UTC()
	j.cfg.Logger.Warn("the drives are from the time of a backup hold; pausing deletions and moves until their shards are verified", "hold", h.ID)
	j.cfg.OnHold(true)
	wait.Signal(j.local.started)
	return h
}

// interruptedDrives returns the local drives that have an interrupted hold.
func (j *Job) interruptedDrives() (found []Drive) {
	for _, v := range j.cfg.View().Drives {
		if d, ok := j.cfg.Drive(v.ID); ok {
			if since, _, _ := d.InterruptedHold(); !since.IsZero() {
				found = append(found, d)
			}
		}
	}
	return found
}

// checkDrives returns the names of this node's needed drives, and an error if one of them has not kept h.
// An interrupted hold tolerates offline drives, because they delete nothing.
func (j *Job) checkDrives(h *Hold) ([]string, error) {
	if !h.Interrupted {
		return j.forNeededDrives(Drive.CheckHold)
	}
	var released atomic.Bool
	names, _ := j.forNeededDrives(func(d Drive) error {
		if since, _, isHeld := d.InterruptedHold(); !isHeld || !since.Equal(h.Backup) {
			released.Store(true)
		}
		return nil
	})
	if released.Load() {
		return names, errors.New("a drive is nearly full, or was not part of the hold")
	}
	return names, nil
}

func (j *Job) releaseDrives() {
	var calls sync.WaitGroup
	for _, d := range append(j.local.drives, j.interruptedDrives()...) {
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
			if drive, ok := j.cfg.Drive(d.ID); ok && view.IsLocalOnline(&d) {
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

// ResumeHold continues the interrupted hold of the local drives, if any. Call it before the node serves
// requests.
func (j *Job) ResumeHold(ctx context.Context) error {
	_, err := j.changeHold(ctx, &holdCall{})
	return err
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
				all := j.callHolds(ctx, c)
				if c.End = all.interruption(h.ID); c.End == "" && h.Interrupted {
					c.End = j.verifyInterrupted(ctx, all)
				}
			}
			_, _ = j.changeHold(ctx, &c) // fails only if ctx is done
		}
	}
}

// verifyInterrupted returns the reason why an interrupted hold is no longer needed, or "".
func (j *Job) verifyInterrupted(ctx context.Context, all nodeHolds) string {
	if !slices.ContainsFunc(all, func(h nodeHold) bool { return !h.Restored }) {
		return "the metadata has returned to the start of the hold"
	}
	if intact, _ := j.cfg.CheckObjects(ctx); intact {
		return "the nodes restarted during the hold, and every object is readable"
	}
	_ = wait.Sleep(ctx, intactPollInterval) // the caller checks the context
	return ""
}
