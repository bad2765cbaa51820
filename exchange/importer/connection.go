package importer

import (
	"context"
	"crypto/subtle"
	"slices"

	"holdfast/exchange/client"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/meta/documents"
)

// loadSource returns the named source and its decrypted secret key.
func (i *Importer) loadSource(ctx context.Context, name string) (*Source, string, error) {
	all, err := documents.Read[Source](ctx, i.cfg.Metadata, sourceCollection)
	if err != nil {
		return nil, "", err
	}
	if n := slices.IndexFunc(all, func(s Source) bool { return s.Name == name }); n >= 0 {
		key, err := i.box.Open(all[n].Sealed, name)
		return &all[n], string(key), err
	}
	return nil, "", kind.New(kind.NotFound, "Source %q does not exist. Add it with: holdfast admin import source add %s", name, plaintext.ShellWord(name, "NAME"))
}

func (i *Importer) connect(ctx context.Context, name string) (*remote, error) {
	s, key, err := i.loadSource(ctx, name)
	if err != nil {
		return nil, err
	}
	r, err := newRemote(s, key)
	if err != nil {
		return nil, err
	}
	r.ownerClient = i.local
	if i.cfg.Users == nil {
		return r, nil
	}
	r.localAccount = i.cfg.Users.FirstAccount()
	r.owner = r.localAccount.Canonical
	return r, i.selectOwner(ctx, r, s, key)
}

// selectOwner chooses the local account that will own the imported buckets. It prefers an account
// whose root credentials match the source's credentials, and falls back to the cluster's first
// account.
func (i *Importer) selectOwner(ctx context.Context, r *remote, s *Source, secretKey string) error {
	c, ok, err := i.cfg.Users.Lookup(ctx, s.AccessKey)
	if err != nil || !ok || subtle.ConstantTimeCompare([]byte(c.SecretKey), []byte(secretKey)) != 1 {
		return err
	}
	identity, known := c.Who.(*access.Identity)
	if !known || !identity.IsRoot() || identity.Account.ID == i.cfg.Users.FirstAccount().ID {
		return nil
	}
	r.owner = identity.Account.Canonical
	r.ownerClient = client.NewLocal(i.cfg.S3, sigv4.Credentials{AccessKey: s.AccessKey, SecretKey: secretKey}, i.cfg.Region)
	return nil
}
