package policy

import (
	"bytes"
	"encoding/json"
	"fmt"

	"holdfast/internal/plaintext"
)

// DecodeText converts a document to plain UTF-8 for Compile. The document may start with a byte
// order mark or be encoded in UTF-16, because PowerShell and some editors write such files.
func DecodeText(data []byte, k Kind) ([]byte, error) {
	text, err := plaintext.ToUTF8(data)
	if err != nil {
		return nil, Rules{Kind: k}.newError(faultJSON, "", err.Error())
	}
	return text, nil
}

// TooLongError returns the error for a document whose size exceeds MaxRaw. It lets callers reject
// an oversized document without reading it.
func TooLongError(k Kind, size int64) error { return Rules{Kind: k}.errTooLong(size) }

func (r Rules) errTooLong(size int64) error {
	return r.errTooLarge(r.sizeLimit(), fmt.Sprintf("the document has %d bytes including white space, but the maximum is %d", size, MaxRaw))
}

// Compact removes the white space between a document's elements. If text is not valid JSON, it is
// returned unchanged.
func Compact(text []byte) []byte {
	var b bytes.Buffer
	if err := json.Compact(&b, text); err != nil {
		return text
	}
	return b.Bytes()
}
