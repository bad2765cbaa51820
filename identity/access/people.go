package access

import (
	"context"

	"holdfast/identity/policy"
)

// NamedIdentity is a user or role together with the Identity used to authorize its requests.
type Person struct {
	Kind string // "user" or "role"
	Name string
	*Identity
}

// UsersAndRoles returns all users and roles of an account, even if the account is disabled.
func (s *Store) People(ctx context.Context, account string) ([]Person, error) {
	n, err := s.current(ctx)
	if err != nil {
		return nil, err
	}
	a := n.accounts[account]
	if a == nil {
		return nil, missing("account", account)
	}
	var all []Person
	for _, k := range []Kind{User, Role} {
		for _, e := range list(n, traits[k].table, account, func(*Entity) bool { return true }) {
			who := n.userOf(a, e, nil)
			if k == Role {
				who.Type, who.Name, who.SessionARN = policy.AssumedRole, "", sessionARN(e, "any")
			}
			all = append(all, Person{k.String(), e.Name, who})
		}
	}
	return all, nil
}
