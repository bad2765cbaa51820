package kms

import (
	"bytes"
	"context"
	"errors"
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
	// Save writes the record for name if the stored record equals old, where nil means that no
	// record exists. Otherwise it returns kind.Conflict.
	Save(ctx context.Context, name string, old, record []byte) error
}

// Config configures the built-in KMS.
type Config struct {
	Secret secret.Cluster   // wraps the master keys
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

	// minReloadInterval limits how often an unknown key triggers a reload, so that clients cannot
	// overload the store by inventing key names.
	missAge = 250 * time.Millisecond
)

func (c *Config) validate() error {
	if c.Secret.IsZero() || c.Store == nil || c.Rand == nil || c.Now == nil {
		return errors.New("kms: the built-in KMS requires a cluster secret, a store, a random source and a clock")
	}
	if c.MaxAge <= 0 {
		c.MaxAge = defaultMaxAge
	}
	if c.MaxStale <= 0 {
		c.MaxStale = defaultMaxStale
	}
	return nil
}

// Builtin is a KMS that needs no external service.
type Builtin struct {
	cfg     Config
	wrapper *seal.KMSKey
	loading chan struct{} // semaphore held while reading the store
	// guards the fields below; read-locked while a master key is in use, so that it cannot be
	// zeroed
	mu       sync.RWMutex
	keys     map[string]*master
	loadedAt time.Time
	tried    time.Time // time of the last load attempt, successful or not
}

// masterKey is the in-memory form of a master key.
type master struct {
	record  []byte // as stored
	dec     record
	opened  map[uint32]*seal.KMSKey
	damaged error // non-nil if the key is unusable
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
	return &Builtin{cfg: cfg, wrapper: w, loading: make(chan struct{}, 1), keys: map[string]*master{}}, nil
}

// GenerateDataKey implements KMS. The reserved keys KeyS3 and KeyDefault are created on first use.
func (b *Builtin) GenerateDataKey(ctx context.Context, keyID string, c seal.Context) (DataKey, error) {
	if err := b.fresh(ctx, keyID); err != nil {
		return DataKey{}, err
	}
	d, err := b.generate(keyID, c)
	if CodeOf(err) != NotFound || keyID != KeyS3 && keyID != KeyDefault {
		return d, err
	}
	if err := b.Create(ctx, keyID); err != nil && !kind.Is(err, kind.Conflict) {
		return DataKey{}, err
	}
	if err := b.load(ctx, b.cfg.Now()); err != nil { // another node may have created it
		return DataKey{}, err
	}
	return b.generate(keyID, c)
}

func (b *Builtin) generate(keyID string, c seal.Context) (DataKey, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m, err := b.usable(keyID)
	if err != nil {
		return DataKey{}, err
	}
	newest := m.dec.versions[len(m.dec.versions)-1].number
	return newBlob(m.opened[newest], keyID, newest, c, b.cfg.Rand)
}

// Decrypt implements KMS.
func (b *Builtin) Decrypt(ctx context.Context, keyID string, blob []byte, c seal.Context) (*seal.KMSKey, error) {
	version, wrapped, err := splitBlob(blob)
	if err != nil {
		return nil, undecryptable(keyID, "blob is not in the built-in KMS format")
	}
	if err := b.fresh(ctx, keyID); err != nil {
		return nil, err
	}
	k, err := b.open(keyID, version, wrapped, c)
	if CodeOf(err) != Internal || b.knows(keyID, version) {
		return k, err
	}
	// The version is unknown, so another node may have rotated the key.
	if err := b.again(ctx); err != nil {
		return nil, err
	}
	return b.open(keyID, version, wrapped, c)
}

func (b *Builtin) open(keyID string, version uint32, wrapped []byte, c seal.Context) (*seal.KMSKey, error) {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m, err := b.usable(keyID)
	if err != nil {
		return nil, err
	}
	master := m.opened[version]
	if master == nil {
		return nil, undecryptable(keyID, fmt.Sprintf("version %d does not exist", version))
	}
	k, err := wrapping{domainDataKey, keyID, version, c.Canonical()}.unwrap(master, wrapped)
	if err != nil {
		return nil, undecryptable(keyID, "blob was modified or the encryption context differs")
	}
	return k, nil
}

