package access

import (
	"context"

	"holdfast/identity/policy"
)

// NamedIdentity is a user or role together with the Identity used to authorize its requests.
type NamedIdentity struct {
	Kind string // "user" or "role"
	Name string
	*Identity
}

// UsersAndRoles returns all users and roles of an account, even if the account is disabled.
func (s *Store) UsersAndRoles(ctx context.Context, account string) ([]NamedIdentity, error) {
	n, err := s.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	a := n.accounts[account]
	if a == nil {
		return nil, errNotFound("account", account)
	}
	var all []NamedIdentity
	for _, k := range []Kind{User, Role} {
		for _, e := range listInAccount(n, traits[k].table, account, func(*Entity) bool { return true }) {
			identity := n.userIdentity(a, e, nil)
			if k == Role {
				identity.Type, identity.Name, identity.SessionARN = policy.AssumedRole, "", sessionARN(e, "any")
			}
			all = append(all, NamedIdentity{k.String(), e.Name, identity})
		}
	}
	return all, nil
}
