package kind

import (
	"strings"
	"unicode/utf8"
)

// TruncateMessage prepares an error message to be sent to another node. It truncates the message to
// at most maxBytes, at a character boundary. The result is valid UTF-8, as protobuf requires.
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
