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

	"holdfast/identity/ldap"
	"holdfast/internal/wait"
	"holdfast/meta/documents"
)

// A refresh compares the records of all directory users with the directory. It deletes nothing: a user
// who is missing or disabled is marked as inactive until the directory has the user again. If the
// directory fails, users keep their last known state.
//
// Any node that can reach the directory starts a refresh when one is due, so a node without a route to
// the directory cannot prevent it. Overlapping refreshes are harmless.

const (
	directoryProbeInterval   = 20 * time.Second
	directoryRefreshInterval = time.Minute
	directoryRefreshTimeout  = 4 * time.Minute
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
}

// RunDirectory keeps the records of directory users current, until ctx is done.
func (s *Store) RunDirectory(ctx context.Context) {
	for s.cfg.Directory != nil {
		if err := s.refreshDirectoryIfDue(ctx); err != nil && ctx.Err() == nil {
			s.cfg.Logger.Debug("cannot refresh the LDAP users; will retry", "error", err)
		}
		if wait.Sleep(ctx, directoryProbeInterval) != nil {
			return
		}
	}
}

// DirectoryProblems describes the failures of this node's directory servers and of the last refresh.
// It does not block.
func (s *Store) DirectoryProblems() (problems []string) {
	if s.cfg.Directory == nil {
		if n := s.state.Load(); n != nil && slices.ContainsFunc(s.directoryUsers(n.snapshot), func(u *Entity) bool { return u.LDAP.Inactive == "" }) {
			return []string{"it has no --ldap-url, so it rejects the sessions and access keys of the cluster's LDAP users"}
		}
		return nil
	}
	for _, server := range s.cfg.Directory.Status() {
		if server.Err != nil {
			problems = append(problems, fmt.Sprintf("it cannot use the LDAP server %s: %v", server.URL, server.Err))
		}
	}
	if n := s.state.Load(); n != nil {
		if keys := collectRecords(n.snapshot, tableKeys, n.tables[tableKeys].names, func(k *Key) bool { return k.Active && n.isOrphaned(k) }); len(keys) > 0 {
			problems = append(problems, fmt.Sprintf("the LDAP entries of %d access keys were replaced, for example for %s of %s: delete each key, or enable it as root if the person is the same",
				len(keys), keys[0].AccessKey, n.byID[keys[0].User].Name))
		}
	}
	s.directory.mu.Lock()
	defer s.directory.mu.Unlock()
	if s.directory.problem != "" {
		problems = append(problems, s.directory.problem)
	}
	return problems
}

func (s *Store) directoryUsers(snap *snapshot) []*Entity {
	return listInAccount(snap, tableUsers, s.root.Account.ID, func(u *Entity) bool { return u.LDAP != nil })
}

// probeDirectory reports whether a refresh can run, and whether it must treat all users as removed.
func (s *Store) probeDirectory(ctx context.Context) (usable, empty bool) {
	err := s.cfg.Directory.Probe(ctx)
	m, now := &s.directory, s.cfg.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !errors.Is(err, ldap.ErrEmpty) {
		m.emptySince = time.Time{}
		// Without the groups, a refresh can still find the users who were removed.
		return err == nil || errors.Is(err, ldap.ErrNoGroupBase), false
	}
	m.emptySince = cmp.Or(m.emptySince, now)
	empty = now.Sub(m.emptySince) >= emptyDirectoryGrace
	return empty, empty
}

var errNotDue = errors.New("access: no refresh is due")

// refreshDirectoryIfDue probes the directory, and runs a refresh if one is due. It returns an error
// if the metadata cannot be read or written, and also records that error as a problem.
func (s *Store) refreshDirectoryIfDue(ctx context.Context) (err error) {
	defer func() {
		if err != nil {
			s.setDirectoryProblem(&directoryRefresh{Error: "LDAP users keep their previous access, because the metadata cannot be updated: " + err.Error()})
		}
	}()
	usable, empty := s.probeDirectory(ctx)
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return err
	}
	users := s.directoryUsers(n)
	if len(users) == 0 {
		s.setDirectoryProblem(&directoryRefresh{})
		return nil
	}
	err = s.updateDirectoryRefresh(ctx, func(r *directoryRefresh, now time.Time) error {
		// A node with a wrong setting or an empty replica must not suspend the users of the others.
		if !usable || now.Sub(r.Started).Abs() < directoryRefreshInterval || empty && now.Sub(r.SawUsers).Abs() < emptyDirectoryGrace {
			return errNotDue
		}
		if r.Started = now; !empty {
			r.SawUsers = now
		}
		return nil
	})
	if errors.Is(err, errNotDue) {
		return nil
	} else if err != nil {
		return err
	}
	failure := s.refreshDirectoryUsers(ctx, users, empty)
	if failure == nil && empty {
		failure = errors.New("all LDAP users have lost their access until the directory returns them again")
	} else if failure == nil {
		failure = s.checkDirectoryGroups(ctx, n)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return s.updateDirectoryRefresh(ctx, func(r *directoryRefresh, now time.Time) error {
		if r.Finished, r.Error = now, ""; failure != nil {
			r.Error = failure.Error()
		}
		return nil
	})
}

