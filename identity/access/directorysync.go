package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/cluster/jobs"
	"holdfast/identity/ldap"
	"holdfast/meta/documents"
)

// A refresh compares the records of all directory groups and users with the directory. It deletes
// nothing: a user who is missing or disabled is marked as inactive until the directory has the user
// again. If the directory fails, users keep their last known state for Config.MaxDirectoryOutage.
//
// Any node that can reach the directory starts a refresh when one is due, so a node without a route to
// the directory cannot prevent it. Overlapping refreshes are harmless.

const (
	directoryProbeInterval   = 20 * time.Second
	directoryRefreshInterval = time.Minute
	directoryRefreshTimeout  = 4 * time.Minute
	// grouplessRefreshInterval applies to a node that cannot find a group base. Such a node confirms no
	// memberships, so it must not refresh while another node does.
	grouplessRefreshInterval = 3 * time.Minute
	// maxDirectoryAge is the time within which a change in the directory must take effect.
	maxDirectoryAge = 10 * time.Minute
	// emptyDirectoryGrace is how long a directory without any user counts as an outage. After that,
	// its users count as removed, because the two cases cannot be distinguished.
	emptyDirectoryGrace = 5 * time.Minute
	// A refresh uses directoryConcurrency connections, each for directoryBatchSize users.
	directoryConcurrency = 4
	directoryBatchSize   = 100

	directoryCollection = "ldap"
	directoryDocument   = "refresh"
)

// directoryRefresh is the document that describes the last refresh.
type directoryRefresh struct {
	Started time.Time `json:"started"`
	// SawUsers is the start of the last refresh by a node whose directory was not empty.
	SawUsers time.Time `json:"saw_users,omitzero"`
	Finished time.Time `json:"finished,omitzero"`
	Error    string    `json:"error,omitempty"`
}

// directoryMonitor holds this node's view of the refreshes.
type directoryMonitor struct {
	mu         sync.Mutex
	emptySince time.Time // zero unless the last probe returned ldap.ErrEmpty
	problem    string
	// failure is the error of this node's last refresh, which started at failedAt.
	failure  error
	failedAt time.Time
}

// failureSince returns the error of this node's last refresh, unless one has finished since then.
func (m *directoryMonitor) failureSince(finished time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !finished.Before(m.failedAt) {
		return nil
	}
	return m.failure
}

// Jobs returns the job that keeps the records of directory users current, or none if there is no
// directory. The job fails only on errors of the metadata. DirectoryProblems reports the errors of
// the directory and of single records.
func (s *Store) Jobs() []jobs.Job {
	if s.cfg.Directory == nil {
		return nil
	}
	step := func(ctx context.Context) error {
		jobs.RunAgainIn(ctx, directoryProbeInterval) // with aligned ticks, all nodes would probe at the same instant
		return s.refreshDirectoryIfDue(ctx)
	}
	start := func(uint32) jobs.Task { return jobs.Task{Step: step} }
	return []jobs.Job{{Name: "ldap-refresh", Unit: "record", Scope: jobs.Node, Interval: directoryProbeInterval, Start: start}}
}

func (s *Store) directoryEntities(snap *snapshot, k Kind) []*Entity {
	return listInAccount(snap, traits[k].table, s.root.Account.ID, func(e *Entity) bool { return e.LDAP != nil })
}

// probeDirectory returns the interval at which this node can refresh, or 0 if it cannot. It also
// reports whether a refresh must treat all users as removed.
func (s *Store) probeDirectory(ctx context.Context) (interval time.Duration, empty bool) {
	err := s.cfg.Directory.Probe(ctx)
	m, now := &s.directory, s.cfg.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.emptySince = cmp.Or(m.emptySince, now); !errors.Is(err, ldap.ErrEmpty) {
		m.emptySince = time.Time{}
	}
	empty = !m.emptySince.IsZero() && now.Sub(m.emptySince) >= emptyDirectoryGrace
	switch {
	case err == nil || empty:
		return directoryRefreshInterval, empty
	case errors.Is(err, ldap.ErrNoGroupBase):
		return grouplessRefreshInterval, false
	}
	return 0, false
}

var errNotDue = errors.New("access: no refresh is due")

