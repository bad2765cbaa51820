package kms

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/seal"
)

// Store persists master key records. The records contain no plaintext keys.
type Store interface {
	// Load returns all records.
	Load(ctx context.Context) ([][]byte, error)
	// Save replaces the named record if its current value equals old, and returns kind.Conflict
	// otherwise. If old is nil, the record must not exist yet.
	Save(ctx context.Context, name string, old, record []byte) error
}

// Config configures the built-in KMS.
type Config struct {
	Secret secret.Cluster   // the root key (package keyring), which wraps the master keys
	Store  Store            // persists the master key records
	Rand   io.Reader        // source for master keys and data keys
	Now    func() time.Time // returns the current time

	// MaxAge is how long records are cached before they are reloaded. It is also the maximum delay
	// before a node sees a change made on another node. The default is 5 seconds.
	MaxAge time.Duration
	// MaxStale is how long cached records remain usable while the store is unavailable. The default
	// is 5 minutes.
	MaxStale time.Duration
}

// Defaults for Config, and internal limits.
const (
	defaultMaxAge   = 5 * time.Second
	defaultMaxStale = 5 * time.Minute

	// minReloadInterval is the minimum time between reloads caused by an unknown key name. It
	// prevents clients from overloading the store with requests for nonexistent keys.
	minReloadInterval = 250 * time.Millisecond
)

func (c *Config) validate() error {
	if err := kind.Require("kms", c, "Secret", "Store", "Rand", "Now"); err != nil {
		return err
	}
	c.MaxAge = cmp.Or(c.MaxAge, defaultMaxAge)
	c.MaxStale = cmp.Or(c.MaxStale, defaultMaxStale)
	return nil
}

// Builtin is a KMS that needs no external service.
type Builtin struct {
	cfg         Config
	wrappingKey *seal.KMSKey
	loading     chan struct{} // semaphore held while reading the store
	// mu guards the fields below. It is read-locked while a master key is in use, so that the key
	// cannot be zeroed concurrently.
	mu          sync.RWMutex
	keys        map[string]*masterKey
	loadedAt    time.Time
	lastAttempt time.Time // time of the last load attempt, successful or not
}

// masterKey is the in-memory form of a master key.
type masterKey struct {
	record      []byte // as stored
	decoded     record
	versionKeys map[uint32]*seal.KMSKey
	loadErr     error // non-nil if the key is unusable
}

// NewBuiltin returns a built-in KMS. It does not read the store until first use.
func NewBuiltin(cfg Config) (*Builtin, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	b, err := cfg.Secret.Derive(purposeMaster, seal.KeySize)
	if err != nil {
		return nil, fmt.Errorf("kms: %w", err)
	}
	w, err := seal.NewKMSKey(b)
	if err != nil {
		return nil, err
	}
	return &Builtin{cfg: cfg, wrappingKey: w, loading: make(chan struct{}, 1), keys: map[string]*masterKey{}}, nil
}

// GenerateDataKey implements KMS. The reserved keys KeyS3 and KeyDefault are created on first use.
func (b *Builtin) GenerateDataKey(ctx context.Context, keyID string, encContext seal.Context) (DataKey, error) {
	if err := b.refreshIfNeeded(ctx, keyID); err != nil {
		return DataKey{}, err
	}
	d, err := b.generateWithCachedKey(keyID, encContext)
	if CodeOf(err) != NotFound || keyID != KeyS3 && keyID != KeyDefault {
		return d, err
	}
	if err := b.Create(ctx, keyID); err != nil && !kind.Is(err, kind.Conflict) {
		return DataKey{}, err
	}
	if err := b.load(ctx, b.cfg.Now()); err != nil { // another node may have created it
		return DataKey{}, err
	}
	return b.generateWithCachedKey(keyID, encContext)
}

func (b *Builtin) generateWithCachedKey(keyID string, encContext seal.Context) (DataKey, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m, err := b.usableKeyLocked(keyID)
	if err != nil {
		return DataKey{}, err
	}
	newest := m.decoded.versions[len(m.decoded.versions)-1].number
	return newDataKey(m.versionKeys[newest], keyID, newest, encContext, b.cfg.Rand)
}

// Decrypt implements KMS.
func (b *Builtin) Decrypt(ctx context.Context, keyID string, blob []byte, encContext seal.Context) (*seal.KMSKey, error) {
	version, wrapped, err := parseBlob(blob)
	if err != nil {
		return nil, decryptError(keyID, "blob is not in the built-in KMS format")
	}
	if err := b.refreshIfNeeded(ctx, keyID); err != nil {
		return nil, err
	}
	k, err := b.decryptWithCachedKey(keyID, version, wrapped, encContext)
	if CodeOf(err) != Internal || b.hasVersion(keyID, version) {
		return k, err
	}
	// This node does not know the key version. Another node may have rotated the key, so reload it.
	if err := b.maybeReload(ctx); err != nil {
		return nil, err
	}
	return b.decryptWithCachedKey(keyID, version, wrapped, encContext)
}

