package server

import (
	"context"
	"crypto/rand"
	"slices"
	"time"

	"holdfast/api/admin"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
	"holdfast/seal/kms"
	"holdfast/seal/kms/vault"
)

// openKMS creates the built-in KMS and its admin interface. The master keys are wrapped with the
// cluster's root key and stored in the metadata. If --vault-address is set, new SSE-KMS objects use
// master keys in Vault instead.
func (s *server) openKMS(metadata object.Metadata) (*kms.Envelopes, admin.MasterKeys, error) {
	guarded := seal.Guard(rand.Reader)
	builtin, err := kms.NewBuiltin(kms.Config{Secret: s.cfg.root, Store: object.KeyStore{Metadata: metadata}, Rand: guarded, Now: time.Now})
	if err != nil {
		return nil, nil, err
	}
	s.onShutdown(stageKeys, builtin.Close)
	named := kms.Mux{New: builtin, Open: map[byte]kms.KMS{kms.FormatBuiltin: builtin}}
	if v := s.cfg.Vault; v != nil {
		client, err := vault.New(v.Config)
		if err != nil {
			return nil, nil, err
		}
		named.New, named.Open[kms.FormatVault] = client, client
		s.onShutdown(stageKeys, func() { client.Close(); builtin.Close() })
	}
	buckets, err := kms.NewBucketKeyCache(kms.BucketConfig{Now: time.Now})
	if err != nil {
		return nil, nil, err
	}
	return &kms.Envelopes{S3: builtin, KMS: named, Buckets: buckets, Rand: guarded}, masterKeys{builtin, buckets, s.cfg.minioKeyName}, nil
}

// masterKeys wraps the built-in KMS. When a master key is rotated or disabled, it immediately
// evicts the corresponding bucket keys from this node's cache.
type masterKeys struct {
	*kms.Builtin
	buckets  *kms.BucketKeyCache
	minioKey string // see kms.Names.MinIOKey
}

// Create implements admin.MasterKeys.
func (m masterKeys) Create(ctx context.Context, name string) error {
	if name != "" && name == m.minioKey {
		return kind.New(kind.Conflict, "%q is the name of MINIO_KMS_SECRET_KEY, and already selects the default key", name)
	}
	return m.Builtin.Create(ctx, name)
}

// Rotate implements admin.MasterKeys.
func (m masterKeys) Rotate(ctx context.Context, name string) error {
	err := m.Builtin.Rotate(ctx, name)
	m.buckets.Invalidate(name)
	return err
}

// Disable implements admin.MasterKeys.
func (m masterKeys) Disable(ctx context.Context, name string) error {
	err := m.Builtin.Disable(ctx, name)
	m.buckets.Invalidate(name)
	return err
}

// loadMinIOKeyName makes the name of MinIO's master key select the default key. A master key that
// the operator has created with that name takes precedence, so that its permissions still apply.
func (s *server) loadMinIOKeyName(ctx context.Context) error {
	if s.cfg.MinIO.MasterKey == nil || s.cfg.Vault != nil {
		return nil
	}
	builtin, err := kms.NewBuiltin(kms.Config{Secret: s.cfg.root, Store: object.KeyStore{Metadata: s.core.meta}, Rand: rand.Reader, Now: time.Now})
	if err != nil {
		return err
	}
	defer builtin.Close()
	keys, err := builtin.List(ctx)
	if err != nil {
		return kind.Wrap(kind.Unavailable, err, "list the master keys")
	}
	if name := s.cfg.MinIO.MasterKey.Name(); !slices.ContainsFunc(keys, func(k kms.KeyInfo) bool { return k.Name == name }) {
		s.cfg.minioKeyName = name
	}
	return nil
}

// kmsNames returns the settings for converting between master key names and ARNs. account is the ID
// of the first account, which owns all master keys.
func (c *config) kmsNames(account string) kms.Names {
	n := kms.Names{Region: c.Region, Account: account, MinIOKey: c.minioKeyName}
	if c.Vault != nil {
		n.Default = c.Vault.Key
	}
	return n
}
