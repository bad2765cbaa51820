package ldap

import (
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"

	goldap "github.com/go-ldap/ldap/v3"
)

// Ref identifies an entry by its last known DN and, unless it is empty, its UUID.
type Ref struct {
	DN   string `json:"dn"`
	UUID string `json:"uuid,omitempty"`
}

// Conflict reports whether two UUIDs prove that their entries differ.
func Conflict(a, b string) bool { return a != "" && b != "" && a != b }

var uuidAttributes = []string{"objectGUID", "nsUniqueId", "entryUUID"}

func entryUUID(e *goldap.Entry) string {
	return cmp.Or(hex.EncodeToString(e.GetEqualFoldRawAttributeValue("objectGUID")), e.GetEqualFoldAttributeValue("nsUniqueId"), e.GetEqualFoldAttributeValue("entryUUID"))
}

// uuidFilter returns the filter that finds a result of entryUUID. Only an objectGUID has no hyphens.
func uuidFilter(uuid string) string {
	if raw, err := hex.DecodeString(uuid); err == nil {
		return "(objectGUID=" + goldap.EscapeFilter(string(raw)) + ")"
	}
	return expandFilter("(|(entryUUID=%s)(nsUniqueId=%s))", uuid, "")
}

// errUUIDSearch means that an entry has left its DN, and that the search for it has failed.
var errUUIDSearch = errors.New("cannot search for a UUID")

// locate returns the entry below the bases that ref identifies, even if it has moved. If there is
// none, it returns the entry that now has the DN, or nil.
func (c *conn) locate(ref Ref, bases, attributes []string) (*goldap.Entry, error) {
	atDN, err := c.readEntry(ref.DN, attributes...)
	if atDN != nil && !isBelow(atDN.DN, bases) {
		atDN = nil
	}
	if err != nil || ref.UUID == "" || atDN != nil && !Conflict(ref.UUID, entryUUID(atDN)) {
		return atDN, err
	}
	for _, base := range bases {
		entries, err := c.search(base, goldap.ScopeWholeSubtree, uuidFilter(ref.UUID), 2, attributes...)
		if err != nil && !hasResult(err, goldap.LDAPResultNoSuchObject) {
			return nil, fmt.Errorf("%w below %q (does the server have an index?): %w", errUUIDSearch, base, err)
		}
		if len(entries) == 1 && entryUUID(entries[0]) == ref.UUID {
			return entries[0], nil
		}
	}
	return atDN, nil
}
