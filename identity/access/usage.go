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
	pollsPerUsageSave = 60
	// usageGranularity is the minimum interval between updates to the stored time of a key's last
	// use.
	usageGranularity = 15 * time.Minute
	// maxUsageBatch is the maximum number of documents that one call to saveUsage writes. The
	// remaining documents are written by later calls.
	maxUsageBatch = 50
)

// LastUse describes the last use of an access key, accurate to 15 minutes.
type LastUse struct {
	At   time.Time `json:"at"`   // zero if never used
	What string    `json:"what"` // service/region
}

// usageForKey returns the usage record of an access key. The record is shared by all snapshots.
func (s *Store) usageForKey(accessKey string) *keyUsage {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.usage[accessKey]
	if u == nil {
		u = &keyUsage{}
		s.usage[accessKey] = u
	}
	return u
}

func (u *keyUsage) lastUse() (LastUse, bool) {
	at, what := u.lastUsed.Load(), u.serviceRegion.Load()
	if at == 0 || what == nil {
		return LastUse{}, false
	}
	return LastUse{time.Unix(at, 0).UTC(), *what}, true
}

// saveUsage persists the time of last use for each access key that was used on this node. It logs
// errors instead of returning them.
func (s *Store) saveUsage(ctx context.Context) {
	st := s.state.Load()
	if st == nil {
		return
	}
	var changes []*metapb.DocumentChange
	s.mu.Lock()
	for name, u := range s.usage {
		if _, exists := st.tables[tableKeys].docs[name]; !exists {
			delete(s.usage, name)
			delete(s.savedUsage, name)
			continue
		}
		l, ok := u.lastUse()
		if !ok || l.At.Unix()-s.savedUsage[name] < int64(usageGranularity/time.Second) || len(changes) == maxUsageBatch {
			continue
		}
		if b, err := json.Marshal(l); err == nil {
			changes = append(changes, &metapb.DocumentChange{Collection: usageCollection, Name: name, Value: b})
			s.savedUsage[name] = l.At.Unix()
		}
	}
	s.mu.Unlock()
	if len(changes) == 0 {
		return
	}
	_, err := documents.ApplyChanges(ctx, s.cfg.Metadata, changes...)
	if err != nil {
		s.cfg.Logger.Debug("cannot save access key usage", "error", err)
	}
}

// LastUsed returns the most recent use of an access key. It considers both the stored record and
// the requests that this node has served.
func (s *Store) LastUsed(ctx context.Context, accessKey string) (LastUse, error) {
	var found LastUse
	if accessKey == "" {
		return found, nil
	}
	q := &metapb.ListDocuments{Collection: usageCollection, After: accessKey[:len(accessKey)-1], Limit: pageSize}
	if q.After == "" {
		return found, nil
	}
	a, err := s.listDocuments(ctx, q)
	if err != nil {
		return found, err
	}
	for _, d := range a.Documents {
		if d.Name == accessKey {
			var u LastUse
			if json.Unmarshal(d.Value, &u) == nil {
				found = u
			}
		}
	}
	s.mu.Lock()
	u := s.usage[accessKey]
	s.mu.Unlock()
	if u != nil {
		if local, ok := u.lastUse(); ok && local.At.After(found.At) {
			found = local
		}
	}
	return found, nil
}
