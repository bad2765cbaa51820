package access

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"holdfast/identity/policy"
)

// sharesKey reports whether a local user and a source user have the same access key with the same
// secret. This proves that they are the same user, whereas names and policies can match by chance.
func (e *Export) sharesKey(snap *snapshot, localID, sourceID string) bool {
	own := collectRecords(snap, tableKeys, snap.tables[tableKeys].names, func(k *Key) bool { return k.User == localID })
	return sourceID != "" && localID != "" && slices.ContainsFunc(e.Keys, func(x *exportedKey) bool {
		return x.User == sourceID && slices.ContainsFunc(own, func(k *Key) bool { return k.AccessKey == x.AccessKey && k.HasSecret(x.SecretKey) })
	})
}

// ConflictingPrincipals returns the names of the principals that refer to different users or roles
// in the source cluster and in this cluster. The principals come from a policy of the source
// cluster. The caller must already have replaced the source's account IDs with local IDs.
func (s *Store) ConflictingPrincipals(ctx context.Context, importer *Importer, sealed []byte, principals []policy.PrincipalRef) ([]string, error) {
	from, err := importer.decryptExport(sealed, &s.root.Account)
	if err != nil {
		return nil, err
	}
	n, err := s.freshSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	sourceIDs := map[string]string{} // unique IDs by ARN
	for _, e := range slices.Concat(from.Entities[User], from.Entities[Role]) {
		sourceIDs[e.ARN()] = e.ID
	}
	var conflicts []string
	for _, principal := range principals {
		id, _ := n.principalID(principal)
		id, _, _ = strings.Cut(id, ":")
		e := n.byID[id]
		if e == nil { // an account or an unknown principal
			continue
		}
		if sourceID := sourceIDs[e.ARN()]; sourceID != id && (e.Kind != User || !from.sharesKey(n, id, sourceID)) {
			conflicts = append(conflicts, principal.Name)
		}
	}
	return conflicts, nil
}

// reportExtraKeys adds a note for each access key of an imported user that exists locally but not
// at the source. It does not delete these keys, because it cannot determine whether a key was
// deleted at the source or created locally.
func (j *importJob) reportExtraKeys(ctx context.Context) error {
	n, err := j.store.freshSnapshot(ctx)
	if err != nil {
		return err
	}
	atSource, owners := map[string]bool{}, map[string]bool{}
	for _, x := range j.source.Keys {
		atSource[x.AccessKey] = true
	}
	for _, e := range j.source.Entities[User] {
		owners[j.localID(e.ID)] = true
	}
	owners[j.RootUser] = true
	delete(owners, "")
	for _, d := range j.source.Accounts {
		if !j.rejectedAccounts[d.ID] {
			owners[d.ID] = true // owner of the root user's keys
		}
	}
	for _, k := range listAll[*Key](n, tableKeys) {
		if owners[cmp.Or(k.User, k.Account)] && !atSource[k.AccessKey] {
			j.result.Notes = append(j.result.Notes, "access key "+k.AccessKey+" exists here but not at the source: delete it here if it was deleted there")
		}
	}
	return nil
}
