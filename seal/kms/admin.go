package kms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"holdfast/internal/kind"
	"holdfast/seal"
)

// maxSaveAttempts is the maximum number of attempts to save a record when concurrent updates cause
// conflicts.
const maxSaveAttempts = 4

// KeyInfo describes a master key.
type KeyInfo struct {
	Name     string
	Enabled  bool
	Damaged  string // reason why the key is unusable; empty if it is intact
	Created  time.Time
	Rotated  time.Time // creation time of the newest version
	Versions int
}

// List reloads the records from the store and returns all master keys, sorted by name.
func (b *Builtin) List(ctx context.Context) ([]KeyInfo, error) {
	if err := b.load(ctx, b.cfg.Now()); err != nil {
		return nil, err
	}
	b.mu.RLock()
	defer b.mu.RUnlock()
	out := make([]KeyInfo, 0, len(b.keys))
	for name, m := range b.keys {
		i := KeyInfo{Name: name, Enabled: m.loadErr == nil && m.decoded.state == stateEnabled, Created: m.decoded.created, Versions: len(m.decoded.versions)}
		if m.loadErr != nil {
			i.Damaged = m.loadErr.Error()
		}
		if i.Versions > 0 {
			i.Rotated = m.decoded.versions[i.Versions-1].created
		}
		out = append(out, i)
	}
	slices.SortFunc(out, func(x, y KeyInfo) int { return cmp.Compare(x.Name, y.Name) })
	return out, nil
}

// Create generates a random 256-bit master key. It returns kind.Conflict if the name is in use, and
// kind.InvalidArgument if the name is invalid or MaxKeys has been reached.
func (b *Builtin) Create(ctx context.Context, name string) error {
	if !IsValidName(name) {
		return kind.New(kind.InvalidArgument, "kms: invalid master key name %q: use letters and digits, optionally separated by . / - or _", name)
	}
	if err := b.load(ctx, b.cfg.Now()); err != nil {
		return err
	}
	b.mu.RLock()
	exists, full := b.keys[name] != nil, len(b.keys) >= MaxKeys
	b.mu.RUnlock()
	switch {
	case exists:
		return kind.New(kind.Conflict, "kms: master key %q already exists", name)
	case full:
		return kind.New(kind.InvalidArgument, "kms: the limit of %d master keys has been reached", MaxKeys)
	}
	now := b.cfg.Now()
	r := record{name: name, state: stateEnabled, created: now}
	if err := b.addVersion(&r, now); err != nil {
		return err
	}
	return b.saveRecord(ctx, name, nil, r)
}

// Rotate adds a new version to a master key. New data keys are wrapped under that version.
func (b *Builtin) Rotate(ctx context.Context, name string) error {
	return b.updateRecord(ctx, name, func(r *record) error { return b.addVersion(r, b.cfg.Now()) })
}

// Disable prevents use of a master key until Enable is called. The SSE-S3 key cannot be disabled.
func (b *Builtin) Disable(ctx context.Context, name string) error {
	if name == KeyS3 {
		return kind.New(kind.InvalidArgument, "kms: the SSE-S3 key cannot be disabled")
	}
	return b.updateRecord(ctx, name, func(r *record) error { r.state = stateDisabled; return nil })
}

// Enable makes a disabled master key usable again.
func (b *Builtin) Enable(ctx context.Context, name string) error {
	return b.updateRecord(ctx, name, func(r *record) error { r.state = stateEnabled; return nil })
}

// updateRecord calls edit to modify the stored record of a key. It retries if the change conflicts
// with a concurrent update.
func (b *Builtin) updateRecord(ctx context.Context, name string, edit func(*record) error) error {
	for try := 1; ; try++ {
		if err := b.load(ctx, b.cfg.Now()); err != nil {
			return err
		}
		b.mu.RLock()
		m := b.keys[name]
		b.mu.RUnlock()
		if m == nil {
			return notFoundError(name)
		}
		if m.loadErr != nil {
			return &Error{Code: InvalidState, Message: fmt.Sprintf("%s is unavailable.", name), Err: m.loadErr}
		}
		r := m.decoded
		r.versions = slices.Clone(r.versions)
		if err := edit(&r); err != nil {
			return err
		}
		err := b.saveRecord(ctx, name, m.record, r)
		if !kind.Is(err, kind.Conflict) || try == maxSaveAttempts {
			return err
		}
	}
}

func (b *Builtin) saveRecord(ctx context.Context, name string, old []byte, r record) error {
	if err := b.cfg.Store.Save(ctx, name, old, r.encode()); err != nil {
		return fmt.Errorf("kms: save master key %q: %w", name, err)
	}
	// Invalidate the cache instead of reloading it, so that a read error cannot make a successful
	// save look like a failure.
	b.mu.Lock()
	b.loadedAt, b.lastAttempt = time.Time{}, time.Time{}
	b.mu.Unlock()
	return nil
}

// addVersion generates a key, wraps it and appends it to r as a new version.
func (b *Builtin) addVersion(r *record, now time.Time) error {
	number := uint32(1)
	if n := len(r.versions); n > 0 {
		number = r.versions[n-1].number + 1
	}
	if len(r.versions) >= MaxVersions || number == 0 {
		return kind.New(kind.InvalidArgument, "kms: master key %q has reached the limit of %d versions", r.name, len(r.versions))
	}
	key := make([]byte, seal.KeySize)
	defer clear(key)
	if _, err := io.ReadFull(b.cfg.Rand, key); err != nil {
		return fmt.Errorf("kms: read random bytes: %w", err)
	}
	// Prevent Close from zeroing the wrapping key while it is in use. Otherwise the new version of
	// the master key could never be decrypted.
	b.mu.RLock()
	wrapped, err := wrapParams{domain: domainMaster, name: r.name, version: number}.wrap(b.wrappingKey, key, b.cfg.Rand)
	b.mu.RUnlock()
	if err != nil {
		return err
	}
	if len(wrapped) != wrappedSize {
		return errors.New("kms: wrapped key has an unexpected length")
	}
	r.versions = append(r.versions, wrappedVersion{number: number, created: now, wrapped: [wrappedSize]byte(wrapped)})
	return nil
}
