package load

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

// state identifies the content of a key. It is a hash of the content, or a special value if the
// object does not exist.
type state [32]byte

// absent is the state of a key that has no object. No content hashes to it.
var absent = state{}

func hashContent(body []byte) state {
	h := sha256.New()
	h.Write([]byte{1}) // keeps every hash distinct from absent
	h.Write(body)
	return state(h.Sum(nil))
}

// keyRecord tracks the possible states of one key.
type keyRecord struct {
	acked     state
	pending   []state        // states from writes with an unknown outcome
	encrypted map[state]bool // which states were written with SSE-C
	retired   bool           // never written again
	verified  bool           // read since the last write
}

// observe reports whether a read may validly return s. If s was stored by a write with an unknown
// outcome, observe also makes s the key's acknowledged state.
func (r *keyRecord) observe(s state) bool {
	if s == r.acked {
		return true
	}
	i := slices.Index(r.pending, s)
	if i < 0 {
		return false
	}
	// The write was applied. From now on, only other pending writes may replace it.
	r.acked, r.pending = s, slices.Delete(r.pending, i, i+1)
	return true
}

// Ledger tracks the expected state of every key in a bucket.
type Ledger struct {
	bucket string
	seed   uint64
	key    encrypt.ServerSide

	mu         sync.Mutex
	records    map[string]*keyRecord
	violations []string

	// Acked, Rejected and Unknown count writes by outcome. Reads counts verified reads.
	Acked, Rejected, Unknown, Reads atomic.Int64
}

func newLedger(bucket string, seed uint64) (*Ledger, error) {
	key, err := encrypt.NewSSEC(CustomerKey(seed))
	return &Ledger{bucket: bucket, seed: seed, key: key, records: map[string]*keyRecord{}}, err
}

// CustomerKey returns the SSE-C key for the given seed.
func CustomerKey(seed uint64) []byte {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte("customer key"), seed))
	return sum[:]
}

// getOrCreateRecord returns the record of a key, creating it if necessary. The caller must hold mu.
func (l *Ledger) getOrCreateRecord(key string) *keyRecord {
	a := l.records[key]
	if a == nil {
		a = &keyRecord{encrypted: map[state]bool{}}
		l.records[key] = a
	}
	return a
}

// recordWrite records the outcome of an attempt to set a key to state s. It reports whether the key
// may be written again.
func (l *Ledger) recordWrite(key string, s state, encrypted bool, out outcome) (writable bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.getOrCreateRecord(key)
	a.encrypted[s], a.verified = encrypted, false
	switch {
	case out.result == succeeded:
		l.Acked.Add(1)
		a.acked = s
	case !out.mayStillApply:
		l.Rejected.Add(1)
	default:
		l.Unknown.Add(1)
		a.pending = append(a.pending, s)
	}
	a.retired = a.retired || out.mayStillApply
	return !a.retired
}

// recordViolation records a consistency violation.
func (l *Ledger) recordViolation(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.violations = append(l.violations, fmt.Sprintf(format, args...))
}

// Violations returns the consistency violations found so far.
func (l *Ledger) Violations() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.violations)
}

// KeyCount returns the number of keys in the ledger.
func (l *Ledger) KeyCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.records)
}

// checkRead records a violation if got is not a valid state of the key.
func (l *Ledger) checkRead(phase, key string, got state) {
	l.Reads.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.getOrCreateRecord(key)
	a.verified = true
	if want := a.acked; !a.observe(got) {
		l.violations = append(l.violations, fmt.Sprintf("data lost or corrupt %s: %s has hash %x (zero means absent), want %x or one of %d unconfirmed writes", phase, key, got[:4], want[:4], len(a.pending)))
	}
}

// expectedState returns the acknowledged state of a key and whether it was written with SSE-C.
func (l *Ledger) expectedState(key string) (s state, encrypted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.getOrCreateRecord(key)
	return a.acked, a.encrypted[a.acked]
}

// readState reads the state of a key from a node. It sends the SSE-C key only if the ledger expects
// the object to be encrypted. If the request is rejected, readState retries it with the SSE-C key
// added or removed.
func (l *Ledger) readState(ctx context.Context, c *minio.Core, key string) (state, error) {
	_, sealed := l.expectedState(key)
	s, err := l.getObjectState(ctx, c, key, sealed)
	if code := minio.ToErrorResponse(err).Code; err != nil && code != "NoSuchKey" && classifyError(err) == rejected {
		s, err = l.getObjectState(ctx, c, key, !sealed)
	}
	if err != nil && minio.ToErrorResponse(err).Code == "NoSuchKey" {
		return absent, nil
	}
	return s, err
}

func (l *Ledger) getObjectState(ctx context.Context, client *minio.Core, key string, encrypted bool) (state, error) {
	opts := minio.GetObjectOptions{}
	if encrypted {
		opts.ServerSideEncryption = l.key
	}
	// Core.GetObject sends exactly one request, whereas Client.GetObject would retry silently.
	body, info, _, err := client.GetObject(ctx, l.bucket, key, opts)
	if err != nil {
		return absent, err
	}
	defer body.Close()
	var b bytes.Buffer
	n, err := io.Copy(&b, body)
	if err != nil {
		return absent, err
	}
	if n != info.Size {
		return absent, fmt.Errorf("load: %s has %d bytes, but only %d were received: %w", key, info.Size, n, io.ErrUnexpectedEOF)
	}
	return hashContent(b.Bytes()), nil
}

// listKeys returns the set of keys with the given prefix, as listed by a node.
func (l *Ledger) listKeys(ctx context.Context, c *minio.Core, prefix string) (map[string]bool, error) {
	listed := map[string]bool{}
	for o := range c.Client.ListObjects(ctx, l.bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if o.Err != nil {
			return nil, o.Err
		}
		listed[o.Key] = true
	}
	return listed, nil
}

// keySummary is a snapshot of a key's expected state. Listings are checked against these snapshots.
type keySummary struct {
	exists, uncertain bool
	verified          bool // read since the last write
}

// summarizeKeys returns a snapshot of all keys for which match returns true.
func (l *Ledger) summarizeKeys(match func(string) bool) map[string]keySummary {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]keySummary{}
	for key, a := range l.records {
		if match(key) {
			all[key] = keySummary{a.acked != absent, len(a.pending) > 0, a.verified}
		}
	}
	return all
}

// checkListing records a violation for each key that is listed but should not exist, and for each
// key that should exist but is not listed.
func (l *Ledger) checkListing(phase string, known map[string]keySummary, listed map[string]bool) {
	for key := range listed {
		if o := known[key]; !o.exists && !o.uncertain {
			l.recordViolation("incorrect listing %s: %s is listed, but was deleted or never written", phase, key)
		}
	}
	for key, o := range known {
		if o.exists && !o.uncertain && !listed[key] {
			l.recordViolation("incorrect listing %s: %s exists but is not listed", phase, key)
		}
	}
}
