package reopen

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"holdfast/internal/beat"
	"holdfast/internal/kind"
	"holdfast/meta"
	"holdfast/meta/replica"
	"holdfast/node"
	"holdfast/node/drive"
)

const (
	// sparePoll is how often a drive asks whether the others can do without it, on average. Two that refuse each other must not ask in step.
	sparePoll = time.Second
	// firstRetry and lastRetry bound the pause after a failed reopening, which doubles: the disk may be failing.
	firstRetry, lastRetry = 100 * time.Millisecond, 10 * time.Minute
	// closePatience bounds the closing of a drive, whose database writes its memory out.
	closePatience = time.Minute
	// turnLimit is how long a drive keeps the other drives of its node waiting: its disk may hang for ever. Two drives at the same time
	// are safe, because each asks last whether the cluster can do without it.
	turnLimit = 2 * time.Minute
)

// restore brings a drive back that is corrupt or out of room. It gives up only where trying again cannot help.
func (o *Opener) restore(ctx context.Context, t *task) error {
	old := o.cfg.Drives.Find(t.drive)
	if t.cause == nil {
		t.cause = verify(ctx, old)
	}
	corrupt := kind.Is(t.cause, kind.Damaged)
	if old == nil || !corrupt && !old.Recoverable() {
		return t.cause
	}
	if !corrupt && !old.OutOfRoom() { // a full drive waits for free space instead
		backoff := o.relapseBackoff(t.drive)
		defer o.recordRecovery(t.drive, backoff)
		if backoff > 0 {
			o.cfg.Logger.Warn("a drive failed again soon after it was reopened; backing off", "drive", t.drive, "for", backoff.String())
			if err := beat.Pause(ctx, backoff); err != nil {
				return err
			}
		}
	}
	defer t.waits.Store(nil)
	for warned := (time.Time{}); ; {
		pause, err := o.try(ctx, t, old)
		if pause == 0 || ctx.Err() != nil {
			return err
		}
		if corrupt {
			t.waits.Store(&err)
		}
		if corrupt && t.retry == 0 && time.Since(warned) > sparePatience {
			if !warned.IsZero() && verify(ctx, old) == nil && old.Failed() == nil { // it was misread, or the file is gone
				return nil
			}
			warned = time.Now()
			o.cfg.Logger.Warn("metadata on a drive is corrupt: it is rebuilt when the other drives can do without this one", "drive", t.drive, "waiting", err)
		}
		if err := beat.Pause(ctx, pause); err != nil {
			return err
		}
	}
}

// try reopens a drive if it may. A pause says that it is to be tried again, and the error why. While a drive waits, others may be repaired.
func (o *Opener) try(ctx context.Context, t *task, old *drive.Drive) (pause time.Duration, err error) {
	poll := sparePoll/2 + rand.N(sparePoll)
	if old.Recoverable() { // this also keeps reopenings half a second apart
		if err := old.AwaitRoom(ctx); drive.Temporary(err) {
			return poll, err
		} else if err != nil {
			return 0, err
		}
	}
	if why := o.needed(ctx, t, old); why != nil {
		return poll, why
	}
	end, err := o.turn(ctx)
	if err != nil {
		return 0, err
	}
	defer end()
	if t.retry == 0 { // else it is closed already
		if err := verify(ctx, old); !kind.Is(err, kind.Damaged) && !old.Recoverable() { // one reading is not enough to give up replicas
			return 0, err
		}
	}
	if why := o.needed(ctx, t, old); why != nil { // to verify it took a while
		return poll, why
	}
	switch err = o.reopen(ctx, old, t.cause); {
	case err == nil, ctx.Err() != nil, lasts(err):
		return 0, err
	case kind.Is(err, kind.Full) && old.OutOfRoom(): // the next try waits for room
		t.retry = firstRetry
	default:
		t.retry = min(max(2*t.retry, firstRetry), lastRetry)
		o.cfg.Logger.Error("cannot open a drive again; retrying", "drive", t.drive, "in", t.retry.String(), "error", err)
	}
	return t.retry, err
}

