package history

// EntryID identifies an entry in the log of a group.
type EntryID struct{ Index, Term uint64 }

// OlderThan reports whether a log that ends at e is less up to date than a log that ends at other,
// by Raft's election rule.
func (e EntryID) OlderThan(other EntryID) bool {
	return e.Term < other.Term || e.Term == other.Term && e.Index < other.Index
}

const (
	// randomTermFlag marks a term that has randomBits random low bits.
	randomTermFlag = 1 << 62
	randomBits     = 24
	// TermsPerGeneration is the multiple by which a recovery raises the term number. It exceeds the
	// number of elections that the abandoned replicas hold on their own.
	TermsPerGeneration = 1 << 20
)

// IsRandomTerm reports whether term was returned by NextTerm. Releases up to 0.5.0 do not support
// such terms.
func IsRandomTerm(term uint64) bool { return term&randomTermFlag != 0 }

// TermNumber returns term without its random bits, for display.
func TermNumber(term uint64) uint64 {
	if IsRandomTerm(term) {
		return term &^ randomTermFlag >> randomBits
	}
	return term
}

// NextTerm returns a random term whose number is that of term plus skip. The adjacent terms, which
// Raft uses during an election, have the same number.
func NextTerm(term, skip, random uint64) uint64 {
	return randomTermFlag | (TermNumber(term)+skip)<<randomBits | (1 + random%(1<<randomBits-2))
}

// Generation returns a number that each recovery raises. It is the only trace of the recoveries of
// releases up to 0.5.0, which stored no record.
func Generation(term uint64) uint16 { return uint16(TermNumber(term) / TermsPerGeneration) }
