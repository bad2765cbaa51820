package access

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/wait"
	"holdfast/meta"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// Store manages the IAM documents in the system group and implements Directory. It is safe for
// concurrent use.
type Store struct {
	cfg           Config
	secrets, macs Box
	root          *Identity // root user of the first account
	rootSecret    string
	canned        map[string]*ManagedPolicy
	adminPolicies []*ManagedPolicy // the administrative policies in canned

	state       atomic.Pointer[timedSnapshot] // nil until the first refresh
	refreshLock chan struct{}                 // held during a refresh
	writeLock   chan struct{}                 // held during a write

	directory directoryMonitor

	mu         sync.Mutex
	usage      map[string]*keyUsage // by access key
	savedUsage map[string]int64
	// rejectedAt holds the time of the last write to each document in rejectedCollection.
	rejectedAt [rejectedSlots]time.Time
}

// timedSnapshot holds a snapshot together with the last time that it was known to be up to date.
type timedSnapshot struct {
	*snapshot
	validAt time.Time
}

// Format implements fmt.Formatter. It prints only the type name, because a Store contains secrets.
func (s *Store) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("access.Store")) }

// New returns a Store. Call Run to keep its cache up to date.
func New(cfg Config) (*Store, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	s := &Store{cfg: cfg, refreshLock: make(chan struct{}, 1), writeLock: make(chan struct{}, 1), usage: map[string]*keyUsage{}, savedUsage: map[string]int64{}, rootSecret: cfg.Root.Password()}
	var err error
	if s.secrets, err = NewBox(cfg.Secret, "access-keys", cfg.Rand); err != nil {
		return nil, err
	}
	if s.macs, err = NewBox(cfg.Secret, purposeTokens, cfg.Rand); err != nil {
		return nil, err
	}
	a, err := FirstAccount(cfg)
	if err != nil {
		return nil, err
	}
	s.root = rootIdentity(&a, nil)
	s.root.secretMAC = s.macs.secretMAC([]byte(s.rootSecret))
	if err := s.addBuiltInPolicies(); err != nil {
		return nil, err
	}
	return s, nil
}

// firstAccountName is the name of the first account. The root access key is not used as the name,
// because the name appears in listings of public buckets.
const firstAccountName = "root"

// FirstAccount returns the account that belongs to the configured root credentials. Its IDs are
// derived from the cluster secret, so they are the same on every node and reveal nothing about the
// credentials.
func FirstAccount(cfg Config) (Account, error) {
	canonical, err := cfg.Secret.Derive("owner", 32)
	if err != nil {
		return Account{}, fmt.Errorf("access: %w", err)
	}
	number, err := cfg.Secret.Derive("account", 8)
	if err != nil {
		return Account{}, fmt.Errorf("access: %w", err)
	}
	return Account{ID: formatAccountID(number), Canonical: hex.EncodeToString(canonical), Name: firstAccountName}, nil
}

// formatAccountID converts eight bytes to a 12-digit account ID with no leading zero.
func formatAccountID(b []byte) string {
	return fmt.Sprintf("%012d", 100_000_000_000+binary.BigEndian.Uint64(b)%900_000_000_000)
}

// FirstAccount returns the first account, whose root user has all permissions.
func (s *Store) FirstAccount() Account { return s.root.Account }

// Run polls for changes and periodically saves key usage, until ctx is done.
func (s *Store) Run(ctx context.Context) {
	for n := 0; ; n++ {
		pollCtx, cancel := context.WithTimeout(ctx, refreshTimeout)
		if err := s.refresh(pollCtx); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Debug("cannot refresh IAM data", "error", err)
		}
		if n%pollsPerUsageSave == pollsPerUsageSave-1 {
			s.saveUsage(pollCtx)
		}
		cancel()
		if wait.Sleep(ctx, wait.NextTick(pollInterval)) != nil {
			return
		}
	}
}

