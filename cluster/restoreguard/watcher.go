package restoreguard

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// watcher maintains the tokens of one open drive.
type watcher struct {
	*Guard
	drive   Drive
	wake    chan struct{}
	stopped chan struct{} // closed when run returns

	compared     atomic.Bool
	changed      atomic.Bool                  // the drive needs a new token
	check        atomic.Pointer[pendingCheck] // nil if no shards need to be checked
	lostRevision uint64                       // see Config.OnRestoredVoter
	committed    uint64                       // result of Replicas.CommittedChanges at the last update
	reconnects   uint64                       // result of Config.Reconnects at the start of the last check

	recoveriesMu sync.Mutex
	recoveries   string // see token; empty until the first comparison

	commitMu sync.Mutex
	fromMs   int64 // of the newest token, which may not be recorded yet
	oldData  bool  // old data was committed since the newest token
	// announced is closed once a token with oldData set has been recorded. It is nil while the
	// drive receives only recent data.
	announced chan struct{}
}

func newWatcher(g *Guard, d Drive) *watcher {
	w := &watcher{Guard: g, drive: d, wake: make(chan struct{}, 1), stopped: make(chan struct{}), fromMs: g.recentMs()}
	w.changed.Store(true)
	d.ObserveCommits(w.onCommit)
	return w
}

// onCommit is called after a shard is durable and before it is acknowledged. If the recorded token
// does not cover the shard, onCommit waits for a new token. Without one, it returns an error, because
// the loss of the shard in a rollback would not be detected.
func (w *watcher) onCommit(ctx context.Context, data id.Data) error {
	w.commitMu.Lock()
	w.changed.Store(true)
	if w.periodFrom(w.fromMs).Contains(data) {
		w.commitMu.Unlock()
		return nil
	}
	if w.oldData = true; w.announced == nil {
		w.announced = make(chan struct{})
		wait.Signal(w.wake)
	}
	announced := w.announced
	w.commitMu.Unlock()
	select {
	case <-announced:
	case <-w.stopped:
	case <-ctx.Done():
	case <-time.After(attemptTimeout):
	}
	select {
	case <-announced:
		return nil
	default:
		return kind.New(kind.Unavailable, "restoreguard: cannot record the token of drive %s in metadata group 0", w.drive.ID())
	}
}

func (w *watcher) run(ctx context.Context) {
	defer close(w.stopped)
	for failures := 0; w.watcherOf(w.drive) == w; {
		w.observeReplicas()
		delay := wait.NextTick(tokenInterval)
		if err := w.update(ctx, attemptTimeout); err == nil {
			failures = 0
		} else {
			if failures++; failures == 1 && ctx.Err() == nil && !w.drive.Status().Out {
				w.cfg.Logger.Warn("cannot update the restore detection token of a drive; will retry", "drive", w.drive.ID(), "error", err)
			}
			delay = wait.Backoff(failures, minBackoff, maxBackoff)
		}
		if !wait.SleepOrWake(ctx, delay, w.wake) {
			if w.observeReplicas(); w.changed.Load() && !w.drive.Status().Out {
				_ = w.update(context.WithoutCancel(ctx), maxDelay) // the previous token remains valid
			}
			return
		}
	}
}

// observeReplicas requests a new token if the metadata on the drive has changed.
func (w *watcher) observeReplicas() {
	if n := w.cfg.Replicas.CommittedChanges(w.drive.ID()); n != w.committed {
		w.committed = n
		w.changed.Store(true)
	}
}

// startToken returns the content of the next token, and whether one is needed. The caller must call
// finish with the result of its attempt to record the token.
func (w *watcher) startToken() (t token, needed bool, finish func(error)) {
	w.commitMu.Lock()
	defer w.commitMu.Unlock()
	// A token with oldData needs a successor, even if the drive is idle by then.
	if needed = w.changed.Swap(w.oldData); needed {
		w.fromMs = w.recentMs()
	}
	if !w.oldData {
		w.announced = nil
	}
	t, w.oldData = token{fromMs: w.fromMs, oldData: w.oldData}, false
	announced := w.announced
	return t, needed, func(err error) {
		w.commitMu.Lock()
		defer w.commitMu.Unlock()
		if err != nil && needed {
			w.changed.Store(true)
			w.oldData = w.oldData || t.oldData
		}
		select {
		case <-announced:
		default:
			if announced != nil && err == nil {
				close(announced)
			}
		}
	}
}

