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

// state is the hash of a key's content, or absent.
type state [32]byte

// absent is the state of a key that has no object. No content hashes to it.
var absent = state{}

func stateOf(body []byte) state {
	h := sha256.New()
	h.Write([]byte{1}) // keeps every hash distinct from absent
	h.Write(body)
	return state(h.Sum(nil))
}

// keyRecord tracks the possible states of one key.
type account struct {
	acked   state
	doubts  []state        // states from writes with an unknown outcome
	sealed  map[state]bool // which states were written with SSE-C
	retired bool           // never written again
	seen    bool           // read since the last write
}

// observe reports whether s is a valid result of a read. If s comes from a write with an unknown
// outcome, it becomes the acknowledged state.
func (a *account) right(s state) bool {
	if s == a.acked {
		return true
	}
	i := slices.Index(a.doubts, s)
	if i < 0 {
		return false
	}
	// The write was applied. From now on, only other pending writes may replace it.
	a.acked, a.doubts = s, slices.Delete(a.doubts, i, i+1)
	return true
}

// Ledger tracks the expected state of every key in a bucket.
type Ledger struct {
	bucket string
	seed   uint64
	key    encrypt.ServerSide

	mu       sync.Mutex
	accounts map[string]*account
	wrong    []string

	// Acked, Rejected and Unknown count writes by outcome. Reads counts verified reads.
	Acked, Refused, Doubtful, Reads atomic.Int64
}

func newLedger(bucket string, seed uint64) (*Ledger, error) {
	key, err := encrypt.NewSSEC(CustomerKey(seed))
	return &Ledger{bucket: bucket, seed: seed, key: key, accounts: map[string]*account{}}, err
}

// CustomerKey returns the SSE-C key for the given seed.
func CustomerKey(seed uint64) []byte {
	sum := sha256.Sum256(binary.BigEndian.AppendUint64([]byte("customer key"), seed))
	return sum[:]
}

// recordFor returns the record of a key, creating it if necessary. The caller must hold mu.
func (l *Ledger) account(key string) *account {
	a := l.accounts[key]
	if a == nil {
		a = &account{sealed: map[state]bool{}}
		l.accounts[key] = a
	}
	return a
}

// recordWrite records the outcome of a write of state s, and reports whether the key may be written
// again.
func (l *Ledger) settle(key string, s state, sealed bool, out outcome) (again bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.account(key)
	a.sealed[s], a.seen = sealed, false
	switch {
	case out.verdict == done:
		l.Acked.Add(1)
		a.acked = s
	case !out.doubtful:
		l.Refused.Add(1)
	default:
		l.Doubtful.Add(1)
		a.doubts = append(a.doubts, s)
	}
	a.retired = a.retired || out.doubtful
	return !a.retired
}

// recordViolation records a consistency violation.
func (l *Ledger) violate(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wrong = append(l.wrong, fmt.Sprintf(format, args...))
}

// Violations returns the consistency violations found so far.
func (l *Ledger) Violations() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.wrong)
}

// KeyCount returns the number of keys in the ledger.
func (l *Ledger) Keys() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.accounts)
}

// checkRead records a violation if got is not a valid state of the key.
func (l *Ledger) compare(when, key string, got state) {
	l.Reads.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.account(key)
	a.seen = true
	if want := a.acked; !a.right(got) {
		l.wrong = append(l.wrong, fmt.Sprintf("LOST or WRONG %s: %s has hash %x (zero means absent), want %x or one of %d unconfirmed writes", when, key, got[:4], want[:4], len(a.doubts)))
	}
}

// expectedState returns the acknowledged state of a key and whether it was written with SSE-C.
func (l *Ledger) expected(key string) (s state, sealed bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.account(key)
	return a.acked, a.sealed[a.acked]
}

// readState reads the state of a key from a node. It first uses the encryption that the ledger
// expects, and tries the other if the request is rejected.
func (l *Ledger) read(ctx context.Context, c *minio.Core, key string) (state, error) {
	_, sealed := l.expected(key)
	s, err := l.readAs(ctx, c, key, sealed)
	if code := minio.ToErrorResponse(err).Code; err != nil && code != "NoSuchKey" && judge(err) == refused {
		s, err = l.readAs(ctx, c, key, !sealed)
	}
	if err != nil && minio.ToErrorResponse(err).Code == "NoSuchKey" {
		return absent, nil
	}
	return s, err
}

func (l *Ledger) readAs(ctx context.Context, c *minio.Core, key string, sealed bool) (state, error) {
	opts := minio.GetObjectOptions{}
	if sealed {
		opts.ServerSideEncryption = l.key
	}
	// Core.GetObject sends exactly one request, whereas Client.GetObject would retry silently.
	body, info, _, err := c.GetObject(ctx, l.bucket, key, opts)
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
	return stateOf(b.Bytes()), nil
}

// listKeys returns the set of keys with the given prefix, as listed by a node.
func (l *Ledger) list(ctx context.Context, c *minio.Core, prefix string) (map[string]bool, error) {
	listed := map[string]bool{}
	for o := range c.Client.ListObjects(ctx, l.bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if o.Err != nil {
			return nil, o.Err
		}
		listed[o.Key] = true
	}
	return listed, nil
}

// keySummary is a snapshot of a key's expected state, used to check listings.
type outline struct {
	there, doubtful bool
	seen            bool // read since the last write
}

// summarizeKeys returns a snapshot of all keys for which match returns true.
func (l *Ledger) outlines(match func(string) bool) map[string]outline {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[string]outline{}
	for key, a := range l.accounts {
		if match(key) {
			all[key] = outline{a.acked != absent, len(a.doubts) > 0, a.seen}
		}
	}
	return all
}

// checkListing records a violation for each listed key that should not exist and each existing key
// that is not listed.
func (l *Ledger) compareListing(when string, known map[string]outline, listed map[string]bool) {
	for key := range listed {
		if o := known[key]; !o.there && !o.doubtful {
			l.violate("GHOST %s: %s is listed, but was deleted or never written", when, key)
		}
	}
	for key, o := range known {
		if o.there && !o.doubtful && !listed[key] {
			l.violate("UNLISTED %s: %s exists but is not listed", when, key)
		}
	}
}
