package access

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
)

// accessKeys returns a user's access keys in sorted order. An empty userID selects the account's
// root user.
func (s *snapshot) accessKeys(account, userID string) []*Key {
	return collectRecords(s, tableKeys, s.tables[tableKeys].names, func(k *Key) bool { return k.Account == account && k.User == userID })
}

// userID returns the unique ID of the named user. An empty name denotes the root user, whose ID is
// empty.
func (s *snapshot) userID(account, user string) (string, error) {
	if user == "" {
		return "", nil
	}
	e, err := s.entity(account, User, user)
	if err != nil {
		return "", err
	}
	return e.ID, nil
}

// Keys returns the access keys of the named user. An empty name selects the account's root user.
func (s *Store) Keys(ctx context.Context, account, user string) ([]*Key, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	id, err := n.userID(account, user)
	if err != nil {
		return nil, err
	}
	keys := n.accessKeys(account, id)
	for i, k := range keys {
		keys[i] = n.withEffectiveStatus(k)
	}
	return keys, nil
}

// Key returns the access key with the given ID.
func (s *Store) Key(ctx context.Context, accessKey string) (*Key, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	if k, ok := n.tables[tableKeys].docs[accessKey].value.(*Key); ok {
		return n.withEffectiveStatus(k), nil
	}
	return nil, errKeyNotFound(accessKey)
}

func errKeyNotFound(accessKey string) error {
	return &Error{Code: CodeNoSuchEntity, Message: fmt.Sprintf("The Access Key with id %s cannot be found.", accessKey), Missing: "access key"}
}

// KeyLabels holds the optional fields that describe an access key and its policy. Releases
// before 0.4.0 ignore them, and discard them when they update the key.
type KeyLabels struct {
	Name        string `json:"name,omitempty"`
	Description string `json:"description,omitempty"`
	// PolicySource is the MinIO policy that the key's policy was translated from, or "". Releases
	// before 0.5.0 discard it.
	PolicySource string `json:"policy_source,omitempty"`
	// PolicyDialect is the dialect of the key's policy. Releases before 0.6.0 ignore and discard it.
	PolicyDialect policy.Dialect `json:"policy_dialect,omitempty"`
}

// TruncatedLabels returns labels that are within the limits, so that they cannot fail an import.
func TruncatedLabels(name, description string) KeyLabels {
	return KeyLabels{Name: kind.TruncateMessage(name, maxKeyName), Description: kind.TruncateMessage(description, maxDescription)}
}

// storedPolicy returns the key's policy, given its document. A policy without a dialect is from
// MinIO's admin API.
func (l *KeyLabels) storedPolicy(doc string) miniopolicy.Stored {
	return miniopolicy.Stored{Document: doc, Source: l.PolicySource, Dialect: l.PolicyDialect, Origin: miniopolicy.FromMinIOAPI}
}

// KeySpec describes an access key to create. If both AccessKey and SecretKey are empty, they are
// generated.
type KeySpec struct {
	AccessKey, SecretKey string
	Policy               string // optional; restricts the key to a subset of its user's permissions
	Disabled             bool
	StandardQuota        bool // applies maxKeys instead of maxKeysWithImported
	// AllowPaused lets CreateKey add the key to a disabled user. It is inactive until the user is enabled.
	AllowPaused bool
	KeyLabels
	DirectoryKey
}

// Format implements fmt.Formatter. It redacts the secret key.
func (s KeySpec) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("REDACTED")) }

func (s *Store) validateKeySpec(spec KeySpec) error {
	k, secret := spec.AccessKey, spec.SecretKey
	switch {
	case len(k) < minAccessKey || !isValidName(k, keyPunctuation, maxAccessKey):
		return newError(CodeInvalidInput, "An access key must consist of %d to %d letters, digits or the characters %s", minAccessKey, maxAccessKey, keyPunctuation)
	case strings.HasPrefix(k, prefixSession):
		return newError(CodeInvalidInput, "Access keys that start with %s are reserved for sessions.", prefixSession)
	case len(secret) < minSecret || len(secret) > maxSecret || strings.ContainsFunc(secret, func(r rune) bool { return r <= ' ' || r > '~' }):
		return newError(CodeInvalidInput, "A secret key must consist of %d to %d printable ASCII characters without spaces.", minSecret, maxSecret)
	case k == s.cfg.Root.User:
		return newError(CodeAlreadyExists, "The access key is already in use.")
	}
	return nil
}

