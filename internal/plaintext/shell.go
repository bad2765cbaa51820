package plaintext

import "strings"

const (
	// maxWordLen is the maximum length of a word in bytes. A user cannot easily review a longer
	// one.
	maxWordLen = 200
	// safePunctuation lists the non-alphanumeric characters that a shell treats literally.
	safePunctuation = "-_./:@%+,="
)

// ShellWord returns text if a shell would read it as one literal word. Otherwise it returns the given
// placeholder, which is typically a word like "NAME".
//
// Use it for values in the commands that messages suggest. Users copy these commands, so a value
// must not be able to inject another command.
func ShellWord(text, placeholder string) string {
	if text == "" || len(text) > maxWordLen || text[0] == '-' || strings.ContainsFunc(text, isSpecial) {
		return placeholder
	}
	return text
}

func isSpecial(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(safePunctuation, r)
}
