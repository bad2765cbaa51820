package history

import "fmt"

// sealedKind is the type of an operation on an SSE-C object.
type sealedKind uint8

const (
	sealedPut sealedKind = iota + 1
	sealedGet
	sealedRotate
	sealedCopy // onto itself
	sealedTag
	sealedDelete
)

// sealedInput describes a request for an SSE-C object. SSE-C keys are represented by numbers.
type sealedInput struct {
	kind     sealedKind
	value    uint32 // value of the body being written
	from, to byte   // the key that must open the object, and its key afterward
}

func (i sealedInput) String() string {
	name := [...]string{"", "put", "get", "rotate", "copy", "tag", "delete"}[i.kind]
	return fmt.Sprintf("%s %d (key %d to %d)", name, i.value, i.from, i.to)
}

// sealedState is the model's state for an SSE-C object: the body and key of its current version.
type sealedState struct {
	value uint32 // deleteMarker if the object does not exist
	key   byte
}

// apply returns the only valid response to i, and the next state.
func (s sealedState) apply(i sealedInput) (output, sealedState) {
	switch {
	case i.kind == sealedPut:
		return output{}, sealedState{i.value, i.to}
	case i.kind == sealedDelete:
		return output{}, sealedState{}
	case s.value == deleteMarker:
		return output{failed: true}, s
	case i.kind == sealedTag, i.kind == sealedRotate && s.key == i.to: // a rotation is idempotent
		return output{}, s
	case s.key != i.from:
		return output{wrongKey: true}, s
	case i.kind == sealedGet:
		return output{value: s.value}, s
	}
	return output{}, sealedState{s.value, i.to}
}
