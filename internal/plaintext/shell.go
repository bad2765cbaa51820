package plaintext

import "strings"

const (
	// maxWordLen is the maximum length in bytes of a word that ShellWord accepts. Longer words are
	// hard for a user to review.
	maxWordLen = 200
	// safePunctuation lists the non-alphanumeric characters that a shell treats literally.
	safePunctuation = "-_./:@%+,="
)

// ShellWord returns text if a shell would read it as one literal word. Otherwise it returns the
// given placeholder, which is typically a word like "NAME".
//
// Use it when a message suggests a command that contains a value. Users copy such commands into a
// shell, so the value must not be able to inject another command.
func ShellWord(text, placeholder string) string {
	if text == "" || len(text) > maxWordLen || text[0] == '-' || strings.ContainsFunc(text, needsQuoting) {
		return placeholder
	}
	return text
}

func needsQuoting(r rune) bool {
	return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(safePunctuation, r)
}
