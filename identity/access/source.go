package access

import (
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/meta/documents"
)

const (
	// prefixSource begins the access keys of sources.
	prefixSource = "HFRS"
	// maxSources bounds the sources of a cluster, and maxSourceBuckets the buckets of each.
	maxSources, maxSourceBuckets = 100, 1000
	// refusedCollection lists the users that were refused as sources lately, in up to refusedNotes documents; a hash of the bucket's name finds its document.
	refusedCollection, refusedNotes = "replication-refused", 64
	// refusedEvery is the time between two notes of a bucket, and refusedFor how long one is shown.
	refusedEvery, refusedFor = 10 * time.Minute, time.Hour
)

// Source is another cluster that may deliver replicas to some buckets here, and do nothing else. It is no principal: Lookup, policies and
// sessions do not know it. Only s3 asks for it, by Source.
type Source struct {
	Name      string    `json:"name"`
	AccessKey string    `json:"access_key"`
	Buckets   []string  `json:"buckets"`
	LiftLocks bool      `json:"lift_locks"` // it may also end legal holds and governance retention
	Created   time.Time `json:"created"`
	Changed   time.Time `json:"changed"`

	owners map[string]string // canonical IDs of the buckets' owners
	secret string
}

// Format keeps the secret out of every message.
func (s Source) Format(f fmt.State, _ rune) {
	_, _ = io.WriteString(f, "source "+s.Name+" (REDACTED)")
}

// Takes reports whether the source may deliver to a bucket. One of the same name that belongs to somebody else is another.
func (s *Source) Takes(bucket, owner string) bool {
	own, ok := s.owners[bucket]
	return ok && own == owner
}

// RefusedSource is a user's key that another cluster wants to replicate with.
type RefusedSource struct {
	Bucket    string    `json:"bucket"`
	AccessKey string    `json:"access_key"`
	At        time.Time `json:"at"`
}

// Each replication source is a JSON document in the collection `replication-sources` of the system
// group, stored under its name in lower case:
//
//	name              as the operator spelled it
//	access_key        starts with HFRS
//	secret            base64 of the secret key, sealed like the secret key of a user and bound to
//	                  the string "source\n" followed by the access key
//	buckets           the canonical ID of each bucket's owner, by bucket name
//	lift_locks        true if the source may remove legal holds and governance retention
//	created, changed  RFC 3339
//
// The collection `replication-refused` records attempts to replicate with the key of a user. Its
// documents have the fields `bucket`, `access_key` and `at`. Their name is the FNV-1a hash (32 bits)
// of the bucket's name modulo 64, in decimal.

type sourceDoc struct {
	Name      string            `json:"name"`
	AccessKey string            `json:"access_key"`
	Secret    []byte            `json:"secret"`  // sealed, bound to the access key
	Buckets   map[string]string `json:"buckets"` // canonical IDs of the owners by name
	LiftLocks bool              `json:"lift_locks,omitempty"`
	Created   time.Time         `json:"created"`
	Changed   time.Time         `json:"changed"`
}

func (d *sourceDoc) bound() string { return "source\n" + d.AccessKey }

func (s *Store) openSource(d *sourceDoc) (*Source, error) {
	secret, err := s.secrets.open(d.Secret, d.bound())
	if err != nil {
		return nil, err
	}
	one := &Source{Name: d.Name, AccessKey: d.AccessKey, LiftLocks: d.LiftLocks, Created: d.Created, Changed: d.Changed, owners: d.Buckets, secret: string(secret)}
	one.Buckets = slices.Sorted(maps.Keys(d.Buckets))
	return one, nil
}