// ValidateKey returns the error that CreateKey would return for invalid credentials or an invalid
// policy in spec.
func (s *Store) ValidateKey(spec KeySpec) error {
	return cmp.Or(s.validateKeySpec(spec), s.validateKeyRestrictions(&keyDoc{Policy: spec.Policy}, false))
}

// newKey validates the credentials in spec, or generates them if spec has none. It returns the
// credentials and a key document that holds the encrypted secret.
func (s *Store) newKey(spec *KeySpec, expires time.Time) (KeySpec, keyDoc, error) {
	var g KeySpec
	var err error
	if spec != nil {
		g = *spec
	}
	if g.AccessKey == "" && g.SecretKey == "" {
		g.AccessKey, g.SecretKey, err = newCredentials(s.cfg.Rand, prefixUserKey)
	} else {
		err = s.validateKeySpec(g)
	}
	if err != nil {
		return g, keyDoc{}, err
	}
	d := keyDoc{Created: s.cfg.Now().UTC(), Expires: expires, Policy: g.Policy, Disabled: g.Disabled, KeyLabels: g.KeyLabels, DirectoryKey: g.DirectoryKey}
	if err := s.validateKeyRestrictions(&d, true); err != nil {
		return g, d, err
	}
	d.Secret, err = s.secrets.Seal([]byte(g.SecretKey), d.additionalData(g.AccessKey))
	return g, d, err
}

// validateKeyRestrictions validates a key's policy and labels. If checkExpiry is set, it also
// rejects an expiry in the past.
func (s *Store) validateKeyRestrictions(doc *keyDoc, checkExpiry bool) error {
	if checkExpiry && !doc.Expires.IsZero() && !doc.Expires.After(s.cfg.Now()) {
		return newError(CodeInvalidInput, "The expiration time of the key must be in the future.")
	}
	if len(doc.Name) > maxKeyName || len(doc.Description) > maxDescription {
		return newError(CodeInvalidInput, "The name of a key can have at most %d bytes, and its description at most %d.", maxKeyName, maxDescription)
	}
	if len(doc.PolicySource) > miniopolicy.MaxSize {
		return errQuotaExceeded("PolicySize", miniopolicy.MaxSize)
	}
	if doc.Policy == "" {
		return nil
	}
	rules := keyPolicyRules()
	rules.Strict = doc.PolicyDialect != "" // it must stay possible to disable a key from an earlier release
	_, err := s.cfg.MinIOMode.Compile(doc.storedPolicy(doc.Policy), rules)
	return err
}

// addKey adds a new access key to the change set. It fails if the key already exists.
func (c *changeSet) addKey(spec KeySpec, doc keyDoc) error {
	if _, exists := c.snap.tables[tableKeys].docs[spec.AccessKey]; exists {
		return newError(CodeAlreadyExists, "The access key is already in use.")
	}
	c.put(tableKeys, spec.AccessKey, &doc)
	return nil
}

// deleteKey deletes an access key and its usage record.
func (c *changeSet) deleteKey(accessKey string) {
	c.delete(tableKeys, accessKey)
	c.changes = append(c.changes, &metapb.DocumentChange{Collection: usageCollection, Name: accessKey})
}

// pauseIfUserDisabled disables an active key of a disabled user until the user is enabled, and
// reports whether it did.
func (s *snapshot) pauseIfUserDisabled(d *keyDoc) bool {
	if e := s.byID[d.User]; e == nil || d.Disabled || !s.isUserDisabled(e) {
		return false
	}
	d.Disabled, d.Paused = true, true
	return true
}

// isUserDisabled reports whether e is disabled. Releases before 0.6.0 do not set UserDisabled, so a
// user with paused keys and no active key also counts as disabled.
func (s *snapshot) isUserDisabled(e *Entity) bool {
	if e.UserDisabled || e.LDAP != nil { // SetUserActive cannot enable a directory user
		return e.UserDisabled
	}
	keys := s.accessKeys(e.Account, e.ID)
	return slices.ContainsFunc(keys, func(k *Key) bool { return k.Paused }) && !slices.ContainsFunc(keys, func(k *Key) bool { return k.Active })
}

func errUserDisabled(user string) error {
	return newError(CodeInvalidInput, `The user %s is disabled, and cannot have an active access key. Run "holdfast admin user enable" first.`, user)
}

// CreateKey creates an access key for the named user. An empty name selects the account's root
// user. If CreateKey generates the secret key, the secret cannot be retrieved later.
func (s *Store) CreateKey(ctx context.Context, account, user string, spec *KeySpec, expires time.Time) (*Key, sigv4.Credentials, error) {
	return s.writeKey(ctx, account, user, spec, expires, false)
}

