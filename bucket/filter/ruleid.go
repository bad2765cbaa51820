package filter

import (
	"crypto/sha256"
	"encoding/hex"
	"strconv"

	"holdfast/internal/xmlio"
)

// RuleID generates an ID for a rule that has none, and adds the ID to usedIDs. The ID is derived
// from the rule's content, so the same document always gets the same IDs.
func RuleID(rule xmlio.Writable, usedIDs map[string]bool) string {
	x := xmlio.New(0)
	defer x.Free()
	rule.WriteXML(x)
	for n := int64(0); ; n++ {
		sum := sha256.Sum256(strconv.AppendInt(x.B[:len(x.B):len(x.B)], n, 10))
		if id := hex.EncodeToString(sum[:16]); !usedIDs[id] {
			usedIDs[id] = true
			return id
		}
	}
}