// currentSnapshot returns a snapshot that is no older than maxSnapshotAge, refreshing it if
// necessary.
func (s *Store) currentSnapshot(ctx context.Context) (*snapshot, error) {
	if n := s.state.Load(); n != nil && s.cfg.Now().Sub(n.validAt) <= maxSnapshotAge {
		return n.snapshot, nil
	}
	return s.freshSnapshot(ctx)
}

// freshSnapshot refreshes the snapshot from the system group and returns it.
func (s *Store) freshSnapshot(ctx context.Context) (*snapshot, error) {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	if err := s.refresh(ctx); err != nil {
		return nil, kind.Wrap(kind.Unavailable, err, "access: IAM data is unavailable")
	}
	return s.state.Load().snapshot, nil
}

// refresh updates the snapshot to include all changes committed before the call.
func (s *Store) refresh(ctx context.Context) error {
	called := s.cfg.Now()
	done, err := acquireLock(ctx, s.refreshLock)
	if err != nil {
		return err
	}
	defer done()
	old := s.state.Load()
	// another goroutine refreshed the snapshot while we waited for the lock
	if old != nil && old.validAt.After(called) {
		return nil
	}
	at := s.cfg.Now()
	a, err := s.listDocuments(ctx, &metapb.ListDocuments{Collection: changesCollection, Limit: 1})
	if err != nil {
		return err
	}
	tags := parseTableTags(a)
	if old != nil && a.Revision == old.changeRevision && a.Term == old.term && tags == old.tags {
		s.state.Store(&timedSnapshot{old.snapshot, at})
		return nil
	}
	n := &snapshot{changeRevision: a.Revision, term: a.Term, tags: tags}
	for t := range n.tables {
		var known table
		if old != nil {
			if known = old.tables[t]; a.Term != old.term || tags[t] != old.tags[t] {
				known.revision = 0 // another history can have used the same revisions
			}
		}
		if n.tables[t], err = s.readTable(ctx, t, known); err != nil {
			return err
		}
	}
	s.buildIndexes(n)
	s.state.Store(&timedSnapshot{n, at})
	return nil
}

// acquireLock acquires a lock that is implemented as a channel of capacity one. It fails if ctx is
// done first.
func acquireLock(ctx context.Context, lock chan struct{}) (release func(), err error) {
	select {
	case lock <- struct{}{}:
		return func() { <-lock }, nil
	case <-ctx.Done():
		return nil, kind.Wrap(kind.Unavailable, ctx.Err(), "access: canceled while waiting for the IAM lock")
	}
}

func (s *Store) listDocuments(ctx context.Context, q *metapb.ListDocuments) (*metapb.Answer, error) {
	return s.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_ListDocuments{ListDocuments: q}})
}

// pageSize is the maximum number of documents per query. The system group also limits the total
// size of a response.
const pageSize = 1000

// readTable reads a table from the system group. It returns the cached table if the collection has
// not changed.
func (s *Store) readTable(ctx context.Context, tableIndex int, cached table) (table, error) {
	all, revision, err := documents.List(ctx, s.cfg.Metadata, collections[tableIndex], cached.revision)
	if err != nil {
		return table{}, fmt.Errorf("access: %w", err)
	}
	if revision != 0 && revision == cached.revision {
		return cached, nil
	}
	out := table{docs: make(map[string]record, len(all)), names: make([]string, len(all)), revision: revision}
	for i, d := range all {
		out.names[i] = d.Name
		checksum := sha256.Sum256(d.Value)
		if r, ok := cached.docs[d.Name]; ok && r.revision == d.Revision && r.checksum == checksum {
			out.docs[d.Name] = r
			continue
		}
		out.docs[d.Name] = record{d.Revision, checksum, s.decodeDocument(tableIndex, d.Name, d.Value)}
	}
	return out, nil
}

