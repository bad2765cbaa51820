package access

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// sharesKey reports whether a local user and a source user have an access key and secret in common.
// That proves they are the same user, whereas names and policies can match by chance.
func (e *Export) sharesKey(n *snapshot, here, there string) bool {
	own := collect(n, tableKeys, n.tables[tableKeys].names, func(k *Key) bool { return k.User == here })
	return there != "" && here != "" && slices.ContainsFunc(e.Keys, func(x *exportedKey) bool {
		return x.User == there && slices.ContainsFunc(own, func(k *Key) bool { return k.AccessKey == x.AccessKey && k.Has(x.SecretKey) })
	})
}

// ConflictingPrincipals returns the principals in a source cluster's policy whose names belong to
// different users or roles in this cluster. The account IDs in named must already be translated to
// this cluster's.
func (s *Store) Strangers(ctx context.Context, key *Importer, sealed []byte, named []policy.Named) ([]string, error) {
	from, err := key.open(sealed, &s.root.Account)
	if err != nil {
		return nil, err
	}
	n, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	there := map[string]string{} // unique IDs by ARN
	for _, k := range []Kind{User, Role} {
		for _, e := range from.Entities[k] {
			e.Kind = k
			there[e.ARN()] = e.ID
		}
	}
	var strangers []string
	for _, who := range named {
		id, _ := n.principalID(who)
		id, _, _ = strings.Cut(id, ":")
		e := n.byID[id]
		if e == nil { // an account or an unknown principal
			continue
		}
		if was := there[e.ARN()]; was != id && (e.Kind != User || !from.sharesKey(n, id, was)) {
			strangers = append(strangers, who.Name)
		}
	}
	return strangers, nil
}

// reportExtraKeys adds a note for each access key of an imported user that does not exist at the
// source. Only an operator knows whether such a key was deleted at the source or created locally.
func (a *arriving) extraKeys(ctx context.Context) error {
	n, err := a.s.fresh(ctx)
	if err != nil {
		return err
	}
	there, owners := map[string]bool{}, map[string]bool{}
	for _, x := range a.from.Keys {
		there[x.AccessKey] = true
	}
	for _, e := range a.from.Entities[User] {
		owners[a.id(e.ID)] = true
	}
	owners[a.RootUser] = true
	delete(owners, "")
	for _, d := range a.from.Accounts {
		if !a.refused[d.ID] {
			owners[d.ID] = true // the account's root
		}
	}
	for _, k := range every[*Key](n, tableKeys) {
		owner := k.User
		owner = cmp.Or(owner, k.Account)
		if owners[owner] && !there[k.AccessKey] {
			a.out.Notes = append(a.out.Notes, "access key "+k.AccessKey+" exists here but not at the source: delete it here if it was deleted there")
		}
	}
	return nil
}