// update compares the drive's tokens with the recorded token, and records a new one if necessary.
func (w *watcher) update(ctx context.Context, timeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	next, needed, finish := w.startToken()
	defer func() { finish(err) }()
	text, err := w.drive.ReadStartFile()
	if err != nil {
		return err
	}
	file := parseFile(text)
	doc, err := documents.Get(ctx, w.cfg.Metadata, collection, w.drive.ID().String())
	if err != nil {
		if !w.compared.Load() && w.cfg.Replicas.MissedVoter(w.drive.ID()) {
			err = errors.Join(err, PreserveMissedVoter(w.drive))
		}
		return err
	}
	recorded := string(doc.GetValue())
	differs, err := w.recordFindings(ctx, file, doc)
	if err != nil {
		return err
	}
	defer w.compared.Store(true) // startup also waits for the first attempt to record a token
	if !needed && !differs {
		return nil
	}
	next.timeMs = max(w.cfg.Now().UnixMilli(), parseToken(recorded).timeMs+1, parseToken(file.Last).timeMs+1)
	next.recoveries = w.knownRecoveries()
	if c := w.check.Load(); c != nil && !c.precaution.Load() { // the check must survive a restart
		next.fromMs = min(next.fromMs, c.fromMs)
	}
	value := next.encode()
	if err := file.withNext(recorded, value).writeTo(w.drive); err != nil {
		return err
	}
	change := &metapb.DocumentChange{Collection: collection, Name: w.drive.ID().String(), Value: []byte(value), IfRevision: doc.GetRevision(), IfAbsent: doc == nil}
	if _, err := documents.ApplyChanges(ctx, w.cfg.Metadata, change); err != nil {
		return err
	}
	return tokenFile{Last: value}.writeTo(w.drive)
}

// recordFindings acts on a comparison of the file with the recorded token in doc, which may be nil.
// It reports whether they differ.
func (w *watcher) recordFindings(ctx context.Context, file tokenFile, doc *metapb.Document) (differs bool, err error) {
	older, newer := file.compare(string(doc.GetValue()))
	if newer {
		if err := w.reportNewerDrive(ctx, parseToken(file.Last), doc.GetRevision()); err != nil {
			return true, err
		}
	}
	if older && !newer {
		w.lostRevision = doc.GetRevision()
	}
	if w.lostRevision != 0 && (file.MissedVoter || w.cfg.Replicas.MissedVoter(w.drive.ID())) {
		if err := w.cfg.OnRestoredVoter(ctx, w.drive.ID(), w.lostRevision); err != nil {
			return true, err
		}
		w.lostRevision = 0
	}
	recorded := parseToken(string(doc.GetValue()))
	w.recoveriesMu.Lock()
	w.recoveries = cmp.Or(w.recoveries, recorded.recoveries)
	w.recoveriesMu.Unlock()
	w.followRecoveries()
	switch {
	case w.cfg.IsMetadata(w.drive.ID()):
	case older:
		w.cfg.Logger.Warn("a drive is older than the metadata, probably because it was restored; its missing shards will be rebuilt",
			"drive", w.drive.ID(), "path", w.drive.Status().Path)
		defer w.compared.Store(true) // even if the write fails, the drive reports the loss
		return true, w.drive.MarkLostShards()
	case newer: // the drive may have deleted shards that the metadata references again
		w.requestCheck(0)
	case w.compared.Load():
		w.checkAfterReconnect(recorded)
	case doc == nil:
	case recorded.oldData && !w.drive.WasCleanShutdown():
		w.requestCheck(0)
	case recorded.timeMs == 0 && w.drive.WasCleanShutdown(): // an upgrade
		w.requestCheck(w.recentMs())
	default:
		w.requestCheck(recorded.fromMs)
	}
	return older || newer, nil
}

// checkAfterReconnect checks the shards that may have followed the recorded token, if the process may
// have been reverted since.
func (w *watcher) checkAfterReconnect(recorded token) {
	c := &pendingCheck{fromMs: recorded.fromMs}
	if recorded.oldData {
		c.fromMs = 0
	}
	c.precaution.Store(true)
	if n := w.cfg.Reconnects(); n != w.reconnects && w.check.CompareAndSwap(nil, c) {
		w.reconnects = n
		wait.Signal(w.checkNeeded)
	}
}

func (w *watcher) knownRecoveries() string {
	w.recoveriesMu.Lock()
	defer w.recoveriesMu.Unlock()
	return w.recoveries
}

// followRecoveries checks all shards if the recoveries have changed since the last check started.
func (w *watcher) followRecoveries() {
	w.recoveriesMu.Lock()
	defer w.recoveriesMu.Unlock()
	code := w.Guard.recoveries.Load()
	if code == nil || w.recoveries == "" || w.recoveries == *code {
		return
	}
	if w.recoveries = *code; !w.cfg.IsMetadata(w.drive.ID()) {
		w.requestCheck(0)
	}
}

// requestCheck starts a new check, which also covers the shards of any pending check.
func (w *watcher) requestCheck(fromMs int64) {
	for {
		old, c := w.check.Load(), &pendingCheck{fromMs: fromMs}
		if old != nil {
			c.fromMs = min(fromMs, old.fromMs)
		}
		if w.check.CompareAndSwap(old, c) {
			wait.Signal(w.checkNeeded)
			return
		}
	}
}

// reportNewerDrive reports that the metadata has lost a token that followed the given revision.
func (w *watcher) reportNewerDrive(ctx context.Context, lost token, revision uint64) error {
	var lostAt time.Time
	if lost.timeMs != 0 {
		lostAt = time.UnixMilli(lost.timeMs)
	} else if reset, err := documents.Get(ctx, w.cfg.Metadata, collection, resetDocument); err != nil || reset.GetRevision() > revision {
		return err
	}
	st := w.drive.Status()
	w.cfg.Logger.Warn("a drive is newer than the metadata, which has lost changes; see `holdfast admin status`", "drive", st.ID, "path", st.Path)
	return w.cfg.OnNewerDrive(ctx, st, revision, lostAt)
}
