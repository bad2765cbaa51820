package kind

import (
	"strings"
	"unicode/utf8"
)

// TruncateMessage prepares an error message for sending to another node. The result is valid UTF-8,
// as protobuf requires, and is cut at a character boundary to at most maxBytes.
func TruncateMessage(text string, maxBytes int) string {
	text = strings.ToValidUTF8(text, "\uFFFD")
	if len(text) <= maxBytes {
		return text
	}
	for maxBytes > 0 && !utf8.RuneStart(text[maxBytes]) {
		maxBytes--
	}
	return text[:maxBytes]
}
