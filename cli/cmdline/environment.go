package cmdline

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
)

// EnvPrefix is the prefix of the environment variable for each flag. For example, --log-level maps
// to HOLDFAST_LOG_LEVEL. The values of a repeatable flag are separated by commas.
const EnvPrefix = "HOLDFAST_"

// EnvName returns the name of the environment variable for a flag.
func EnvName(flag string) string {
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// ApplyEnv sets flags from their environment variables. It skips flags that were set on the command
// line.
func ApplyEnv(flags *pflag.FlagSet) error {
	var errs ErrorList
	flags.VisitAll(func(flag *pflag.Flag) {
		value, ok := os.LookupEnv(EnvName(flag.Name))
		if !ok || flag.Changed {
			return
		}
		values := []string{Unquote(value)}
		if _, many := flag.Value.(pflag.SliceValue); many {
			values = SplitCommaList(value)
			// Strip the quotes, unless the value is an existing data path. Release 0.1.0 may have
			// created a directory with quotes in its name.
			if flag.Name != DataFlag || !slices.ContainsFunc(values, FileExists) {
				values = SplitCommaList(Unquote(value))
			}
		} else if values[0] == "" && flag.DefValue != "" { // Docker Compose passes unset variables as empty
			return
		}
		for _, v := range values {
			if err := SetFlag(flags, flag.Name, v); err != nil {
				errs.Add(fmt.Errorf("%s: %w", EnvName(flag.Name), err))
			}
		}
	})
	return errs.Join()
}

// Unquote removes surrounding quotes from value. A shell strips them, but "docker run --env-file"
// does not.
func Unquote(value string) string {
	value = strings.TrimSpace(value)
	if n := len(value); n > 1 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0] && strings.Count(value, value[:1]) == 2 {
		value = strings.TrimSpace(value[1 : n-1])
	}
	return value
}

// SplitCommaList splits each value at commas and returns the trimmed, non-empty items.
func SplitCommaList(values ...string) []string {
	var all []string
	for _, text := range values {
		for v := range strings.SplitSeq(text, ",") {
			if v = strings.TrimSpace(v); v != "" {
				all = append(all, v)
			}
		}
	}
	return all
}

// maxSuggestionInput is the maximum length, in bytes, of a name that ClosestName compares. It
// limits the cost of computing edit distances, because a key in a configuration file can be a
// megabyte long.
const maxSuggestionInput = 64

// ClosestName returns the candidate in names that has the smallest edit distance to name, or "" if
// none is similar enough.
func ClosestName(name string, names []string) string {
	name = strings.TrimPrefix(name, EnvPrefix)
	if len(name) > maxSuggestionInput {
		return ""
	}
	best, edits := "", 1+max(2, len(name)/4)
	for _, n := range names {
		if d := EditDistance(name, strings.TrimPrefix(n, EnvPrefix)); d < edits {
			best, edits = n, d
		}
	}
	return best
}

// EditDistance returns the number of edits needed to turn a into b. An edit inserts, deletes or
// replaces a byte, or swaps two adjacent bytes.
func EditDistance(a, b string) int {
	rows := make([][]int, len(a)+1) // rows[i][j] is the distance from a[:i] to b[:j]
	for i := range rows {
		rows[i] = make([]int, len(b)+1)
		rows[i][0] = i
	}
	for j := range len(b) {
		rows[0][j+1] = j + 1
	}
	for i := 1; i <= len(a); i++ {
		for j := 1; j <= len(b); j++ {
			change := rows[i-1][j-1]
			if a[i-1] != b[j-1] {
				change++
			}
			rows[i][j] = min(change, rows[i-1][j]+1, rows[i][j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				rows[i][j] = min(rows[i][j], rows[i-2][j-2]+1)
			}
		}
	}
	return rows[len(a)][len(b)]
}

// DataFlag is the name of the flag that lists the data directories, one per drive.
const DataFlag = "data"