// refreshDirectoryIfDue probes the directory, and runs a refresh if one is due. It returns an error
// if the metadata cannot be read or written.
func (s *Store) refreshDirectoryIfDue(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			s.setDirectoryProblem(&directoryRefresh{}) // the age of the last refresh is no fault of the directory
			err = fmt.Errorf("LDAP users keep their previous access, because the metadata cannot be updated: %w", err)
		}
	}()
	interval, empty := s.probeDirectory(ctx)
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	users, groups := s.directoryEntities(n, User), s.directoryEntities(n, Group)
	if len(users)+len(groups) == 0 {
		s.setDirectoryProblem(&directoryRefresh{})
		return nil
	}
	var previous, started time.Time
	err = s.updateDirectoryRefresh(ctx, func(r *directoryRefresh, now time.Time) error {
		previous, started = r.Finished, now
		// A node with a wrong setting or an empty replica must not suspend the users of the others.
		if interval == 0 || now.Sub(r.Started).Abs() < interval || empty && now.Sub(r.SawUsers).Abs() < emptyDirectoryGrace {
			return errNotDue
		}
		if r.Started = now; !empty {
			r.SawUsers = now
		}
		return nil
	})
	switch {
	case errors.Is(err, errNotDue) && interval == 0:
		return s.expireDirectoryUsers(ctx, users, previous, false)
	case errors.Is(err, errNotDue): // must not count as a recovery of the job
		return s.directory.failureSince(previous)
	case err != nil:
		return err
	}
	err = s.refreshDirectory(ctx, users, groups, previous, empty)
	s.directory.mu.Lock()
	defer s.directory.mu.Unlock()
	s.directory.failure, s.directory.failedAt = err, started
	return err
}

// refreshDirectory updates the records of the users and groups. previous is the end of the last
// refresh.
func (s *Store) refreshDirectory(ctx context.Context, users, groups []*Entity, previous time.Time, empty bool) error {
	failure := errors.New("all LDAP users have lost their access until the directory returns them again")
	if !empty {
		_, failure = s.refreshDirectoryEntities(ctx, groups, false)
	}
	failed, userFailure := s.refreshDirectoryEntities(ctx, users, empty)
	failure = cmp.Or(userFailure, failure)
	if err := cmp.Or(ctx.Err(), s.expireDirectoryUsers(ctx, failed, previous, true)); err != nil {
		return err
	}
	return s.updateDirectoryRefresh(ctx, func(r *directoryRefresh, now time.Time) error {
		if r.Finished, r.Error = now, ""; failure != nil {
			r.Error = failure.Error()
		}
		return nil
	})
}

// exceedsMaxOutage reports whether a state that was confirmed at the given time has expired.
func (s *Store) exceedsMaxOutage(confirmed time.Time) bool {
	return s.cfg.MaxDirectoryOutage > 0 && s.cfg.Now().Sub(confirmed) > s.cfg.MaxDirectoryOutage
}

// expireDirectoryUsers marks users as inactive if their state has expired. refreshed is the end of the
// last refresh. If missed is set, a newer refresh has failed for the users, so their records must hold
// the age of their state.
func (s *Store) expireDirectoryUsers(ctx context.Context, users []*Entity, refreshed time.Time, missed bool) (err error) {
	for _, e := range users {
		confirmed := cmp.Or(e.LDAP.StaleSince, refreshed)
		if e.Created.After(confirmed) {
			confirmed = e.Created
		}
		if expired := s.exceedsMaxOutage(confirmed); e.LDAP.Inactive == "" && (expired || missed) {
			err = cmp.Or(err, s.editDirectoryState(ctx, e, func(u *ldap.User) {
				if u.StaleSince = confirmed; expired {
					u.Inactive = "the directory has not confirmed the user within --ldap-max-outage"
				}
			}))
		}
	}
	return err
}

// updateDirectoryRefresh edits the document, and derives this node's problem from the result.
func (s *Store) updateDirectoryRefresh(ctx context.Context, edit func(r *directoryRefresh, now time.Time) error) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	var edited *directoryRefresh
	_, err := documents.Update(ctx, s.cfg.Metadata, directoryCollection, directoryDocument, func(r *directoryRefresh, _ bool) error {
		edited = r
		return edit(r, s.cfg.Now().UTC())
	})
	if err == nil || errors.Is(err, errNotDue) {
		s.setDirectoryProblem(edited)
	}
	return err
}

