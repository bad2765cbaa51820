package secret

import (
	"errors"
	"fmt"
	"strings"
)

// ParseAssignment parses a NAME=value line. The returned name is empty for a blank line or a
// comment. Errors never include the line.
//
// The syntax is that of a shell, so that a shell can source the same file. There are two
// differences. Spaces are allowed around the equals sign, and variables are not expanded, because
// passwords may contain dollar signs.
func ParseAssignment(line string) (name, value string, err error) {
	line = strings.TrimSpace(line)
	if line == "" || line[0] == '#' {
		return "", "", nil
	}
	name, value, ok := strings.Cut(line, "=")
	if !ok {
		return "", "", errors.New("missing \"=\"; use the format NAME=VALUE")
	}
	name = strings.TrimSpace(name)
	if rest, exported := strings.CutPrefix(name, "export"); exported && strings.TrimLeft(rest, " \t") != rest {
		name = strings.TrimSpace(rest)
	}
	if name == "" {
		return "", "", errors.New("missing name before \"=\"; use the format NAME=VALUE")
	}
	value, err = parseShellValue(strings.TrimSpace(value), strings.TrimLeft(value, " \t") != value)
	return name, value, err
}

// parseShellValue returns a value without its surrounding quotes and trailing comment. leadingSpace
// indicates that the value was preceded by white space. In that case, an initial '#' starts a
// comment.
func parseShellValue(text string, leadingSpace bool) (string, error) {
	if text == "" || text[0] != '"' && text[0] != '\'' {
		for i := range len(text) {
			if text[i] == '#' && (i == 0 && leadingSpace || i > 0 && (text[i-1] == ' ' || text[i-1] == '\t')) {
				return strings.TrimSpace(text[:i]), nil
			}
		}
		return text, nil
	}
	quote := text[0]
	var value strings.Builder
	for i := 1; i < len(text); i++ {
		c := text[i]
		switch {
		case c == quote:
			rest := text[i+1:]
			if after := strings.TrimLeft(rest, " \t"); after != "" && (after == rest || after[0] != '#') {
				return "", errors.New("unexpected text after the closing quote; put the whole value in single quotes")
			}
			return value.String(), nil
		case c == '\\' && quote == '"' && i+1 < len(text) && strings.IndexByte("\\\"$`", text[i+1]) >= 0:
			i++
			c = text[i]
		}
		value.WriteByte(c)
	}
	return "", fmt.Errorf("unterminated quoted value: missing closing %c", quote)
}

// shellQuote quotes text so that both parseShellValue and a shell read it back unchanged.
func shellQuote(text string) string {
	plain := !strings.ContainsFunc(text, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("._@+-=/:,%", r)
	})
	switch {
	case plain:
		return text
	case !strings.Contains(text, "'"):
		return "'" + text + "'"
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "`", "\\`").Replace(text) + `"`
}
