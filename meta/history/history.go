package history

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"time"

	"holdfast/internal/fields"
)

// History describes the committed entries of one copy of a group.
type History struct {
	Lineage
	// Last is the last entry that the copy knows to be committed. It is zero if the copy is empty.
	Last EntryID
	// Partial is set if the lineage is incomplete, because the copy has only a log. The term of Last
	// can then be 0, which means that it is unknown.
	Partial bool
}

// Advance extends h by the entry that follows h.Last. It reports whether the lineage has changed.
func (h *History) Advance(next EntryID) (changed bool) {
	if changed = next.Term != h.Last.Term && h.Last.Term != 0 && IsRandomTerm(next.Term); changed {
		h.Ends = appendLimited(h.Ends, h.Last, maxEnds)
	}
	h.Last = next
	return changed
}

// Recover extends h by a recovery, and sets the recovery's parent.
func (h *History) Recover(r Recovery) {
	parent := h.LastRecovery()
	if r.Parent = parent.ID; !r.Time.After(parent.Time) {
		r.Time = parent.Time.Add(time.Millisecond)
	}
	h.Advance(r.Start)
	h.Recoveries = appendLimited(h.Recoveries, r, maxRecoveries)
}

// Contains reports whether e is known to be a committed entry of h.
func (h *History) Contains(e EntryID) bool {
	end, found, _ := h.findEnd(e.Term)
	return found && e.Index <= end.Index
}

// Excludes reports whether e is not part of h and can never become part of it. An entry is neither
// contained nor excluded if it may follow h.Last, or if it is older than the lineage.
func (h *History) Excludes(e EntryID) bool {
	switch end, found, oldest := h.findEnd(e.Term); {
	case e.Term == 0 || h.Last.Term == 0 || e.Term == h.Last.Term:
		return false
	case e.Term > h.Last.Term:
		return e.Index <= h.Last.Index
	case found:
		return e.Index > end.Index
	default:
		return !oldest || e.Index >= end.Index
	}
}

// findEnd returns the last entry of a term or, if the term has no known entry, of the next term that
// has one. oldest is true if no earlier term is known.
func (h *History) findEnd(term uint64) (end EntryID, found, oldest bool) {
	i, _ := slices.BinarySearchFunc(h.Ends, term, func(e EntryID, term uint64) int { return cmp.Compare(e.Term, term) })
	if end = h.Last; i < len(h.Ends) {
		end = h.Ends[i]
	}
	return end, end.Term == term, i == 0
}

// Diverged reports whether a and b have committed entries that cannot belong to one history.
func Diverged(a, b *History) bool { return a.Excludes(b.Last) || b.Excludes(a.Last) }

// Fork is evidence that two copies have different entries with the same term and index.
type Fork struct {
	Entry EntryID `json:"entry"`
	// Checksum is the low 32 bits of the XXH3 hash of the entry's data in the prevailing history.
	Checksum uint32 `json:"checksum"`
}

// CompareRecoveries returns a positive number if a recovery of a has superseded b, a negative number
// if the reverse is true, and otherwise 0. Of two independent recoveries, the later one prevails,
// because it is the operator's latest decision.
func CompareRecoveries(a, b *History) int {
	x, y := a.LastRecovery(), b.LastRecovery()
	switch {
	case !a.Partial && !b.Partial:
		return cmp.Or(x.Time.Compare(y.Time), cmp.Compare(x.Start.Term, y.Start.Term))
	case b.Last.Index < x.Start.Index:
		return 1
	case a.Last.Index < y.Start.Index:
		return -1
	}
	return 0
}

// MarshalText implements encoding.TextMarshaler. It is far more compact than the JSON of the fields.
func (h *History) MarshalText() ([]byte, error) {
	b := binary.AppendUvarint(binary.AppendUvarint([]byte{0}, h.Last.Index), h.Last.Term)
	if h.Partial {
		b[0] = 1
	}
	return base64.StdEncoding.AppendEncode(nil, h.Append(b)), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *History) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	d := fields.Reader{Buf: b}
	if h.Partial, h.Last = d.Uint8() == 1, (EntryID{d.Uvarint(), d.Uvarint()}); err != nil || d.Bad {
		return ErrMalformed
	}
	h.Lineage, err = DecodeLineage(d.Rest())
	return err
}
