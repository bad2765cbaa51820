package access

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"holdfast/identity/sigv4"
)

// Accounts returns the first account, followed by all other accounts sorted by name.
func (s *Store) Accounts(ctx context.Context) ([]Account, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	var out []Account
	for id, a := range n.accounts {
		if id == a.ID && id != s.root.Account.ID {
			out = append(out, *a)
		}
	}
	slices.SortFunc(out, func(a, b Account) int { return strings.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	return append([]Account{s.root.Account}, out...), nil
}

// FindAccount returns the account with the given name (case-insensitive), ID or canonical ID.
func (s *Store) FindAccount(ctx context.Context, name string) (Account, error) {
	all, err := s.Accounts(ctx)
	if err != nil {
		return Account{}, err
	}
	for _, a := range all[1:] {
		if strings.EqualFold(a.Name, name) || a.ID == name || a.Canonical == name {
			return a, nil
		}
	}
	if s.isFirstAccount(name) {
		return all[0], nil
	}
	return Account{}, errNotFound("account", name)
}

// isFirstAccount reports whether name refers to the first account. For compatibility, name may also
// be the root access key, which earlier releases used as the account's name. Callers must search
// the other accounts first, because earlier releases allowed another account to be named "root".
func (s *Store) isFirstAccount(name string) bool {
	a := &s.root.Account
	return strings.EqualFold(name, a.Name) || strings.EqualFold(name, s.cfg.Root.User) || name == a.ID || name == a.Canonical
}

func validateEmail(email string) error {
	name, host, ok := strings.Cut(email, "@")
	if !ok || name == "" || host == "" || len(email) > maxEmail || strings.ContainsFunc(email, func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`<>"\,;:`, r) }) {
		return newError(CodeValidation, "%q is not a valid email address.", email)
	}
	return nil
}

// AccountSpec holds the parameters of CreateAccount.
type AccountSpec struct {
	Name, Email string
	ID          string   // 12 digits, to preserve the ID of a migrated account; generated if empty
	Key         *KeySpec // the root access key; generated if nil
}

// CreateAccount creates an account and an access key for its root user. The secret key cannot be
// retrieved later.
func (s *Store) CreateAccount(ctx context.Context, spec AccountSpec) (Account, sigv4.Credentials, error) {
	var none sigv4.Credentials
	if err := validateName("name", spec.Name, 64); err != nil {
		return Account{}, none, err
	}
	if spec.Email != "" {
		if err := validateEmail(spec.Email); err != nil {
			return Account{}, none, err
		}
	}
	random := make([]byte, 8+32)
	if _, err := io.ReadFull(s.cfg.Rand, random); err != nil {
		return Account{}, none, fmt.Errorf("access: read random bytes: %w", err)
	}
	if spec.ID == "" {
		spec.ID = formatAccountID(random[:8])
	} else if len(spec.ID) != 12 || strings.Trim(spec.ID, "0123456789") != "" {
		return Account{}, none, newError(CodeValidation, "An account ID must have 12 digits.")
	}
	g, key, err := s.newKey(spec.Key, time.Time{})
	if err != nil {
		return Account{}, none, err
	}
	d := accountDoc{ID: spec.ID, Canonical: hex.EncodeToString(random[8:]), Name: spec.Name, Email: spec.Email, Created: s.cfg.Now().UTC()}
	key.Account = d.ID
	err = s.transact(ctx, func(c *changeSet) error {
		low := strings.ToLower(spec.Name)
		_, exists := c.snap.tables[tableAccounts].docs[low]
		_, taken := c.snap.accounts[d.ID]
		switch {
		case exists || s.isFirstAccount(spec.Name):
			return errAlreadyExists("account", spec.Name)
		case taken:
			return errAlreadyExists("account", spec.ID)
		case len(c.snap.tables[tableAccounts].docs) >= maxAccounts:
			return errQuotaExceeded("Accounts", maxAccounts)
		}
		if err := c.reserveEmail(spec.Email, d.ID); err != nil {
			return err
		}
		c.put(tableAccounts, low, &d)
		return c.addKey(g, key)
	})
	if err != nil {
		return Account{}, none, err
	}
	out := Account{ID: d.ID, Canonical: d.Canonical, Name: d.Name, Email: d.Email, Created: d.Created}
	return out, sigv4.Credentials{AccessKey: g.AccessKey, SecretKey: g.SecretKey}, nil
}

// reserveEmail records account as the owner of email. It fails if the address is in use.
func (c *changeSet) reserveEmail(email, account string) error {
	if email == "" {
		return nil
	}
	low := strings.ToLower(email)
	if _, taken := c.snap.tables[tableEmails].docs[low]; taken {
		return newError(CodeAlreadyExists, "The email address is already used by another account.")
	}
	c.put(tableEmails, low, &emailDoc{account})
	return nil
}

// UpdateAccount changes an account's email address, its disabled status, or both. A nil argument
// leaves the corresponding setting unchanged. Disabling an account disables all of its keys and
// sessions.
func (s *Store) UpdateAccount(ctx context.Context, name string, email *string, disabled *bool) error {
	if email != nil && *email != "" {
		if err := validateEmail(*email); err != nil {
			return err
		}
	}
	return s.transact(ctx, func(c *changeSet) error {
		low, old, err := s.findAccountDoc(c.snap, name)
		if err != nil {
			return err
		}
		d := *old
		if email != nil && !strings.EqualFold(*email, d.Email) {
			if err := c.reserveEmail(*email, d.ID); err != nil {
				return err
			}
			if d.Email != "" {
				c.delete(tableEmails, strings.ToLower(d.Email))
			}
		}
		if email != nil {
			d.Email = *email
		}
		if disabled != nil {
			d.Disabled = *disabled
		}
		c.put(tableAccounts, low, &d)
		return nil
	})
}

// findAccountDoc returns the document name and document of the account with the given name or ID.
// It returns an error for the first account, which has no document.
func (s *Store) findAccountDoc(snap *snapshot, name string) (string, *accountDoc, error) {
	for low, r := range snap.tables[tableAccounts].docs {
		if d, ok := r.value.(*accountDoc); ok && (strings.EqualFold(d.Name, name) || d.ID == name || d.Canonical == name) {
			return low, d, nil
		}
	}
	if s.isFirstAccount(name) {
		return "", nil, newError(CodeUnmodifiable, "The first account belongs to the server's root credentials and cannot be modified.")
	}
	return "", nil, errNotFound("account", name)
}

// DeleteAccount deletes an account and the access keys of its root user. The account must have no
// users, groups, roles or policies. The caller must check that the account owns no buckets.
func (s *Store) DeleteAccount(ctx context.Context, name string) error {
	return s.transact(ctx, func(c *changeSet) error {
		low, d, err := s.findAccountDoc(c.snap, name)
		if err != nil {
			return err
		}
		if len(listInAccount(c.snap, tableUsers, d.ID, matchAll[*Entity]))+len(listInAccount(c.snap, tableGroups, d.ID, matchAll[*Entity]))+
			len(listInAccount(c.snap, tableRoles, d.ID, matchAll[*Entity]))+len(listInAccount(c.snap, tablePolicies, d.ID, matchAll[*ManagedPolicy])) > 0 {
			return newError(CodeDeleteConflict, "The account still has users, groups, roles or policies.")
		}
		for _, k := range c.snap.accessKeys(d.ID, "") {
			if c.stopIfFull() {
				return nil
			}
			c.deleteKey(k.AccessKey)
		}
		if d.Email != "" {
			c.delete(tableEmails, strings.ToLower(d.Email))
		}
		c.delete(tableAccounts, low)
		return nil
	})
}
