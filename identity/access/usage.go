package access

import (
	"context"
	"encoding/json"
	"time"

	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

const (
	// pollsPerUsageSave is the number of polls between calls to saveUsage.
	usageEvery = 60
	// usageGranularity is the minimum time between two saved uses of a key.
	usageGrain = 15 * time.Minute
	// maxUsageBatch is the maximum number of documents per save. Any others wait for the next save.
	usageBatch = 50
)

// LastUse describes the last use of an access key, accurate to 15 minutes.
type LastUse struct {
	At   time.Time // zero if never used
	What string    // service/region
}

// usageForKey returns the usage record of an access key. The record is shared by all snapshots.
func (s *Store) useOf(accessKey string) *use {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.uses[accessKey]
	if u == nil {
		u = &use{}
		s.uses[accessKey] = u
	}
	return u
}

func (u *use) last() (LastUse, bool) {
	at, what := u.at.Load(), u.what.Load()
	if at == 0 || what == nil {
		return LastUse{}, false
	}
	return LastUse{time.Unix(at, 0).UTC(), *what}, true
}

// saveUsage stores the last use of the keys that were used on this node. It is best effort, and
// errors are only logged.
func (s *Store) saveUsage(ctx context.Context) {
	st := s.state.Load()
	if st == nil {
		return
	}
	var changes []*metapb.DocumentChange
	s.mu.Lock()
	for name, u := range s.uses {
		if _, there := st.tables[tableKeys].docs[name]; !there {
			delete(s.uses, name)
			delete(s.told, name)
			continue
		}
		l, ok := u.last()
		if !ok || l.At.Unix()-s.told[name] < int64(usageGrain/time.Second) || len(changes) == usageBatch {
			continue
		}
		if b, err := json.Marshal(usageDoc(l)); err == nil {
			changes = append(changes, &metapb.DocumentChange{Collection: usageCollection, Name: name, Value: b})
			s.told[name] = l.At.Unix()
		}
	}
	s.mu.Unlock()
	if len(changes) == 0 {
		return
	}
	_, err := documents.Change(ctx, s.cfg.Metadata, changes...)
	if err != nil {
		s.cfg.Logger.Debug("cannot save access key usage", "error", err)
	}
}

// LastUsed returns the last use of an access key, as saved by any node or seen by this one.
func (s *Store) LastUsed(ctx context.Context, accessKey string) (LastUse, error) {
	var found LastUse
	if accessKey == "" {
		return found, nil
	}
	q := &metapb.ListDocuments{Collection: usageCollection, After: accessKey[:len(accessKey)-1], Limit: pageSize}
	if q.After == "" {
		return found, nil
	}
	a, err := s.ask(ctx, q)
	if err != nil {
		return found, err
	}
	for _, d := range a.Documents {
		if d.Name == accessKey {
			var u usageDoc
			if json.Unmarshal(d.Value, &u) == nil {
				found = LastUse(u)
			}
		}
	}
	s.mu.Lock()
	u := s.uses[accessKey]
	s.mu.Unlock()
	if u != nil {
		if here, ok := u.last(); ok && here.At.After(found.At) {
			found = here
		}
	}
	return found, nil
}
