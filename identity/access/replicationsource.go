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
	// sourceKeyPrefix is the prefix of every access key that is issued to a replication source.
	sourceKeyPrefix = "HFRS"
	// maxSources is the maximum number of sources per cluster, and maxSourceBuckets the maximum
	// number of buckets per source.
	maxSources, maxSourceBuckets = 100, 1000
	// rejectedCollection records recent replication attempts that were rejected because they used a
	// regular user's access key. The collection has at most rejectedSlots documents. Each bucket is
	// mapped to a document by a hash of its name.
	rejectedCollection, rejectedSlots = "replication-refused", 64
	// rejectedWriteInterval is the minimum time between writes to one document in
	// rejectedCollection. rejectedTTL is how long a rejected attempt is reported.
	rejectedWriteInterval, rejectedTTL = 10 * time.Minute, time.Hour
)

// Source is another cluster that is allowed to replicate to specific buckets. It has no other
// permissions. Because a Source is not a principal, Lookup does not find it, and it has no policies
// or sessions. Only the S3 API authenticates sources, by calling LookupSource.
type Source struct {
	Name      string    `json:"name"`
	AccessKey string    `json:"access_key"`
	Buckets   []string  `json:"buckets"`
	LiftLocks bool      `json:"lift_locks"` // whether the source may remove legal holds and governance retention
	Created   time.Time `json:"created"`
	Changed   time.Time `json:"changed"`

	owners map[string]string // canonical ID of each bucket's owner, by bucket name
	secret string
}

// Format implements fmt.Formatter. It redacts the secret key.
func (s Source) Format(f fmt.State, _ rune) {
	_, _ = io.WriteString(f, "source "+s.Name+" (REDACTED)")
}

// CanReplicateTo reports whether the source may replicate to a bucket. The bucket must still have
// the same owner as when access was granted. The source therefore loses access if another account
// recreates the bucket.
func (s *Source) CanReplicateTo(bucket, owner string) bool {
	own, ok := s.owners[bucket]
	return ok && own == owner
}