// applyToSnapshot applies changes to a copy of base and makes the result the current snapshot. This
// avoids rereading the tables after a write. The caller must ensure that no other write was
// committed since base was read.
func (s *Store) applyToSnapshot(ctx context.Context, base *snapshot, changes []*metapb.DocumentChange, tags tableTags, revision uint64, validAt time.Time) error {
	done, err := acquireLock(ctx, s.refreshLock)
	if err != nil {
		return err
	}
	defer done()
	if s.state.Load().changeRevision >= revision { // a concurrent refresh already saw this write
		return nil
	}
	next := &snapshot{changeRevision: revision, term: base.term, tags: tags, tables: base.tables}
	for t := range next.tables {
		var own []*metapb.DocumentChange
		for _, c := range changes {
			if c.Collection == collections[t] {
				own = append(own, c)
			}
		}
		if len(own) > 0 {
			next.tables[t] = base.tables[t].withChanges(own, revision, func(name string, value []byte) any { return s.decodeDocument(t, name, value) })
		}
	}
	s.buildIndexes(next)
	s.state.Store(&timedSnapshot{next, validAt})
	return nil
}

// changeSet collects document changes that are committed atomically.
type changeSet struct {
	snap    *snapshot
	changes []*metapb.DocumentChange
	err     error
	partial bool // see stopIfFull
}

// maxBatchChanges is the size at which a change set is full. The system group accepts 100 changes
// per command, and a few more can follow the last call of stopIfFull.
const maxBatchChanges = 90

// stopIfFull reports whether the change set is full. The build function must then return nil.
// transact commits the changes so far, and calls the function again for the remaining ones.
func (c *changeSet) stopIfFull() bool {
	c.partial = len(c.changes) >= maxBatchChanges
	return c.partial
}

// put adds a write to the change set. The commit fails if the document has changed since the
// snapshot.
func (c *changeSet) put(tableIndex int, name string, value any) {
	b, err := json.Marshal(value)
	if err != nil && c.err == nil {
		c.err = fmt.Errorf("access: encode %s: %w", collections[tableIndex], err)
	}
	old, exists := c.snap.tables[tableIndex].docs[name]
	c.changes = append(c.changes, &metapb.DocumentChange{Collection: collections[tableIndex], Name: name, Value: b, IfRevision: old.revision, IfAbsent: !exists})
}

// delete adds a deletion to the change set. The commit fails if the document has changed since the
// snapshot.
func (c *changeSet) delete(tableIndex int, name string) {
	c.changes = append(c.changes, &metapb.DocumentChange{Collection: collections[tableIndex], Name: name, IfRevision: c.snap.tables[tableIndex].docs[name].revision})
}

// transact calls the build function with a change set based on a fresh snapshot, and commits the
// resulting changes. It retries if any of the affected documents changed in the meantime, so the
// function may be called several times. If the function calls stopIfFull, an error can follow a
// commit of some of its changes.
func (s *Store) transact(ctx context.Context, build func(e *changeSet) error) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	done, err := acquireLock(ctx, s.writeLock)
	if err != nil {
		return err
	}
	defer done()
	for try := 0; try == 0 || documents.WaitToRetry(ctx, try); try++ {
		n, err := s.freshSnapshot(ctx)
		if err != nil {
			return err
		}
		e := &changeSet{snap: n}
		if err := build(e); err != nil {
			return err
		}
		if e.err != nil || len(e.changes) == 0 {
			return e.err
		}
		who, _ := ctx.Value(callerKey{}).(caller)
		if err := s.checkProtection(who, n, e.changes); err != nil {
			return err
		}
		if who.precondition != nil {
			if err := who.precondition(); err != nil {
				return err
			}
		}
		// Make the first attempt conditional on all IAM data being unchanged. If it succeeds, the
		// new snapshot can be computed without reading the tables again. Retries stay conditional
		// for a non-root caller or if there is a precondition, because the checks above depend on
		// documents outside the change set.
		optimistic := try == 0 || !who.root || who.precondition != nil
		var tags tableTags // an unconditional write must not restore outdated tags
		if optimistic {
			tags = n.tags
		}
		tags = tags.renewed(e.changes)
		marker := tags.marker()
		if optimistic {
			marker.IfRevision, marker.IfAbsent = n.changeRevision, n.changeRevision == 0
		}
		at := s.cfg.Now()
		revision, err := documents.ApplyChanges(ctx, s.cfg.Metadata, append(e.changes, marker)...)
		switch kind.Of(err) {
		case kind.Conflict, kind.Exists, kind.NotFound:
			continue
		}
		if err != nil {
			return fmt.Errorf("access: %w", err)
		}
		// Make the write visible on this node immediately. If that fails, mark the snapshot as
		// stale, so that it is not used until a refresh succeeds.
		if optimistic {
			err = s.applyToSnapshot(ctx, n, e.changes, tags, revision, at)
		} else {
			err = s.refresh(ctx)
		}
		if err != nil {
			s.state.Store(&timedSnapshot{n, time.Time{}})
		}
		if !e.partial {
			return nil
		}
	}
	return newError(CodeConcurrent, "The request was rejected because multiple requests to change this object were submitted simultaneously. Wait a few minutes and submit your request again.")
}