// sources are those that can be read, by name.
func (n *snapshot) sources() []*Source {
	all := []*Source{}
	for _, r := range n.tables[tableSources].docs {
		if one, ok := r.value.(*Source); ok {
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b *Source) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Source is a sigv4.Lookup that knows sources alone. Identity.Who is a *Source then.
func (s *Store) Source(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error) {
	if !strings.HasPrefix(accessKey, prefixSource) {
		return sigv4.Credentials{}, false, nil
	}
	// Operators test a source as soon as it is made, so one that is not known is looked for again. Only one request asks at a time.
	for _, look := range []func(context.Context) (*snapshot, error){s.current, s.fresh} {
		n, err := look(ctx)
		if err != nil {
			return sigv4.Credentials{}, false, err
		}
		for _, one := range n.sources() {
			if one.AccessKey == accessKey {
				return sigv4.Credentials{AccessKey: accessKey, SecretKey: one.secret, Who: one}, true, nil
			}
		}
	}
	return sigv4.Credentials{}, false, nil
}

// Sources are all that there are.
func (s *Store) Sources(ctx context.Context) ([]*Source, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	return n.sources(), nil
}

// AddSource names a source of some buckets, of which owners has the canonical IDs by name. One of the same name gets these buckets, too, and
// keeps its credentials: the secret key is "" then.
func (s *Store) AddSource(ctx context.Context, name string, owners map[string]string, liftLocks bool) (*Source, sigv4.Credentials, error) {
	if err := checkName("source", name, 64); err != nil {
		return nil, sigv4.Credentials{}, err
	}
	var made sigv4.Credentials
	var d sourceDoc
	at := strings.ToLower(name)
	err := s.change(ctx, func(c *edit) (err error) {
		made = sigv4.Credentials{}
		old, there := c.n.tables[tableSources].docs[at]
		switch one, ok := old.value.(*Source); {
		case ok:
			made.AccessKey = one.AccessKey
			d = sourceDoc{Name: one.Name, AccessKey: one.AccessKey, Buckets: map[string]string{}, LiftLocks: one.LiftLocks, Created: one.Created}
			maps.Copy(d.Buckets, one.owners)
			d.Secret, err = s.secrets.seal([]byte(one.secret), d.bound())
		case there:
			return refuse(CodeUnmodifiable, "The record of the source %s cannot be read. Remove the source, and add it again.", name)
		case len(c.n.tables[tableSources].docs) >= maxSources:
			return quota("ReplicationSources", maxSources)
		default:
			d = sourceDoc{Name: name, Buckets: map[string]string{}, Created: s.cfg.Now().UTC()}
			made, err = s.drawSource(&d)
		}
		if err != nil {
			return err
		}
		maps.Copy(d.Buckets, owners)
		if len(d.Buckets) > maxSourceBuckets {
			return quota("BucketsPerReplicationSource", maxSourceBuckets)
		}
		d.LiftLocks, d.Changed = d.LiftLocks || liftLocks, s.cfg.Now().UTC()
		c.put(tableSources, at, &d)
		return nil
	})
	if err != nil {
		return nil, sigv4.Credentials{}, err
	}
	one, err := s.openSource(&d)
	return one, made, err
}

// drawSource makes the credentials of a new source.
func (s *Store) drawSource(d *sourceDoc) (c sigv4.Credentials, err error) {
	if c.AccessKey, err = draw(s.cfg.Rand, prefixSource, capitals, idLetters); err != nil {
		return c, err
	}
	if c.SecretKey, err = draw(s.cfg.Rand, "", letters, secretLetters); err != nil {
		return c, err
	}
	d.AccessKey = c.AccessKey
	d.Secret, err = s.secrets.seal([]byte(c.SecretKey), d.bound())
	return c, err
}

// RemoveSource ends what a source may do.
func (s *Store) RemoveSource(ctx context.Context, name string) error {
	return s.change(ctx, func(c *edit) error {
		at := strings.ToLower(name)
		if _, there := c.n.tables[tableSources].docs[at]; !there {
			return missing("replication source", name)
		}
		c.drop(tableSources, at)
		return nil
	})
}

// NoteRefused remembers for operators that another cluster wants to replicate to a bucket with a user's key. Nothing depends on it.
func (s *Store) NoteRefused(ctx context.Context, bucket, accessKey string) {
	h := fnv.New32a()
	_, _ = h.Write([]byte(bucket))
	at, now := h.Sum32()%refusedNotes, s.cfg.Now()
	s.mu.Lock()
	fresh := now.Sub(s.refused[at]) < refusedEvery
	if !fresh {
		s.refused[at] = now
	}
	s.mu.Unlock()
	if fresh {
		return
	}
	note := RefusedSource{Bucket: bucket, AccessKey: accessKey, At: now.UTC()}
	if err := documents.Put(ctx, s.cfg.Metadata, refusedCollection, strconv.Itoa(int(at)), note); err != nil {
		s.cfg.Logger.Debug("cannot note a refused replication source", "bucket", bucket, "error", err)
	}
}

// RefusedSources are those of the last hour whose bucket has got no source since.
func (s *Store) RefusedSources(ctx context.Context) ([]RefusedSource, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	noted, err := documents.Read[RefusedSource](ctx, s.cfg.Metadata, refusedCollection)
	if err != nil {
		return nil, err
	}
	all := []RefusedSource{}
	for _, one := range noted {
		if s.cfg.Now().Sub(one.At) < refusedFor &&
			!slices.ContainsFunc(n.sources(), func(to *Source) bool { return to.Changed.After(one.At) && slices.Contains(to.Buckets, one.Bucket) }) {
			all = append(all, one)
		}
	}
	return all, nil
}