// turn waits until no other drive of the node is being reopened.
func (o *Opener) turn(ctx context.Context) (end func(), err error) {
	select {
	case o.busy <- struct{}{}:
		ctx, end = context.WithTimeout(ctx, turnLimit)
		context.AfterFunc(ctx, func() { <-o.busy })
		return end, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// lasts reports whether a drive failed to open for a reason that time does not cure.
func lasts(err error) bool {
	reasons := []error{replica.ErrClosed, drive.ErrLocked, drive.ErrNotFormatted, drive.ErrForeign, drive.ErrFormat}
	return slices.ContainsFunc(reasons, func(reason error) bool { return errors.Is(err, reason) })
}

// needed returns why the others cannot do without the drive now; nil if they can. One that is out serves nobody until it is opened again.
func (o *Opener) needed(ctx context.Context, t *task, old *drive.Drive) error {
	if old.Failed() != nil {
		return nil
	}
	scheme := o.scheme.Load()
	if scheme == nil {
		return errors.New("the cluster's scheme is not known yet")
	}
	others := slices.DeleteFunc(o.cfg.Fleet(), func(st node.Status) bool { return st.ID == t.drive })
	missing, writable := max(len(others), scheme.Shards()-1, scheme.K), 0 // the fleet lacks drives that are not open
	for _, st := range others {
		if !st.Out {
			missing--
		}
		if !st.Out && !st.ReadOnly {
			writable++
		}
	}
	if want := scheme.WriteQuorum(); writable < want && missing > 0 { // if none is missing, waiting brings no more
		return fmt.Errorf("%d other drives take writes, %d are needed for scheme %s", writable, want, scheme)
	}
	// A group that lets a drive go lets no other go for some seconds. So the one that refused last is asked first.
	for range meta.DefaultGroups + 1 {
		if err := o.cfg.Groups.Spare(ctx, t.group, t.drive); err != nil {
			return err
		}
		t.group = (t.group + 1) % (meta.DefaultGroups + 1)
	}
	return nil
}

// reopen takes the drive out of service, closes it, opens it and puts it back. When that fails the drive stays out, and its
// status says why.
func (o *Opener) reopen(ctx context.Context, old *drive.Drive, cause error) error {
	d, path, begin, log := old.ID(), old.Status().Path, time.Now(), o.cfg.Logger
	corrupt := kind.Is(cause, kind.Damaged)
	transient := !corrupt && !old.OutOfRoom()
	if transient {
		log.Info("reopening a drive after a transient error", "drive", d, "path", path)
	} else if !corrupt {
		log.Info("the file system of a drive has room again: opening the drive", "drive", d, "path", path)
	} else {
		log.Warn("metadata on a drive is corrupt: rebuilding it", "drive", d, "path", path, "damage", cause)
	}
	if err := o.cfg.Drives.Release(d); errors.Is(err, replica.ErrClosed) {
		return err
	} else if err != nil {
		log.Warn("the replicas on a drive that is being opened again did not stop cleanly", "drive", d, "error", err)
	}
	fresh, err := o.closeAndOpen(ctx, old)
	if ctx.Err() != nil {
		return ctx.Err() // the server is stopping
	}
	if err != nil {
		old.Fail(fmt.Errorf("its metadata is corrupt, and it could not be opened again: %w", err))
		o.cfg.Serve(old) // refuses everything, and tells why
		return err
	}
	o.cfg.Serve(fresh)
	took := time.Since(begin).Round(time.Millisecond).String()
	if transient {
		log.Info("a drive is online again after a transient error", "drive", d, "path", path, "took", took)
		return nil
	}
	if !corrupt {
		log.Info("a drive serves again after its file system was full", "drive", d, "path", path, "took", took)
		return nil
	}
	o.healed.Add(1)
	log.Info("a corrupt drive serves again; metadata replicas that it lost are rebuilt from the others", "drive", d, "path", path, "took", took)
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
			o.cfg.Logger.Warn("a drive that is being opened again did not close cleanly", "drive", old.ID(), "error", err)
		}
	case <-time.After(closePatience):
		return nil, fmt.Errorf("it did not close within %s", closePatience)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return o.cfg.Drives.Reopen(ctx, old)
}