// RejectedSource records an attempt by another cluster to replicate with a user's access key.
type RejectedSource struct {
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
// The collection `replication-refused` records replication attempts that were rejected because they
// used a user's access key. Each document has the fields `bucket`, `access_key` and `at`. The
// document's name is the 32-bit FNV-1a hash of the bucket name, modulo 64, in decimal.

type sourceDoc struct {
	Name      string            `json:"name"`
	AccessKey string            `json:"access_key"`
	Secret    []byte            `json:"secret"`  // encrypted, with the access key as additional data
	Buckets   map[string]string `json:"buckets"` // canonical ID of each bucket's owner, by bucket name
	LiftLocks bool              `json:"lift_locks,omitempty"`
	Created   time.Time         `json:"created"`
	Changed   time.Time         `json:"changed"`
}

func (d *sourceDoc) additionalData() string { return "source\n" + d.AccessKey }

func (s *Store) decryptSource(d *sourceDoc) (*Source, error) {
	secret, err := s.secrets.Open(d.Secret, d.additionalData())
	if err != nil {
		return nil, err
	}
	one := &Source{Name: d.Name, AccessKey: d.AccessKey, LiftLocks: d.LiftLocks, Created: d.Created, Changed: d.Changed, owners: d.Buckets, secret: string(secret)}
	one.Buckets = slices.Sorted(maps.Keys(d.Buckets))
	return one, nil
}

// sources returns the replication sources, sorted by name. It omits sources whose documents cannot
// be decoded.
func (s *snapshot) sources() []*Source {
	all := []*Source{}
	for _, r := range s.tables[tableSources].docs {
		if one, ok := r.value.(*Source); ok {
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b *Source) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// LookupSource is a sigv4.Lookup that finds only replication sources. When a request is verified
// with it, the Who field of the sigv4.Identity holds a *Source.
func (s *Store) LookupSource(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error) {
	if !strings.HasPrefix(accessKey, sourceKeyPrefix) {
		return sigv4.Credentials{}, false, nil
	}
	// If the source is not cached, refresh the snapshot and try again, because operators test a
	// source right after creating it. Only one refresh runs at a time.
	for _, load := range []func(context.Context) (*snapshot, error){s.currentSnapshot, s.freshSnapshot} {
		n, err := load(ctx)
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

// Sources returns all replication sources, sorted by name.
func (s *Store) Sources(ctx context.Context) ([]*Source, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.sources(), nil
}

// AddSource allows the named source to replicate to a set of buckets. The owners map holds the
// canonical ID of each bucket's owner, by bucket name. If the source already exists, AddSource adds
// the buckets, keeps the existing credentials, and returns an empty secret key.
func (s *Store) AddSource(ctx context.Context, name string, owners map[string]string, liftLocks bool) (*Source, sigv4.Credentials, error) {
	if err := validateName("source", name, 64); err != nil {
		return nil, sigv4.Credentials{}, err
	}
	var creds sigv4.Credentials
	var d sourceDoc
	at := strings.ToLower(name)
	err := s.transact(ctx, func(c *changeSet) (err error) {
		creds = sigv4.Credentials{}
		old, exists := c.snap.tables[tableSources].docs[at]
		switch one, ok := old.value.(*Source); {
		case ok:
			creds.AccessKey = one.AccessKey
			d = sourceDoc{Name: one.Name, AccessKey: one.AccessKey, Buckets: map[string]string{}, LiftLocks: one.LiftLocks, Created: one.Created}
			maps.Copy(d.Buckets, one.owners)
			d.Secret, err = s.secrets.Seal([]byte(one.secret), d.additionalData())
		case exists:
			return newError(CodeUnmodifiable, "The record of source %s cannot be read. Remove the source and add it again.", name)
		case len(c.snap.tables[tableSources].docs) >= maxSources:
			return errQuotaExceeded("ReplicationSources", maxSources)
		default:
			d = sourceDoc{Name: name, Buckets: map[string]string{}, Created: s.cfg.Now().UTC()}
			creds, err = s.generateSourceKey(&d)
		}
		if err != nil {
			return err
		}
		maps.Copy(d.Buckets, owners)
		if len(d.Buckets) > maxSourceBuckets {
			return errQuotaExceeded("BucketsPerReplicationSource", maxSourceBuckets)
		}
		d.LiftLocks, d.Changed = d.LiftLocks || liftLocks, s.cfg.Now().UTC()
		c.put(tableSources, at, &d)
		return nil
	})
	if err != nil {
		return nil, sigv4.Credentials{}, err
	}
	one, err := s.decryptSource(&d)
	return one, creds, err
}

// generateSourceKey generates credentials for a new source and stores them in d.
func (s *Store) generateSourceKey(d *sourceDoc) (creds sigv4.Credentials, err error) {
	if creds.AccessKey, creds.SecretKey, err = newCredentials(s.cfg.Rand, sourceKeyPrefix); err != nil {
		return creds, err
	}
	d.AccessKey = creds.AccessKey
	d.Secret, err = s.secrets.Seal([]byte(creds.SecretKey), d.additionalData())
	return creds, err
}

// RemoveSource deletes a replication source, which revokes its credentials.
func (s *Store) RemoveSource(ctx context.Context, name string) error {
	return s.transact(ctx, func(c *changeSet) error {
		at := strings.ToLower(name)
		if _, exists := c.snap.tables[tableSources].docs[at]; !exists {
			return errNotFound("replication source", name)
		}
		c.delete(tableSources, at)
		return nil
	})
}

// RecordRejectedSource records that another cluster tried to replicate to a bucket with a user's
// access key, so that operators can diagnose the problem. Recording is best effort.
func (s *Store) RecordRejectedSource(ctx context.Context, bucket, accessKey string) {
	h := fnv.New32a()
	_, _ = h.Write([]byte(bucket))
	at, now := h.Sum32()%rejectedSlots, s.cfg.Now()
	s.mu.Lock()
	recent := now.Sub(s.rejectedAt[at]) < rejectedWriteInterval
	if !recent {
		s.rejectedAt[at] = now
	}
	s.mu.Unlock()
	if recent {
		return
	}
	note := RejectedSource{Bucket: bucket, AccessKey: accessKey, At: now.UTC()}
	if err := documents.Put(ctx, s.cfg.Metadata, rejectedCollection, strconv.Itoa(int(at)), note); err != nil {
		s.cfg.Logger.Debug("cannot record rejected replication source", "bucket", bucket, "error", err)
	}
}

// RejectedSources returns the replication attempts that were rejected in the last hour. It omits
// buckets for which a source has been registered since the attempt.
func (s *Store) RejectedSources(ctx context.Context) ([]RejectedSource, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	noted, err := documents.Read[RejectedSource](ctx, s.cfg.Metadata, rejectedCollection)
	if err != nil {
		return nil, err
	}
	all := []RejectedSource{}
	for _, one := range noted {
		if s.cfg.Now().Sub(one.At) < rejectedTTL &&
			!slices.ContainsFunc(n.sources(), func(to *Source) bool { return to.Changed.After(one.At) && slices.Contains(to.Buckets, one.Bucket) }) {
			all = append(all, one)
		}
	}
	return all, nil
}
