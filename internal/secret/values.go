package secret

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"holdfast/internal/keyfile"
)

// LoadValues reads a file of NAME=VALUE lines, and rejects any NAME that is not among the given
// names. Errors never include a value.
func LoadValues(path string, names ...string) (map[string]string, error) {
	b, err := keyfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("secret: read credentials: %w", err)
	}
	defer clear(b)
	found := map[string]string{}
	n := 0
	for line := range strings.SplitSeq(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(string(b)), "\n") {
		n++
		name, value, err := ParseAssignment(strings.TrimSpace(line))
		name = strings.ToUpper(name)
		_, twice := found[name]
		switch {
		case err != nil:
			return nil, fmt.Errorf("secret: %s line %d: %w", path, n, err)
		case name == "": // blank line or comment
		case !slices.Contains(names, name):
			return nil, fmt.Errorf("secret: %s line %d: unknown variable; want one of %s", path, n, strings.Join(names, ", "))
		case twice:
			return nil, fmt.Errorf("secret: %s line %d: %s is set twice", path, n, name)
		default:
			found[name] = value
		}
	}
	if len(found) > 0 && !slices.ContainsFunc(slices.Collect(maps.Values(found)), func(v string) bool { return v != "" }) {
		return nil, fmt.Errorf("secret: %s has no value for %s", path, strings.Join(slices.Sorted(maps.Keys(found)), " and "))
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("secret: %s must set at least one of %s", path, strings.Join(names, ", "))
	}
	return found, nil
}