func (b *Builtin) decryptWithCachedKey(keyID string, version uint32, wrapped []byte, encContext seal.Context) (*seal.KMSKey, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m, err := b.usableKeyLocked(keyID)
	if err != nil {
		return nil, err
	}
	master := m.versionKeys[version]
	if master == nil {
		return nil, decryptError(keyID, fmt.Sprintf("version %d does not exist", version))
	}
	k, err := wrapParams{domainDataKey, keyID, version, encContext.Canonical()}.unwrap(master, wrapped)
	if err != nil {
		return nil, decryptError(keyID, "blob was modified or the encryption context differs")
	}
	return k, nil
}

// usableKeyLocked returns the master key if it exists, is intact and is enabled. b.mu must be held.
func (b *Builtin) usableKeyLocked(keyID string) (*masterKey, error) {
	m := b.keys[keyID]
	switch {
	case m == nil:
		return nil, notFoundError(keyID)
	case m.loadErr != nil:
		return nil, &Error{Code: InvalidState, Message: fmt.Sprintf("%s is unavailable.", keyID), Err: m.loadErr}
	case m.decoded.state != stateEnabled:
		return nil, &Error{Code: Disabled, Message: fmt.Sprintf("%s is disabled.", keyID)}
	}
	return m, nil
}

func (b *Builtin) hasVersion(keyID string, version uint32) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m := b.keys[keyID]
	return m != nil && m.versionKeys[version] != nil
}

// refreshIfNeeded reloads the records from the store if the cache is too old or does not contain
// keyID.
func (b *Builtin) refreshIfNeeded(ctx context.Context, keyID string) error {
	now := b.cfg.Now()
	b.mu.RLock()
	age, never, sinceTry := now.Sub(b.loadedAt), b.loadedAt.IsZero(), now.Sub(b.lastAttempt)
	b.mu.RUnlock()
	if never || age > b.cfg.MaxStale || age < 0 {
		return b.load(ctx, now)
	}
	if age > b.cfg.MaxAge && sinceTry > minReloadInterval {
		select {
		case b.loading <- struct{}{}: // one caller reloads while the others use the cache
			_ = b.readStore(ctx) // on failure, the cache stays valid for MaxStale
			<-b.loading
		default:
		}
	}
	b.mu.RLock()
	known := b.keys[keyID] != nil
	b.mu.RUnlock()
	if known {
		return nil
	}
	return b.maybeReload(ctx)
}

// maybeReload reloads the records from the store, unless the last attempt was less than
// minReloadInterval ago.
func (b *Builtin) maybeReload(ctx context.Context) error {
	now := b.cfg.Now()
	b.mu.RLock()
	since := now.Sub(b.lastAttempt)
	b.mu.RUnlock()
	if since >= 0 && since <= minReloadInterval {
		return nil
	}
	return b.load(ctx, now)
}

// load reads the records from the store. It does nothing if another goroutine has loaded them since
// the given time.
func (b *Builtin) load(ctx context.Context, since time.Time) error {
	select {
	case b.loading <- struct{}{}:
		defer func() { <-b.loading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	b.mu.RLock()
	done := b.loadedAt.After(since)
	b.mu.RUnlock()
	if done {
		return nil
	}
	return b.readStore(ctx)
}

// readStore replaces the cache with the records in the store. The caller must hold b.loading.
func (b *Builtin) readStore(ctx context.Context) error {
	now := b.cfg.Now()
	records, err := b.cfg.Store.Load(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lastAttempt = now
	if err != nil {
		return &Error{Code: Unavailable, Message: "The key management service is not available.", Err: err}
	}
	b.loadedAt = now
	keys := make(map[string]*masterKey, len(records))
	for _, raw := range records {
		name := recordName(raw)
		if old := b.keys[name]; old != nil && bytes.Equal(old.record, raw) {
			keys[name] = old
			continue
		}
		keys[name] = b.openRecord(raw)
	}
	for name, old := range b.keys {
		if keys[name] != old {
			old.zero()
		}
	}
	b.keys = keys
	return nil
}

// openRecord decodes the record of a master key and unwraps each version of the key. If this fails,
// the key is unusable, but other keys are not affected.
func (b *Builtin) openRecord(raw []byte) *masterKey {
	m := &masterKey{record: bytes.Clone(raw), versionKeys: map[uint32]*seal.KMSKey{}}
	if m.decoded, m.loadErr = decodeRecord(raw); m.loadErr != nil {
		return m
	}
	for _, v := range m.decoded.versions {
		k, err := wrapParams{domain: domainMaster, name: m.decoded.name, version: v.number}.unwrap(b.wrappingKey, v.wrapped[:])
		if err != nil {
			m.loadErr = fmt.Errorf("cannot decrypt master key %q version %d (check the cluster secret): %w", m.decoded.name, v.number, err)
			return m
		}
		m.versionKeys[v.number] = k
	}
	return m
}

// recordName extracts the key name from a record, even if the rest of the record is corrupt.
func recordName(raw []byte) string {
	if len(raw) < 3 || len(raw) < 3+int(raw[2]) {
		return ""
	}
	return string(raw[3 : 3+int(raw[2])])
}

func (m *masterKey) zero() {
	for _, k := range m.versionKeys {
		k.Zero()
	}
}

// Close zeroes all keys. Concurrent and later calls may fail.
func (b *Builtin) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, m := range b.keys {
		m.zero()
	}
	b.wrappingKey.Zero()
	b.keys, b.loadedAt = map[string]*masterKey{}, time.Time{}
}
