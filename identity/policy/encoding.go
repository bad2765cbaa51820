package policy

import (
	"bytes"
	"encoding/json"
	"fmt"

	"holdfast/internal/plaintext"
)

// DecodeText converts a document to plain UTF-8 for Compile. It accepts a byte order mark and
// UTF-16, as written by some editors and PowerShell.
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

// Compact removes the white space between a document's elements. It returns invalid JSON unchanged.
func Compact(text []byte) []byte {
	var b bytes.Buffer
	if err := json.Compact(&b, text); err != nil {
		return text
	}
	return b.Bytes()
}