// PutKey creates an access key, or replaces it if the user already owns it. If PutKey fails, the
// existing key remains valid. The key of a disabled user is inactive until the user is enabled.
func (s *Store) PutKey(ctx context.Context, account, user string, spec KeySpec) error {
	_, _, err := s.writeKey(ctx, account, user, &spec, time.Time{}, true)
	return err
}

func (s *Store) writeKey(ctx context.Context, account, user string, spec *KeySpec, expires time.Time, replace bool) (*Key, sigv4.Credentials, error) {
	g, d, err := s.newKey(spec, expires)
	if err != nil {
		return nil, sigv4.Credentials{}, err
	}
	err = s.transact(ctx, func(c *changeSet) error {
		if _, ok := c.snap.enabledAccount(account); !ok {
			return errNotFound("account", account)
		}
		id, err := c.snap.userID(account, user)
		if err != nil {
			return err
		}
		d.Account, d.User, d.Disabled, d.Paused = account, id, g.Disabled, false
		if c.snap.pauseIfUserDisabled(&d) && !replace && !g.AllowPaused {
			return errUserDisabled(user)
		}
		d.DirectoryKey = newDirectoryKey(ctx, c.snap.byID[id], g.DirectoryKey)
		if _, err := c.snap.findOwnedKey(account, user, g.AccessKey); replace && err == nil {
			c.put(tableKeys, g.AccessKey, &d)
			return nil
		}
		limit := maxKeys
		if spec != nil && !spec.StandardQuota {
			limit = maxKeysWithImported
		}
		if all := c.snap.accessKeys(account, id); len(all) >= limit {
			// To free a slot, evict the expired key with the earliest expiry, if there is one. Only
			// server-generated keys are evicted, because a bootstrap file might recreate others.
			old := slices.MinFunc(all, func(a, b *Key) int { return cmp.Compare(a.evictableAt(), b.evictableAt()) })
			if old.evictableAt() > s.cfg.Now().Unix() {
				return errQuotaExceeded("AccessKeysPerUser", limit)
			}
			c.deleteKey(old.AccessKey)
		}
		return c.addKey(g, d)
	})
	if err != nil {
		return nil, sigv4.Credentials{}, err
	}
	k := &Key{AccessKey: g.AccessKey, Account: account, User: d.User, Active: !d.Disabled, Created: d.Created, Expires: expires, Policy: d.Policy, KeyLabels: d.KeyLabels}
	return k, sigv4.Credentials{AccessKey: g.AccessKey, SecretKey: g.SecretKey}, nil
}

// evictableAt returns the Unix time at which the key expires and becomes eligible for eviction. It
// returns math.MaxInt64 if the key never expires or was not generated by the server.
func (k *Key) evictableAt() int64 {
	if k.Expires.IsZero() || !strings.HasPrefix(k.AccessKey, prefixUserKey) {
		return math.MaxInt64
	}
	return k.Expires.Unix()
}

// HasSecret reports whether secretKey is the secret of accessKey, even if the key is disabled or
// has expired.
func (s *Store) HasSecret(ctx context.Context, accessKey, secretKey string) (bool, error) {
	k, err := s.Key(ctx, accessKey)
	return err == nil && k.HasSecret(secretKey), err
}

// findOwnedKey returns the access key if it belongs to the named user. An empty name denotes the
// root user.
func (s *snapshot) findOwnedKey(account, user, accessKey string) (*Key, error) {
	id, err := s.userID(account, user)
	if err != nil {
		return nil, err
	}
	k, ok := s.tables[tableKeys].docs[accessKey].value.(*Key)
	if !ok || k.Account != account || k.User != id {
		return nil, errKeyNotFound(accessKey)
	}
	return k, nil
}

// KeyChange describes an update to an access key. Nil and empty fields are left unchanged.
type KeyChange struct {
	SecretKey string
	Policy    *string // restricts the key to a subset of its user's permissions; "" removes the policy
	Active    *bool
	Expires   *time.Time // the zero time means never
	KeyLabels

	requireEnabledUser bool // rejects an activation instead of deferring it
}

// Format implements fmt.Formatter. It redacts the secret key.
func (k KeyChange) Format(f fmt.State, _ rune) { _, _ = f.Write([]byte("REDACTED")) }

