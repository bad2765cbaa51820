// Package customerkey implements the per-bucket registry of SSE-C keys, and defines the JSON
// documents that report key usage.
//
// A registry maps names to salted fingerprints (see seal.CustomerKey.Fingerprint). A version stores
// only the name of its key. A key therefore cannot be renamed, and can be removed only while no
// version records its name.
package customerkey

import (
	"crypto/subtle"
	"encoding/json"
	"slices"
	"time"

	"holdfast/internal/kind"
)

const (
	// MaxKeys is the maximum number of keys per bucket, including retired keys. The limit keeps the
	// registry small, because every SSE-C write reads it.
	MaxKeys = 250

	formatVersion = 1
	saltSize      = 32
)

// Key describes a registered key.
type Key struct {
	Name       string    `json:"name"`
	Registered time.Time `json:"registered"`
	Retired    time.Time `json:"retired,omitzero"` // zero while the key can be used for writes
}

// IsRetired reports whether the key can be used only for reading.
func (k *Key) IsRetired() bool { return !k.Retired.IsZero() }

// List is the part of a registry that clients can read. The zero value accepts every key.
type List struct {
	Enforced bool  `json:"enforced"` // writes must use a registered key
	Keys     []Key `json:"keys"`     // in order of registration
}

// Registry is the stored form of a bucket's keys. The zero value is an empty registry.
type Registry struct {
	Version int `json:"version"`
	List
	Salt         []byte   `json:"salt"`         // random, generated with the first key
	Fingerprints [][]byte `json:"fingerprints"` // one per element of Keys
}

// Decode parses the output of Encode. An empty document yields an empty registry.
func Decode(doc []byte) (*Registry, error) {
	r := &Registry{}
	if len(doc) == 0 {
		return r, nil
	}
	if err := json.Unmarshal(doc, r); err != nil {
		return nil, kind.Wrap(kind.Corrupt, err, "customerkey: invalid registry")
	}
	if r.Version != formatVersion || len(r.Salt) != saltSize || len(r.Fingerprints) != len(r.Keys) {
		return nil, kind.New(kind.Corrupt, "customerkey: invalid registry (version %d, salt length %d, keys %d, fingerprints %d)",
			r.Version, len(r.Salt), len(r.Keys), len(r.Fingerprints))
	}
	return r, nil
}

// Encode returns the stored form of r.
func (r *Registry) Encode() ([]byte, error) {
	r.Version = formatVersion
	return json.Marshal(r)
}

// Find returns the key with the given name, or nil.
func (l *List) Find(name string) *Key {
	if i := slices.IndexFunc(l.Keys, func(k Key) bool { return k.Name == name }); i >= 0 {
		return &l.Keys[i]
	}
	return nil
}

// CheckWrite returns kind.AccessDenied unless the named key may be used for writing. The name is
// empty for a key that is not registered.
func (l *List) CheckWrite(name string) error {
	switch k := l.Find(name); {
	case k != nil && k.IsRetired():
		return kind.New(kind.AccessDenied, "The SSE-C key %q is retired and can only be used to read existing objects in this bucket.", name)
	case k == nil && l.Enforced:
		return kind.New(kind.AccessDenied, "This bucket accepts only registered SSE-C keys, and this key is not registered. Check the key, or register it with: holdfast key register")
	}
	return nil
}

// NameOf returns the name of the key with the given fingerprint, or "" if there is none.
func (r *Registry) NameOf(fingerprint []byte) string {
	for i, known := range r.Fingerprints {
		if subtle.ConstantTimeCompare(known, fingerprint) == 1 {
			return r.Keys[i].Name
		}
	}
	return ""
}

// Register adds a key to the registry. Registering the same key under the same name again is a
// no-op. Registering a retired key is an error.
func (r *Registry) Register(name string, fingerprint []byte, now time.Time) error {
	if err := CheckName(name); err != nil {
		return err
	}
	switch known := r.NameOf(fingerprint); {
	case known != "" && r.Find(known).IsRetired():
		return kind.New(kind.InvalidRequest, "This key cannot be registered again because it is retired (key name %q).", known)
	case known == name:
		return nil
	case known != "":
		return kind.New(kind.InvalidRequest, "This key is already registered as %q.", known)
	case r.Find(name) != nil:
		return kind.New(kind.InvalidRequest, "A different key is already registered as %q. Choose another name.", name)
	case len(r.Keys) >= MaxKeys:
		return kind.New(kind.InvalidRequest, "A bucket can have at most %d registered keys. The root user can remove unused keys with: holdfast key remove", MaxKeys)
	}
	r.Keys = append(r.Keys, Key{Name: name, Registered: now.UTC().Truncate(time.Second)})
	r.Fingerprints = append(r.Fingerprints, fingerprint)
	return nil
}

// lookup is like Find, but returns an error if there is no such key. The error omits the name, which
// may be a key that was pasted by mistake.
func (l *List) lookup(name string) (*Key, error) {
	if k := l.Find(name); k != nil {
		return k, nil
	}
	if err := CheckName(name); err != nil {
		return nil, err
	}
	return nil, kind.New(kind.InvalidRequest, "This bucket has no key with that name. To see its keys, run: holdfast key list")
}

// Retire prevents writes with the named key.
func (l *List) Retire(name string, now time.Time) error {
	k, err := l.lookup(name)
	if err == nil && !k.IsRetired() {
		k.Retired = now.UTC().Truncate(time.Second)
	}
	return err
}

// Reactivate allows writes with the named key again.
func (l *List) Reactivate(name string) error {
	k, err := l.lookup(name)
	if err == nil {
		k.Retired = time.Time{}
	}
	return err
}

// Remove deletes the named key, which the caller must verify to be unused. The key must be retired,
// so that no write can use it during that verification. A bucket that does not enforce registered
// keys accepts a removed key again, so Remove then requires force.
func (r *Registry) Remove(name string, force bool) error {
	k, err := r.lookup(name)
	switch {
	case err != nil:
		return err
	case !k.IsRetired():
		return kind.New(kind.InvalidRequest, "The key %q must be retired before it can be removed. Run: holdfast key retire", name)
	case !r.Enforced && !force:
		return kind.New(kind.InvalidRequest, "This bucket accepts unregistered keys, so removing %q would allow writes with that key again. Run \"holdfast key enforce\" first, or pass --force.", name)
	}
	i := slices.Index(r.Keys, *k)
	r.Keys, r.Fingerprints = slices.Delete(r.Keys, i, i+1), slices.Delete(r.Fingerprints, i, i+1)
	return nil
}

// SetEnforced sets whether writes must use a registered key. Enabling enforcement requires at least
// one active key, because otherwise all SSE-C writes would be rejected.
func (l *List) SetEnforced(enforced bool) error {
	if enforced && !slices.ContainsFunc(l.Keys, func(k Key) bool { return !k.IsRetired() }) {
		return kind.New(kind.InvalidRequest, "This bucket has no active key. First register one with: holdfast key register")
	}
	l.Enforced = enforced
	return nil
}
