// Package customerkey implements the per-bucket registry of SSE-C keys, and defines the JSON
// documents that report key usage.
//
// A registry maps names to salted fingerprints (see seal.CustomerKey.Fingerprint). A version stores
// only the name of its key. A name therefore refers to the same key for the life of the bucket: a
// key can be retired, but not renamed or removed.
package customerkey

import (
	"crypto/subtle"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"holdfast/internal/kind"
)

const (
	// MaxKeys is the maximum number of keys per bucket, including retired keys. The limit keeps the
	// registry small, because every SSE-C write reads it.
	MaxKeys = 250
	// MaxName is the maximum length of a key name in bytes. The limit is below the length of a
	// base64- or hex-encoded key, so a key that is mistakenly passed as a name is never stored.
	MaxName = 40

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

// CheckName returns an error if name is not a valid key name.
func CheckName(name string) error {
	isInvalid := func(c rune) bool { return !isAlphanumeric(c) && !strings.ContainsRune("._-", c) }
	if name == "" || len(name) > MaxName || !isAlphanumeric(rune(name[0])) || strings.ContainsFunc(name, isInvalid) {
		// Omit the name from the error, because the user may have pasted a key by mistake.
		return kind.New(kind.InvalidArgument, "A key name must be 1 to %d ASCII letters, digits, '.', '_' or '-', and start with a letter or digit.", MaxName)
	}
	return nil
}

func isAlphanumeric(c rune) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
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
		return kind.New(kind.InvalidRequest, "A bucket can have at most %d registered keys.", MaxKeys)
	}
	r.Keys = append(r.Keys, Key{Name: name, Registered: now.UTC().Truncate(time.Second)})
	r.Fingerprints = append(r.Fingerprints, fingerprint)
	return nil
}

// Retire permanently prevents writes with the named key.
func (l *List) Retire(name string, now time.Time) error {
	if err := CheckName(name); err != nil {
		return err
	}
	k := l.Find(name)
	if k == nil {
		return kind.New(kind.InvalidRequest, "This bucket has no key named %q. To see its keys, run: holdfast key list", name)
	}
	if !k.IsRetired() {
		k.Retired = now.UTC().Truncate(time.Second)
	}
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