// usableKeyLocked returns the master key if it exists, is intact and is enabled. b.mu must be held.
func (b *Builtin) usable(keyID string) (*master, error) {
	m := b.keys[keyID]
	switch {
	case m == nil:
		return nil, notFound(keyID)
	case m.damaged != nil:
		return nil, &Error{Code: InvalidState, Message: fmt.Sprintf("%s is unavailable.", keyID), Err: m.damaged}
	case m.dec.state != stateEnabled:
		return nil, &Error{Code: Disabled, Message: fmt.Sprintf("%s is disabled.", keyID)}
	}
	return m, nil
}

func (b *Builtin) knows(keyID string, version uint32) bool {
	b.mu.RLock()
	defer b.mu.RUnlock()
	m := b.keys[keyID]
	return m != nil && m.opened[version] != nil
}

// refreshIfNeeded reloads the store if the cache is too old or does not contain keyID.
func (b *Builtin) fresh(ctx context.Context, keyID string) error {
	now := b.cfg.Now()
	b.mu.RLock()
	age, never, sinceTry := now.Sub(b.loadedAt), b.loadedAt.IsZero(), now.Sub(b.tried)
	b.mu.RUnlock()
	if never || age > b.cfg.MaxStale || age < 0 {
		return b.load(ctx, now)
	}
	if age > b.cfg.MaxAge && sinceTry > missAge {
		select {
		case b.loading <- struct{}{}: // one caller reloads while the others use the cache
			_ = b.read(ctx) // on failure, the cache stays valid for MaxStale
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
	return b.again(ctx)
}

// reloadRateLimited reloads the store unless the last attempt was within minReloadInterval.
func (b *Builtin) again(ctx context.Context) error {
	now := b.cfg.Now()
	b.mu.RLock()
	since := now.Sub(b.tried)
	b.mu.RUnlock()
	if since >= 0 && since <= missAge {
		return nil
	}
	return b.load(ctx, now)
}

// load reads the store, unless another goroutine has loaded it after since.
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
	return b.read(ctx)
}

// readStore replaces the cache with the records in the store. The caller must hold b.loading.
func (b *Builtin) read(ctx context.Context) error {
	now := b.cfg.Now()
	records, err := b.cfg.Store.Load(ctx)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tried = now
	if err != nil {
		return &Error{Code: Unavailable, Message: "The key management service is not available.", Err: err}
	}
	b.loadedAt = now
	keys := make(map[string]*master, len(records))
	for _, raw := range records {
		name := nameOf(raw)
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

// openRecord decodes a record and unwraps its versions. A failure makes only this key unusable.
func (b *Builtin) openRecord(raw []byte) *master {
	m := &master{record: bytes.Clone(raw), opened: map[uint32]*seal.KMSKey{}}
	if m.dec, m.damaged = decodeRecord(raw); m.damaged != nil {
		return m
	}
	for _, v := range m.dec.versions {
		k, err := wrapping{domain: domainMaster, name: m.dec.name, version: v.number}.unwrap(b.wrapper, v.wrapped[:])
		if err != nil {
			m.damaged = fmt.Errorf("master key %q version %d: %w (wrong cluster secret?)", m.dec.name, v.number, err)
			return m
		}
		m.opened[v.number] = k
	}
	return m
}

// recordName extracts the key name from a record, even if the rest of the record is corrupt.
func nameOf(raw []byte) string {
	if len(raw) < 3 || len(raw) < 3+int(raw[2]) {
		return ""
	}
	return string(raw[3 : 3+int(raw[2])])
}

func (m *master) zero() {
	for _, k := range m.opened {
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
	b.wrapper.Zero()
	b.keys, b.loadedAt = map[string]*master{}, time.Time{}
}
