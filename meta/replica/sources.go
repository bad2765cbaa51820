package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/meta/backup"
	"holdfast/meta/history"
	"holdfast/meta/raftgroup"
	"holdfast/meta/raftlog"
	"holdfast/meta/raftstate"
)

// Archive gives read-only access to the metadata that a drive stores outside its KV.
type Archive interface {
	// Databases returns the paths of the databases that were set aside, each with the time of its
	// last write.
	Databases() (map[string]time.Time, error)
	// OpenDatabase fails if records may be missing from the database.
	OpenDatabase(ctx context.Context, path string) (raftstate.ReadTxn, error)
	// Backups returns the readable backups, even if it also returns an error.
	Backups() ([]backup.File, error)
	OpenBackup(path string) (*backup.Reader, error)
}

// SourceKind identifies where a Source is stored.
type SourceKind string

const (
	// RunningVoter and RunningStandby are running replicas. Host.Sources does not list them.
	RunningVoter   SourceKind = "replica"
	RunningStandby SourceKind = "standby"
	// KeptReplica is a replica of another history; see kept.go.
	KeptReplica SourceKind = "kept_replica"
	// StoppedReplica is the state in a drive's KV of a replica that cannot run, typically because its
	// log was lost.
	StoppedReplica SourceKind = "stopped_replica"
	// SetAsideDatabase is a database that a drive has replaced.
	SetAsideDatabase SourceKind = "set_aside_database"
	// Backup is a file of package backup.
	Backup SourceKind = "backup"
)

// Source describes a stored copy of a group's state that no voter or standby uses.
type Source struct {
	Kind  SourceKind `json:"kind"`
	Group uint32     `json:"group"`
	Drive id.Drive   `json:"drive"`
	Path  string     `json:"path,omitempty"`
	// Time is when the copy was last written, if known.
	Time time.Time `json:"time,omitzero"`
	// Index and Term identify the last entry that the copy reflects. They are zero if the copy
	// cannot be opened, in which case Group is unknown too.
	Index  uint64     `json:"index"`
	Term   uint64     `json:"term"`
	Voters []id.Drive `json:"voters,omitempty"`
	// AheadOfLog is set if a StoppedReplica was stopped because it is newer than its intact log.
	AheadOfLog bool `json:"ahead_of_log,omitempty"`
	// History is not included in reports to the operator.
	History *history.History `json:"history,omitempty"`
	// Error is the reason why the copy is unusable, if any. Most damage is found only by Restore.
	Error string `json:"error,omitempty"`
	// FailedReads is the number of restores that could not read the copy, but found no corruption.
	FailedReads int `json:"failed_reads,omitempty"`
}

// maxFailedReads is the number of failed restores after which a copy counts as unusable. One failure
// can be an outage of the disk, and the alternative may be a rollback that discards the copy.
const maxFailedReads = 3

// sourceFailure describes the failed restores from a source.
type sourceFailure struct {
	count int
	last  error
}

// Key returns a string that identifies the copy.
func (s *Source) Key() string { return fmt.Sprintln(s.Kind, s.Group, s.Drive, s.Path, s.Index, s.Term) }

// DriveSources lists the sources on one drive.
type DriveSources struct {
	Drive   id.Drive
	Sources []Source
	// LiveCopy is set if the drive was copied from a running server, and has not been in service since.
	// If the copy was taken during a backup hold, the hold's backups are not older than HeldSince.
	LiveCopy  bool      `json:",omitempty"`
	HeldSince time.Time `json:",omitzero"`
	// The remaining fields are set instead for one of Config.DamagedDrives. Damaged describes the damage,
	// Location is the drive's node and path, and Online is set if the drive still serves its intact data.
	Damaged  string `json:",omitempty"`
	Location string `json:",omitempty"`
	Online   bool   `json:",omitempty"`
}

// sourceCache holds the results of reading a drive's sources until the drive is reopened.
type sourceCache struct {
	search    singleflight.Group
	databases sync.Map // path and time → []Source; opening a large database takes minutes
	failures  sync.Map // Source.Key → sourceFailure
}

