package history

import (
	"encoding/binary"
	"fmt"
	"strings"

	"github.com/anishathalye/porcupine"
)

// opKind is the type of an operation.
type opKind uint8

const (
	put         opKind = iota // includes copies and multipart uploads
	putIfAbsent               // If-None-Match: *
	putIfMatch                // If-Match with the ETag of input.want
	get
	getVersion // reads the version with value input.want
	remove     // creates a delete marker
	removeVersion
	listVersions // the final listing, with no other requests in flight
	sealed       // an operation on an SSE-C object; see input.sealed
)

func (k opKind) String() string {
	return [...]string{"put", "put if absent", "put if match", "get", "get version", "delete", "delete version", "versions", "SSE-C"}[k]
}

// deleteMarker is the value that represents a delete marker in the model. The values that represent
// object bodies start at 1.
const deleteMarker = 0

// input describes a request.
type input struct {
	key      string
	kind     opKind
	value    uint32        // value of the body being written
	want     uint32        // value that the condition or version ID refers to
	position finalPosition // position of value in the final listing
	sealed   sealedInput
}

// finalPosition is the position of a version in the final listing, or zero if the version was
// deleted. It lets the checker reject an incorrect order of writes immediately. Without it, the
// checker would try every order before it reached the listing.
type finalPosition struct {
	rank    uint32 // 1-based index from the bottom, not counting delete markers
	markers uint32 // number of delete markers below the version
}

// state is the model's state for one key: the stack of versions, and the rank of the most recently
// applied write that appears in the final listing.
type state struct {
	stack   string
	rank    uint32
	markers uint32 // delete markers created so far
	sealed  sealedState
}

// push adds value to the top of the stack. It reports whether the resulting order is consistent
// with the final position pos, and returns the new state.
func (s state) push(value uint32, pos finalPosition) (bool, any) {
	s.stack = push(s.stack, value)
	switch {
	case value == deleteMarker:
		s.markers++
	case pos != finalPosition{}:
		if pos.rank != s.rank+1 || pos.markers != s.markers {
			return false, s
		}
		s.rank = pos.rank
	}
	return true, s
}

// output describes a response.
type output struct {
	unknown  bool   // the outcome is unknown
	failed   bool   // not found, or precondition failed
	wrongKey bool   // the SSE-C key does not open the object
	value    uint32 // value of the body that was read
	stack    string // result of listVersions
}

// push returns stack with value added on top. A stack is encoded as four bytes per version, newest
// first.
func push(stack string, value uint32) string {
	return string(binary.BigEndian.AppendUint32(nil, value)) + stack
}

func top(stack string) uint32 {
	if stack == "" {
		return deleteMarker
	}
	return binary.BigEndian.Uint32([]byte(stack[:4]))
}

// indexInStack returns the byte offset of value in stack, or -1 if it is absent.
func indexInStack(stack string, value uint32) int {
	for i := 0; i < len(stack); i += 4 {
		if binary.BigEndian.Uint32([]byte(stack[i:i+4])) == value {
			return i
		}
	}
	return -1
}

// step is the sequential specification. It reports whether a response is valid in the given state,
// and returns the next state.
func step(before, in, out any) (bool, any) {
	s, i, o := before.(state), in.(input), out.(output)
	stack, current := s.stack, top(s.stack)
	switch i.kind {
	case put, remove: // never rejected, because the source of a copy always exists
		if o.failed {
			return false, s
		}
		return s.push(i.value, i.position)
	case putIfAbsent, putIfMatch:
		holds := current == i.want // want is deleteMarker for putIfAbsent
		if o.unknown {
			o.failed = !holds
		}
		if !holds || o.failed {
			return holds != o.failed, s
		}
		return s.push(i.value, i.position)
	case get:
		return o.unknown || o.failed == (current == deleteMarker) && o.value == current, s
	case getVersion:
		return o.unknown || o.failed == (indexInStack(stack, i.want) < 0), s
	case removeVersion: // succeeds whether or not the version exists
		if at := indexInStack(stack, i.want); at >= 0 {
			s.stack = stack[:at] + stack[at+4:]
		}
		return true, s
	case listVersions:
		return o.stack == stack, s
	case sealed:
		var want output
		want, s.sealed = s.sealed.apply(i.sealed)
		return o.unknown || o == want, s
	}
	return false, s
}

// model is the porcupine model of a single key.
var model = porcupine.Model{
	Partition: func(all []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, op := range all {
			key := op.Input.(input).key
			byKey[key] = append(byKey[key], op)
		}
		parts := make([][]porcupine.Operation, 0, len(byKey))
		for _, ops := range byKey {
			parts = append(parts, ops)
		}
		return parts
	},
	Init: func() any { return state{} },
	Step: step,
	DescribeOperation: func(in, out any) string {
		i, o := in.(input), out.(output)
		text := i.kind.String()
		if i.kind == sealed {
			text += " " + i.sealed.String()
		}
		if i.value != 0 {
			text += fmt.Sprintf(" %d", i.value)
		}
		if i.want != 0 {
			text += fmt.Sprintf(" (%d)", i.want)
		}
		switch {
		case o.unknown:
			return text + " → ?"
		case o.failed:
			return text + " → no"
		case o.wrongKey:
			return text + " → wrong key"
		case i.kind == get, o.value != 0 && i.kind == sealed:
			return fmt.Sprintf("%s → %d", text, o.value)
		}
		return text
	},
	DescribeState: func(now any) string {
		if s := now.(state).sealed; s.value != deleteMarker {
			return fmt.Sprintf("%d under key %d", s.value, s.key)
		}
		var all []string
		for s := now.(state).stack; s != ""; s = s[4:] {
			all = append(all, fmt.Sprint(top(s)))
		}
		return strings.Join(all, " ")
	},
}
