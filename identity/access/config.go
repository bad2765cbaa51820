package access

import (
	"cmp"
	"crypto/rand"
	"io"
	"log/slog"
	"time"

	"holdfast/identity/ldap"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/oidc"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/secret"
	"holdfast/meta/documents"
)

const (
	// pollInterval is how often a Store checks for changes.
	pollInterval = time.Second
	// maxSnapshotAge is the maximum age of the cached IAM data that is used to authorize a request.
	maxSnapshotAge = 2 * time.Second
	// refreshTimeout limits how long a request waits for a snapshot refresh.
	refreshTimeout = 5 * time.Second
	// applyTimeout limits the duration of a write, including retries.
	applyTimeout = 20 * time.Second
)

// Config configures a Store.
type Config struct {
	// Metadata provides access to the system group. Required.
	Metadata documents.Group
	// Secret is the cluster's root key, which is used to encrypt secret access keys. Required.
	Secret secret.Cluster
	// Sessions returns the secrets that protect session tokens. New tokens are encrypted with the
	// first secret, and all secrets are tried for decryption. The secrets are rotated together with
	// the cluster secret, because anyone who knows one of them can forge tokens. If Sessions is
	// nil, only Secret is used.
	Sessions func() []secret.Cluster
	// Root holds the root credentials of the first account. Required.
	Root secret.Root
	// Tokens verifies the tokens issued by identity providers. The default verifier trusts the
	// system's certificate authorities.
	Tokens *oidc.Verifier
	// SignIn is the identity provider that the operator configured. If its PolicyClaim is set,
	// users can sign in without a role.
	SignIn oidc.SignIn
	// Directory is the LDAP directory whose users can sign in, or nil.
	Directory *ldap.Directory
	// TypedNames makes policies see a directory user's name as it was typed at sign-in, as in MinIO.
	TypedNames bool
	// MaxDirectoryOutage is how long a directory user keeps access without a refresh. 0 means no limit.
	MaxDirectoryOutage time.Duration
	// MinIOMode determines the dialects of policies.
	MinIOMode miniopolicy.Mode
	// Level returns the cluster's active protocol level. The default is the highest level.
	Level func() release.Level
	// Rand is the source of randomness. The default is crypto/rand.Reader.
	Rand io.Reader
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
	// Logger receives errors about unreadable documents and failed background work.
	Logger *slog.Logger
}

func (c *Config) validate() (err error) {
	if err := kind.Require("access", c, "Metadata", "Secret", "Root"); err != nil {
		return err
	}
	if c.Sessions == nil {
		only := []secret.Cluster{c.Secret}
		c.Sessions = func() []secret.Cluster { return only }
	}
	if c.Level == nil {
		c.Level = func() release.Level { return release.Levels().Max }
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	if c.Tokens == nil {
		c.Tokens, err = oidc.New(oidc.Config{Now: c.Now, Logger: c.Logger})
	}
	return err
}