// SetKeyActive enables or disables an access key. It cannot enable the key of a disabled user.
func (s *Store) SetKeyActive(ctx context.Context, account, user, accessKey string, active bool) error {
	return s.ChangeKey(ctx, account, user, accessKey, KeyChange{Active: &active, requireEnabledUser: true})
}

// ChangeKey updates an access key of the named user. An empty name selects the account's root user.
// As in MinIO, enabling the key of a disabled user takes effect when the user is enabled.
func (s *Store) ChangeKey(ctx context.Context, account, user, accessKey string, change KeyChange) error {
	var successor *Entity
	if change.Active != nil && *change.Active {
		var err error
		if user, successor, err = s.findKeySuccessor(ctx, account, user, accessKey); err != nil {
			return err
		}
	}
	return s.transact(ctx, func(c *changeSet) error {
		k, err := c.snap.findOwnedKey(account, user, accessKey)
		if err != nil {
			return err
		}
		d := newKeyDoc(k)
		given := KeySpec{AccessKey: accessKey, SecretKey: cmp.Or(change.SecretKey, k.secret)}
		if change.Active != nil {
			d.Disabled, d.Paused = !*change.Active, false
			if c.snap.pauseIfUserDisabled(d) && change.requireEnabledUser {
				return errUserDisabled(user)
			}
		}
		if successor != nil {
			d.User, d.UUID = successor.ID, successor.LDAP.UUID
		}
		if change.Expires != nil {
			d.Expires = *change.Expires
		}
		if change.Policy != nil {
			d.Policy, d.PolicySource, d.PolicyDialect = *change.Policy, change.PolicySource, change.PolicyDialect
		}
		d.Name, d.Description = cmp.Or(change.Name, d.Name), cmp.Or(change.Description, d.Description)
		if change.SecretKey != "" {
			if err := s.validateKeySpec(given); err != nil {
				return err
			}
		}
		if err := s.validateKeyRestrictions(d, change.Expires != nil); err != nil {
			return err
		}
		if d.Secret, err = s.secrets.Seal([]byte(given.SecretKey), d.additionalData(accessKey)); err != nil {
			return err
		}
		c.put(tableKeys, accessKey, d)
		return nil
	})
}

func newKeyDoc(k *Key) *keyDoc {
	return &keyDoc{Account: k.Account, User: k.User, Disabled: !k.Active, Paused: k.Paused, Created: k.Created, Expires: k.Expires, Policy: k.Policy, KeyLabels: k.KeyLabels,
		DirectoryKey: k.DirectoryKey}
}

// SetUserActive enables or disables a user, with all of the user's keys and sessions. Enabling
// the user does not enable keys that were disabled individually, with one exception. A key whose ID
// equals the user name represents the user in MinIO, so it is always enabled together with the
// user.
func (s *Store) SetUserActive(ctx context.Context, account, user string, active bool) error {
	return s.transact(ctx, func(c *changeSet) error {
		id, err := c.snap.userID(account, user)
		if err != nil {
			return err
		}
		switch e := c.snap.byID[id]; {
		case e == nil: // the root user has no record
		case e.LDAP != nil: // the user could still sign in
			return errDirectoryManaged("states")
		case e.UserDisabled == active:
			e = e.clone()
			e.UserDisabled = !active
			c.put(tableUsers, documentName(account, e.Name), e)
		}
		// Disable the key that represents the user last, and enable it first. An interrupted change
		// then never leaves a disabled user with active keys.
		keys := slices.Clone(c.snap.accessKeys(account, id))
		if i := slices.IndexFunc(keys, func(k *Key) bool { return k.AccessKey == user }); i >= 0 {
			to := len(keys) - 1
			if active {
				to = 0
			}
			keys[i], keys[to] = keys[to], keys[i]
		}
		for _, k := range keys {
			if k.Active == active || active && !k.Paused && k.AccessKey != user {
				continue
			}
			if c.stopIfFull() {
				return nil
			}
			d := newKeyDoc(k)
			d.Disabled, d.Paused = !active, !active
			if d.Secret, err = s.secrets.Seal([]byte(k.secret), d.additionalData(k.AccessKey)); err != nil {
				return err
			}
			c.put(tableKeys, k.AccessKey, d)
		}
		return nil
	})
}

// DeleteKey deletes an access key of the named user. An empty name selects the account's root user.
func (s *Store) DeleteKey(ctx context.Context, account, user, accessKey string) error {
	return s.transact(ctx, func(c *changeSet) error {
		if _, err := c.snap.findOwnedKey(account, user, accessKey); err != nil {
			return err
		}
		c.deleteKey(accessKey)
		return nil
	})
}