// recordFailure counts a failed restore. The caller must hold the group's moving semaphore.
func (c *sourceCache) recordFailure(s *Source, err error) {
	stored, _ := c.failures.LoadOrStore(s.Key(), sourceFailure{})
	c.failures.Store(s.Key(), sourceFailure{stored.(sourceFailure).count + 1, err})
}

// describeFailures sets s.Error if s is corrupt or has failed maxFailedReads times. Otherwise it
// sets s.FailedReads.
func (c *sourceCache) describeFailures(s *Source) {
	stored, ok := c.failures.Load(s.Key())
	if !ok {
		return
	}
	f := stored.(sourceFailure)
	if kind.Is(f.last, kind.Corrupt) || errors.Is(f.last, backup.ErrCorrupt) || f.count >= maxFailedReads {
		s.Error = f.last.Error()
	} else {
		s.FailedReads = f.count
	}
}

// sourceSearchTimeout is how long Sources waits for a drive. The search continues afterward.
const sourceSearchTimeout = 5 * time.Second

// Sources returns the sources on the local drives. It omits the drives that could not be searched in
// time, and offline drives unless they are damaged.
func (h *Host) Sources(ctx context.Context) (found []DriveSources) {
	ctx, cancel := context.WithTimeout(ctx, sourceSearchTimeout)
	defer cancel()
	if h.cfg.DamagedDrives != nil {
		found = h.cfg.DamagedDrives()
	}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for drive, l := range h.allLoops() {
		wg.Go(func() {
			select {
			case result := <-l.sources.search.DoChan("", func() (any, error) { return l.findSources() }):
				mu.Lock()
				defer mu.Unlock()
				if result.Err == nil {
					d := DriveSources{Drive: drive, Sources: result.Val.([]Source)}
					if l.drive.LiveCopy != nil {
						d.HeldSince, d.LiveCopy = l.drive.LiveCopy()
					}
					found = append(found, d)
				}
			case <-ctx.Done():
			}
		})
	}
	wg.Wait()
	return found
}

// SetAside calls Config.SetAside. It does not wait for the drive.
func (h *Host) SetAside(_ context.Context, location string) {
	if h.cfg.SetAside != nil {
		h.cfg.SetAside(location)
	}
}

func (l *loop) findSources() ([]Source, error) {
	aheadOfLog := map[uint32]bool{}
	inUse, ok := runOnLoop(l.ctx, l, func(l *loop) map[uint32]bool {
		inUse := map[uint32]bool{}
		for group, r := range l.replicas {
			inUse[group] = r.isIntactMember()
		}
		for group, halted := range l.halted {
			aheadOfLog[group] = errors.Is(halted.err, raftlog.ErrLogBehind)
		}
		return inUse
	})
	if !ok || !l.enter() {
		return nil, ErrClosed
	}
	found, err := l.listStates(Source{Kind: StoppedReplica}, inUse)
	l.leave()
	if err != nil && !kind.Is(err, kind.Corrupt) { // a rollback would delete the states that were not found
		return nil, err
	}
	for _, k := range *l.kept.Load() {
		if st, err := k.State(); st != nil && err == nil {
			found = append(found, describeSource(Source{Kind: KeptReplica, Time: k.LastChange}, k.Group, st.Applied, st.Config))
		}
	}
	if l.drive.Archive != nil {
		found = append(append(found, l.listDatabases()...), l.listBackups()...)
	}
	for i := range found {
		found[i].Drive, found[i].AheadOfLog = l.drive.ID, found[i].Kind == StoppedReplica && aheadOfLog[found[i].Group]
		l.sources.describeFailures(&found[i])
	}
	return found, nil
}

func (l *loop) listDatabases() (found []Source) {
	databases, err := l.drive.Archive.Databases()
	if err != nil {
		found = append(found, Source{Kind: SetAsideDatabase, Error: err.Error()})
	}
	for path, written := range databases {
		key := fmt.Sprint(path, written)
		if cached, ok := l.sources.databases.Load(key); ok {
			found = append(found, cached.([]Source)...)
			continue
		}
		start := time.Now()
		states, err := l.listStates(Source{Kind: SetAsideDatabase, Path: path, Time: written}, nil)
		// A failure may be transient, but repeating a slow one would make every search time out.
		if err == nil || time.Since(start) > sourceSearchTimeout/5 {
			l.sources.databases.Store(key, states)
		}
		found = append(found, states...)
	}
	return found
}