// checkDirectoryGroups returns an error if a group with policies is not in the directory. The group may
// have been renamed, and its members have then lost its Deny statements.
func (s *Store) checkDirectoryGroups(ctx context.Context, snap *snapshot) error {
	var dns []string
	for _, g := range listInAccount(snap, tableGroups, s.root.Account.ID, func(g *Entity) bool { return g.LDAP != nil && len(snap.effectivePolicies(g)) > 0 }) {
		dns = append(dns, g.LDAP.DN)
	}
	ctx, cancel := context.WithTimeout(ctx, directoryRefreshInterval)
	defer cancel()
	missing, err := s.cfg.Directory.MissingGroups(ctx, dns)
	if err == nil && len(missing) > 0 {
		err = fmt.Errorf("the directory lacks %d of the groups that have policies, for example %s: detach the policies, and attach them to the new DN if the group has moved", len(missing), missing[0])
	}
	return err
}

// updateDirectoryRefresh edits the document, and derives this node's problem from the result.
func (s *Store) updateDirectoryRefresh(ctx context.Context, edit func(r *directoryRefresh, now time.Time) error) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	_, err := documents.Update(ctx, s.cfg.Metadata, directoryCollection, directoryDocument, func(r *directoryRefresh, _ bool) error {
		defer s.setDirectoryProblem(r)
		return edit(r, s.cfg.Now().UTC())
	})
	return err
}

func (s *Store) setDirectoryProblem(r *directoryRefresh) {
	problem := r.Error
	if !r.Finished.IsZero() && s.cfg.Now().Sub(r.Finished) > maxDirectoryAge {
		problem = "LDAP users keep the access that they had at " + r.Finished.Format(time.DateTime) + " UTC, because no node has reached the directory since"
	}
	s.directory.mu.Lock()
	defer s.directory.mu.Unlock()
	s.directory.problem = problem
}

// refreshDirectoryUsers updates the records of the users. A failure for one user does not affect the
// others. If empty is set, it marks all users as inactive.
func (s *Store) refreshDirectoryUsers(ctx context.Context, users []*Entity, empty bool) error {
	ctx, cancel := context.WithTimeout(AsRoot(ctx), directoryRefreshTimeout)
	defer cancel()
	// If the directory is too slow, a different part of the users is missed each time.
	rand.Shuffle(len(users), func(i, j int) { users[i], users[j] = users[j], users[i] })
	errs := make([]error, len(users))
	var all errgroup.Group
	all.SetLimit(directoryConcurrency)
	for first := 0; first < len(users); first += directoryBatchSize {
		all.Go(func() error {
			end := min(first+directoryBatchSize, len(users))
			s.refreshDirectoryBatch(ctx, users[first:end], errs[first:end], empty)
			return nil
		})
	}
	_ = all.Wait() // the errors are in errs
	first := slices.IndexFunc(errs, func(err error) bool { return err != nil })
	if first < 0 {
		return nil
	}
	example := fmt.Errorf("%s: %w", users[first].Name, errs[first])
	failed := len(slices.DeleteFunc(errs, func(err error) bool { return err == nil }))
	return fmt.Errorf("%d of %d LDAP users keep their previous access, because they cannot be refreshed; for example %w", failed, len(users), example)
}

func (s *Store) refreshDirectoryBatch(ctx context.Context, users []*Entity, errs []error, empty bool) {
	results, failure := make([]ldap.Result, len(users)), error(nil)
	if !empty {
		dns := make([]string, len(users))
		for i, u := range users {
			dns[i] = u.LDAP.DN
		}
		results, failure = s.cfg.Directory.LookUpUsers(ctx, dns...)
	}
	for i, old := range users {
		if i >= len(results) {
			errs[i] = failure
			continue
		}
		u := results[i].User
		if errs[i] = results[i].Err; errs[i] != nil {
			continue
		}
		if u == nil || DirectoryName(u.DN) != old.Name {
			u = &ldap.User{DN: old.LDAP.DN, Names: old.LDAP.Names, Inactive: "the directory has no such user"}
		}
		if _, err := s.updateDirectoryUser(ctx, u); !IsNotFound(err) { // root may have deleted the record
			errs[i] = err
		}
	}
}