// Account implements Directory.
func (s *Store) Account(id string) (Account, bool) {
	return s.lookupAccount(func(n *snapshot) *Account { return n.accounts[id] })
}

// AccountByEmail implements Directory.
func (s *Store) AccountByEmail(email string) (Account, bool) {
	return s.lookupAccount(func(n *snapshot) *Account { return n.emails[strings.ToLower(email)] })
}

// lookupAccount finds an account by calling lookup on the current snapshot. If the system group is
// unavailable, it uses the last known snapshot instead. If no snapshot has been loaded yet, only
// the first account can be found.
//
// The fallback lets a bucket owner get a retryable error instead of being denied access. It is safe
// because an account's IDs never change and grant no permissions.
func (s *Store) lookupAccount(lookup func(*snapshot) *Account) (Account, bool) {
	n, err := s.currentSnapshot(context.Background())
	if last := s.state.Load(); err != nil && last != nil {
		n = last.snapshot
	} else if err != nil {
		n = &snapshot{}
		s.buildIndexes(n)
	}
	if a := lookup(n); a != nil {
		return *a, true
	}
	return Account{}, false
}

var _ Directory = (*Store)(nil)

// Lookup is a sigv4.Lookup. It finds the server's root credentials, active access keys, and
// sessions.
func (s *Store) Lookup(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error) {
	switch {
	case accessKey == s.cfg.Root.User:
		return sigv4.Credentials{AccessKey: accessKey, SecretKey: s.rootSecret, Who: s.root}, true, nil
	case isSessionKey(accessKey):
		return sigv4.Credentials{AccessKey: accessKey, Session: func(ctx context.Context, token string) (sigv4.Credentials, error) {
			return s.lookupSession(ctx, accessKey, token)
		}}, true, nil
	}
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return sigv4.Credentials{}, false, err
	}
	return s.lookupKey(n, accessKey)
}

// lastKnownTimeout is how long LookupLastKnown waits for current IAM data.
const lastKnownTimeout = time.Second

// LookupLastKnown is like Lookup, but uses the last snapshot while the system group is unavailable.
// It can then accept a key that was revoked during the outage, so it is only suitable for monitoring.
func (s *Store) LookupLastKnown(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error) {
	ctx, cancel := context.WithTimeout(ctx, lastKnownTimeout)
	defer cancel()
	found, ok, err := s.Lookup(ctx, accessKey)
	if last := s.state.Load(); err != nil && last != nil {
		return s.lookupKey(last.snapshot, accessKey)
	}
	return found, ok, err
}

func (s *Store) lookupKey(n *snapshot, accessKey string) (sigv4.Credentials, bool, error) {
	k, ok := n.tables[tableKeys].docs[accessKey].value.(*Key)
	if !ok {
		return sigv4.Credentials{}, false, nil
	}
	identity := n.keyIdentity(k)
	if identity == nil || !k.isUsable(s.cfg.Now()) {
		return sigv4.Credentials{AccessKey: accessKey}, false, nil
	}
	return sigv4.Credentials{AccessKey: accessKey, SecretKey: k.secret, Who: identity}, true, nil
}
