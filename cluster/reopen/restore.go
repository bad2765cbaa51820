package reopen

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/replica"
	"holdfast/node"
	"holdfast/node/drive"
)

const (
	// readinessPollInterval is how often, on average, the Opener checks whether a drive can be
	// closed. The interval has jitter, so that two drives that block each other are not polled in
	// lockstep.
	readinessPollInterval = time.Second
	// minReopenBackoff and maxReopenBackoff limit the delay after a failed reopen. The delay
	// doubles each time, because the disk may be failing.
	minReopenBackoff, maxReopenBackoff = 100 * time.Millisecond, 10 * time.Minute
	// closeTimeout is the timeout for closing a drive, which includes flushing its database.
	closeTimeout = time.Minute
	// maxSlotHoldTime limits how long one drive can block the reopening of the node's other drives.
	// The limit is needed because a disk may hang forever. It is safe to reopen two drives
	// concurrently, because checkSafeToClose runs just before each drive is closed.
	maxSlotHoldTime = 2 * time.Minute
)

// restore returns a corrupt or full drive to service. It retries until it succeeds or encounters a
// permanent error.
func (o *Opener) restore(ctx context.Context, t *recoveryTask) error {
	old := o.cfg.Drives.Find(t.drive)
	if t.cause == nil {
		t.cause = verifyMetadata(ctx, old)
	}
	corrupt := kind.Is(t.cause, kind.Corrupt)
	if old == nil || !corrupt && !old.IsRecoverable() {
		return t.cause
	}
	if !corrupt && !old.IsOutOfSpace() { // a full drive waits for free space instead
		repeats := o.repeatedFailures(t.drive)
		defer o.recordRecovery(t.drive, repeats)
		if backoff := wait.Backoff(repeats, minBackoff, maxBackoff); backoff > 0 {
			o.cfg.Logger.Warn("drive failed again shortly after reopening; backing off", "drive", t.drive, "for", backoff.Round(time.Millisecond).String())
			if err := wait.Sleep(ctx, backoff); err != nil {
				return err
			}
		}
	}
	defer t.waitReason.Store(nil)
	for warned := (time.Time{}); ; {
		pause, err := o.tryReopen(ctx, t, old)
		if pause == 0 || ctx.Err() != nil {
			return err
		}
		if corrupt {
			t.waitReason.Store(&err)
		}
		if corrupt && t.failures == 0 && time.Since(warned) > maxRepairWait {
			// Stop if the metadata is intact now: either the corruption was a transient read error,
			// or the corrupt file has been deleted.
			if !warned.IsZero() && verifyMetadata(ctx, old) == nil && old.Failed() == nil {
				return nil
			}
			warned = time.Now()
			o.cfg.Logger.Warn("drive metadata is corrupt; waiting until the drive can be taken offline for a rebuild", "drive", t.drive, "waiting", err)
		}
		if err := wait.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// tryReopen reopens a drive if that is currently safe. If retryAfter is nonzero, the caller should
// retry after that delay, and err gives the reason. Other drives can be repaired during the delay.
func (o *Opener) tryReopen(ctx context.Context, t *recoveryTask, old *drive.Drive) (retryAfter time.Duration, err error) {
	poll := readinessPollInterval/2 + rand.N(readinessPollInterval)
	if old.IsRecoverable() { // this also keeps reopens at least half a second apart
		if err := old.WaitForSpace(ctx); drive.IsTemporary(err) {
			return poll, err
		} else if err != nil {
			return 0, err
		}
	}
	if reason := o.checkSafeToClose(ctx, t, old); reason != nil {
		return poll, reason
	}
	release, err := o.acquireSlot(ctx)
	if err != nil {
		return 0, err
	}
	defer release()
	if t.failures == 0 { // after a failed attempt the drive is already closed
		// confirm the corruption before discarding replicas
		if err := verifyMetadata(ctx, old); !kind.Is(err, kind.Corrupt) && !old.IsRecoverable() {
			return 0, err
		}
	}
	if reason := o.checkSafeToClose(ctx, t, old); reason != nil { // check again, because the verification can take a while
		return poll, reason
	}
	switch err = o.reopen(ctx, old, t.cause); {
	case err == nil, ctx.Err() != nil, isPermanent(err):
		return 0, err
	case kind.Is(err, kind.Full) && old.IsOutOfSpace(): // the next attempt waits for free space
		t.failures = 1
		return minReopenBackoff, err
	}
	t.failures++
	retryAfter = wait.Backoff(t.failures, minReopenBackoff, maxReopenBackoff)
	o.cfg.Logger.Error("cannot reopen a drive; will retry", "drive", t.drive, "in", retryAfter.Round(time.Millisecond).String(), "error", err)
	return retryAfter, err
}

// acquireSlot blocks until no other drive on this node is being reopened. The slot is freed when
// the returned function is called, or after maxSlotHoldTime.
func (o *Opener) acquireSlot(ctx context.Context) (release func(), err error) {
	select {
	case o.reopenSlot <- struct{}{}:
		ctx, release = context.WithTimeout(ctx, maxSlotHoldTime)
		context.AfterFunc(ctx, func() { <-o.reopenSlot })
		return release, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// isPermanent reports whether err, returned from opening a drive, cannot be fixed by retrying.
func isPermanent(err error) bool {
	reasons := []error{replica.ErrClosed, drive.ErrLocked, drive.ErrNotFormatted, drive.ErrWrongCluster, drive.ErrFormat}
	return slices.ContainsFunc(reasons, func(reason error) bool { return errors.Is(err, reason) })
}

// checkSafeToClose returns nil if the cluster can tolerate closing the drive now, and otherwise the
// reason why not. A failed drive is always safe to close, because it serves no requests.
func (o *Opener) checkSafeToClose(ctx context.Context, t *recoveryTask, old *drive.Drive) error {
	if old.Failed() != nil {
		return nil
	}
	scheme := o.cfg.Scheme()
	if scheme.K == 0 {
		return errors.New("the cluster's erasure coding scheme is not known yet")
	}
	others := slices.DeleteFunc(o.cfg.DriveStatuses(), func(st node.Status) bool { return st.ID == t.drive })
	// DriveStatuses omits drives that are not open, so assume at least as many drives as the scheme
	// needs.
	missing, writable := max(len(others), scheme.Shards()-1, scheme.K), 0
	for _, st := range others {
		if !st.Out {
			missing--
		}
		if !st.Out && !st.ReadOnly {
			writable++
		}
	}
	// Wait for more writable drives only if some drive is offline and may come back.
	if want := scheme.WriteQuorum(); writable < want && missing > 0 {
		return fmt.Errorf("only %d other drives are writable, but %d are required for scheme %s", writable, want, scheme)
	}
	// A group that approves a drive's removal rejects the removal of other drives for a few seconds.
	// Ask the group that rejected the last attempt first, so that an attempt that is likely to fail
	// does not block the other groups.
	for range meta.DefaultGroups + 1 {
		if err := o.cfg.Groups.CheckRemovable(ctx, t.nextGroup, t.drive); err != nil {
			return err
		}
		t.nextGroup = (t.nextGroup + 1) % (meta.DefaultGroups + 1)
	}
	return nil
}

// reopen takes a drive out of service, closes it, opens it again and returns it to service. On
// failure the drive stays offline, and its status reports the reason.
func (o *Opener) reopen(ctx context.Context, old *drive.Drive, cause error) error {
	d, path, begin, log := old.ID(), old.Status().Path, time.Now(), o.cfg.Logger
	corrupt := kind.Is(cause, kind.Corrupt)
	transient := !corrupt && !old.IsOutOfSpace()
	if transient {
		log.Info("reopening a drive after a transient error", "drive", d, "path", path)
	} else if !corrupt {
		log.Info("reopening a drive whose file system has free space again", "drive", d, "path", path)
	} else {
		log.Warn("metadata on a drive is corrupt; rebuilding it", "drive", d, "path", path, "damage", cause)
	}
	if err := o.cfg.Drives.Release(d); errors.Is(err, replica.ErrClosed) {
		return err
	} else if err != nil {
		log.Warn("replicas did not stop cleanly before reopening the drive", "drive", d, "error", err)
	}
	fresh, err := o.closeAndOpen(ctx, old)
	if ctx.Err() != nil {
		return ctx.Err() // the server is stopping
	}
	if err != nil {
		old.Fail(fmt.Errorf("metadata is corrupt and the drive could not be reopened: %w", err))
		o.cfg.Serve(old) // the failed drive rejects all requests with this error
		return err
	}
	o.cfg.Serve(fresh)
	took := time.Since(begin).Round(time.Millisecond).String()
	if transient {
		log.Info("a drive is online again after a transient error", "drive", d, "path", path, "took", took)
		return nil
	}
	if !corrupt {
		log.Info("a drive is back online after running out of disk space", "drive", d, "path", path, "took", took)
		return nil
	}
	o.repaired.Add(1)
	log.Info("repaired drive is back online; rebuilding its metadata replicas", "drive", d, "path", path, "took", took)
	return nil
}

// closeAndOpen closes a drive and opens it again.
func (o *Opener) closeAndOpen(ctx context.Context, old *drive.Drive) (*drive.Drive, error) {
	closed := make(chan error, 1)
	go func() { closed <- old.Close() }()
	select {
	case err := <-closed:
		if errors.Is(err, drive.ErrStillOpen) {
			return nil, err
		}
		if err != nil {
			o.cfg.Logger.Warn("a drive did not close cleanly before it was reopened", "drive", old.ID(), "error", err)
		}
	case <-time.After(closeTimeout):
		return nil, fmt.Errorf("drive did not close within %s", closeTimeout)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return o.cfg.Drives.Reopen(ctx, old)
}
