package identitycmd

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"holdfast/internal/plaintext"
)

// maxPolicyFile is the maximum size of a policy file, in bytes. It is much higher than the server's
// policy size limits, because the server does not count white space.
const maxPolicyFile = 1 << 20

// readPolicy reads a JSON policy document from path. It checks the syntax locally, because the IAM
// API does not report the position of an error.
func readPolicy(path string) (string, error) {
	text, err := plaintext.ReadFile(path, maxPolicyFile)
	if err != nil {
		return "", err
	}
	if err := checkJSONObject(text); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return string(text), nil
}

// checkJSONObject returns an error if text is not a JSON object. Syntax errors include the line and
// column.
func checkJSONObject(text []byte) error {
	if err := plaintext.ValidateUTF8(text); err != nil {
		return err
	}
	var document map[string]json.RawMessage
	err := json.Unmarshal(text, &document)
	var syntax *json.SyntaxError
	switch {
	case len(bytes.TrimSpace(text)) == 0:
		return errors.New("the file is empty")
	case errors.As(err, &syntax):
		at := max(0, int(syntax.Offset)-1) // offset of the invalid character
		hint := ""
		if strings.ContainsAny(string(text[at:min(len(text), at+utf8.UTFMax)]), "“”„‘’«»") {
			hint = "; use straight quotes"
		}
		return fmt.Errorf("%s: invalid JSON: %w%s", plaintext.Position(text, at), err, hint)
	case err != nil || document == nil:
		return errors.New("the file is not a JSON object")
	}
	return nil
}
