package history

// EntryID identifies an entry in the log of a group.
type EntryID struct{ Index, Term uint64 }

// OlderThan reports whether a log that ends at e is less up to date than a log that ends at other,
// by Raft's election rule.
func (e EntryID) OlderThan(other EntryID) bool {
	return e.Term < other.Term || e.Term == other.Term && e.Index < other.Index
}
