package access

import (
	"context"
	"slices"
	"strings"
	"time"

	"holdfast/identity/oidc"
)

// Quotas for identity providers, matching AWS.
const (
	maxProviders   = 100
	maxClientIDs   = 100
	maxClientID    = 255
	maxThumbprints = 5
	thumbprintLen  = 40
)

// Provider is an identity provider whose users can assume roles in an account. Providers returned
// by a Store are shared and must not be modified.
type Provider struct {
	oidc.Provider
	Account string    `json:"account"`
	Created time.Time `json:"created"`
	Tags    []Tag     `json:"tags,omitempty"`
}

const providerKind = "oidc-provider/"

// Name returns the issuer without its scheme, as used in ARNs and condition keys.
func (p *Provider) Name() string {
	_, name, _ := strings.Cut(p.Issuer, "://")
	return name
}

// ARN returns the provider's ARN.
func (p *Provider) ARN() string { return ARN(p.Account, "oidc-provider", "/", p.Name()) }

// validate checks the provider's settings. It also removes colons from thumbprints, to match the
// AWS format.
func (p *Provider) validate() error {
	for i, t := range p.Thumbprints {
		p.Thumbprints[i] = strings.ReplaceAll(strings.TrimSpace(t), ":", "")
		if !isValidName(p.Thumbprints[i], "", thumbprintLen) || len(p.Thumbprints[i]) != thumbprintLen {
			return newError(CodeValidation, "Value at 'thumbprintList' failed to satisfy constraint: Member must have length 40, the SHA-1 hash of a certificate in hex")
		}
	}
	for _, c := range p.ClientIDs {
		if c == "" || len(c) > maxClientID || strings.ContainsFunc(c, func(r rune) bool { return r < ' ' || r == 0x7f }) {
			return newError(CodeValidation, "Value at 'clientID' failed to satisfy constraint: Member must have length between 1 and %d", maxClientID)
		}
	}
	switch {
	case len(p.Thumbprints) > maxThumbprints:
		return newError(CodeInvalidInput, "Thumbprint list must contain fewer than %d entries.", maxThumbprints+1)
	case len(p.ClientIDs) > maxClientIDs:
		return errQuotaExceeded("ClientIdsPerOpenIdConnectProvider", maxClientIDs)
	}
	return validateTags(p.Tags)
}

func (s *snapshot) provider(account, arn string) (*Provider, error) {
	_, name, ok := strings.Cut(arn, ":"+providerKind)
	if !ok || !strings.HasPrefix(arn, "arn:aws:iam::") {
		return nil, newError(CodeValidation, "Invalid ARN: use the ARN of an OpenID Connect provider, such as arn:aws:iam::%s:%sid.example.com", account, providerKind)
	}
	if p, ok := s.tables[tableProviders].docs[documentName(account, name)].value.(*Provider); ok && p.ARN() == arn {
		return p, nil
	}
	return nil, newError(CodeNoSuchEntity, "OpenIDConnect Provider not found for arn %s", arn)
}

// CreateProvider registers an identity provider. The account, issuer, client IDs, thumbprints and
// tags are taken from p.
func (s *Store) CreateProvider(ctx context.Context, p Provider) (*Provider, error) {
	if err := p.validate(); err != nil {
		return nil, err
	}
	p.Created = s.cfg.Now().UTC()
	return &p, s.transact(ctx, func(c *changeSet) error {
		if _, ok := c.snap.enabledAccount(p.Account); !ok {
			return errNotFound("account", p.Account)
		}
		// Treat two issuers as duplicates if they differ only in case or in a trailing slash.
		// Condition keys ignore these differences, so policies could not distinguish the two.
		same := func(have *Provider) bool {
			return strings.EqualFold(strings.TrimSuffix(have.Name(), "/"), strings.TrimSuffix(p.Name(), "/"))
		}
		if len(listInAccount(c.snap, tableProviders, p.Account, same)) > 0 {
			return newError(CodeAlreadyExists, "Provider with url %s already exists.", p.Issuer)
		}
		if len(listInAccount(c.snap, tableProviders, p.Account, matchAll[*Provider])) >= maxProviders {
			return errQuotaExceeded("OpenIdConnectProvidersPerAccount", maxProviders)
		}
		c.put(tableProviders, documentName(p.Account, p.Name()), &p)
		return nil
	})
}

// Provider returns the identity provider with the given ARN.
func (s *Store) Provider(ctx context.Context, account, arn string) (*Provider, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return n.provider(account, arn)
}

// Providers returns the account's identity providers, sorted by name.
func (s *Store) Providers(ctx context.Context, account string) ([]*Provider, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	return listInAccount(n, tableProviders, account, matchAll[*Provider]), nil
}

// UpdateProvider calls the update function on a copy of a provider and stores the result.
func (s *Store) UpdateProvider(ctx context.Context, account, arn string, update func(p *Provider)) error {
	return s.transact(ctx, func(c *changeSet) error {
		old, err := c.snap.provider(account, arn)
		if err != nil {
			return err
		}
		p := *old
		p.ClientIDs, p.Thumbprints, p.Tags = slices.Clone(old.ClientIDs), slices.Clone(old.Thumbprints), slices.Clone(old.Tags)
		update(&p)
		if err := p.validate(); err != nil {
			return err
		}
		c.put(tableProviders, documentName(account, p.Name()), &p)
		return nil
	})
}

// DeleteProvider deletes an identity provider, so that its users can no longer sign in. Roles that
// reference the provider are not changed.
func (s *Store) DeleteProvider(ctx context.Context, account, arn string) error {
	return s.transact(ctx, func(c *changeSet) error {
		p, err := c.snap.provider(account, arn)
		if err == nil {
			c.delete(tableProviders, documentName(account, p.Name()))
		}
		return err
	})
}