func (s *Store) setDirectoryProblem(r *directoryRefresh) {
	problem := r.Error
	since := "no node has reached the directory since " + r.Finished.Format(time.DateTime) + " UTC"
	switch {
	case r.Finished.IsZero():
	case s.exceedsMaxOutage(r.Finished):
		problem = "LDAP users have lost their access, because " + since + ", which exceeds --ldap-max-outage"
	case s.cfg.Now().Sub(r.Finished) > maxDirectoryAge:
		if problem = since + ", so LDAP users keep the access that they had then"; s.cfg.MaxDirectoryOutage > 0 {
			problem += ", until " + r.Finished.Add(s.cfg.MaxDirectoryOutage).Format(time.DateTime) + " UTC (--ldap-max-outage)"
		}
	}
	s.directory.mu.Lock()
	defer s.directory.mu.Unlock()
	s.directory.problem = problem
}

// refreshDirectoryEntities updates records of one kind, and returns the records for which it failed. A
// failure does not affect the other records. If empty is set, it marks all records as missing.
func (s *Store) refreshDirectoryEntities(ctx context.Context, records []*Entity, empty bool) (failed []*Entity, err error) {
	ctx, cancel := context.WithTimeout(ctx, directoryRefreshTimeout)
	defer cancel()
	// If the directory is too slow, a different part of the records is missed each time. Inactive records
	// come last, because the search for a missing UUID is slow without an index.
	rand.Shuffle(len(records), func(i, j int) { records[i], records[j] = records[j], records[i] })
	slices.SortStableFunc(records, func(a, b *Entity) int { return cmp.Compare(a.LDAP.Inactive, b.LDAP.Inactive) })
	errs := make([]error, len(records))
	var all errgroup.Group
	all.SetLimit(directoryConcurrency)
	for first := 0; first < len(records); first += directoryBatchSize {
		all.Go(func() error {
			end := min(first+directoryBatchSize, len(records))
			s.refreshDirectoryBatch(ctx, records[first:end], errs[first:end], empty)
			jobs.Advance(ctx, end-first)
			return nil
		})
	}
	_ = all.Wait() // the errors are in errs
	for i, e := range records {
		if errs[i] != nil {
			failed = append(failed, e)
		}
	}
	if len(failed) == 0 {
		return nil, nil
	}
	return failed, fmt.Errorf("%d of %d LDAP %ss cannot be refreshed; for example %s: %w", len(failed), len(records), failed[0].Kind, failed[0].Name, cmp.Or(errs...))
}

func (s *Store) refreshDirectoryBatch(ctx context.Context, records []*Entity, errs []error, empty bool) {
	results, failure := make([]ldap.Result, len(records)), error(nil)
	if !empty {
		refs := make([]ldap.Ref, len(records))
		for i, e := range records {
			if refs[i] = e.directoryRef(); !e.followsUUID() {
				refs[i].UUID = ""
			}
		}
		results, failure = s.lookUpEntries(ctx, records[0].Kind, refs...)
	}
	for i, old := range records {
		if errs[i] = failure; i < len(results) {
			errs[i] = s.applyLookup(ctx, old, results[i])
		}
	}
}

// applyLookup stores the result of looking up a record's entry. Unless the result confirms the record
// and can be stored, the record becomes inactive.
func (s *Store) applyLookup(ctx context.Context, old *Entity, r ldap.Result) error {
	err := r.Err
	if r.User != nil && (!old.isReplaced() || r.User.UUID == old.LDAP.UUID) {
		var e *Entity
		if e, err = s.updateDirectoryState(ctx, old.Kind, r.User); err == nil && e.ID == old.ID {
			return nil
		}
	}
	return cmp.Or(err, s.editDirectoryState(ctx, old, func(u *ldap.User) {
		switch {
		case old.isMissing():
		case err != nil:
			u.Inactive = "the entry cannot be refreshed; see the cluster's status"
		default: // if the entry owns another record, this duplicate must never become active
			u.Inactive, u.Tracked = reasonMissing, r.User == nil || r.User.UUID != u.UUID
		}
	}))
}