// listStates returns a source for each group that has state in a database. After an error, the last
// source describes it.
func (l *loop) listStates(database Source, skip map[uint32]bool) (found []Source, err error) {
	txn, err := l.openDatabase(l.ctx, &database)
	if err == nil {
		defer txn.Discard()
	}
	for group := uint32(0); err == nil && group <= l.cfg.Groups; group++ {
		var st *raftstate.State
		if st, err = raftstate.Load(txn, group); st != nil && st.Applied.Index > 1 && !skip[group] { // index 1 is the empty state
			s := describeSource(database, group, st.Applied, st.Config)
			s.Time = cmp.Or(s.Time, st.LastChange)
			found = append(found, s)
		}
		err = cmp.Or(err, txn.Err())
	}
	if err != nil {
		database.Error = err.Error()
		return append(found, database), err
	}
	return found, nil
}

func (l *loop) listBackups() (found []Source) {
	files, err := l.drive.Archive.Backups()
	if err != nil {
		found = append(found, Source{Kind: Backup, Error: err.Error()})
	}
	for _, f := range files {
		s := Source{Kind: Backup, Path: f.Path, Time: f.Time}
		if config, err := raftgroup.DecodeConfig(f.Config); err != nil {
			s.Error = err.Error()
		} else {
			s = describeSource(s, f.Group, history.EntryID{Index: f.Index, Term: f.Term}, config)
		}
		found = append(found, s)
	}
	return found
}

func describeSource(s Source, group uint32, at history.EntryID, config *raftgroup.Config) Source {
	s.Group, s.Index, s.Term, s.Voters = group, at.Index, at.Term, config.MemberDrives(config.Conf.Voters)
	s.History = &history.History{Lineage: config.Lineage, Last: at}
	return s
}

func (l *loop) openDatabase(ctx context.Context, s *Source) (raftstate.ReadTxn, error) {
	if s.Kind == StoppedReplica || s.Kind == KeptReplica {
		return l.drive.KV.Begin(false), nil
	}
	return l.drive.Archive.OpenDatabase(ctx, s.Path)
}

// sourceStream is the snapshot stream of a source.
type sourceStream struct {
	at        history.EntryID
	config    *raftgroup.Config
	nextChunk func() ([]byte, error)
	close     func()
}

// openSource opens a source that findSources returned. The caller must hold the loop's gate.
func (l *loop) openSource(ctx context.Context, s *Source) (*sourceStream, error) {
	if s.Kind == Backup {
		r, err := l.drive.Archive.OpenBackup(s.Path)
		if err != nil {
			return nil, err
		}
		config, err := raftgroup.DecodeConfig(r.Config)
		if err != nil {
			r.Close()
			return nil, err
		}
		return &sourceStream{history.EntryID{Index: r.Index, Term: r.Term}, config, r.Next, func() { r.Close() }}, nil
	}
	txn, err := l.openDatabase(ctx, s)
	if err != nil {
		return nil, err
	}
	st, err := raftstate.Load(txn, s.Group)
	for _, k := range *l.kept.Load() {
		if s.Kind == KeptReplica && k.Group == s.Group && k.Applied == (history.EntryID{Index: s.Index, Term: s.Term}) {
			st, err = k.State()
		}
	}
	if err == nil && (st == nil || s.Kind == KeptReplica && st.Applied.Term != s.Term) {
		err = fmt.Errorf("replica: the state of group %d no longer exists", s.Group)
	}
	if err != nil {
		txn.Discard()
		return nil, err
	}
	it := txn.Iterate(raftstate.RangePrefix(st.RangeID))
	it.Seek(raftstate.RangePrefix(st.RangeID))
	var w raftstate.ChunkWriter
	next := func() ([]byte, error) { return w.Next(it, txn, l.cfg.ChunkBytes) }
	return &sourceStream{st.Applied, st.Config, next, func() { it.Close(); txn.Discard() }}, nil
}
