package main

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/internal/secret"
)

// envPrefix is the prefix of the environment variable for each flag. For example, --log-level maps
// to HOLDFAST_LOG_LEVEL. The values of a repeatable flag are separated by commas.
const envPrefix = "HOLDFAST_"

func envName(flag string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(flag, "-", "_"))
}

// applyEnv sets flags from their environment variables. It skips flags that were set on the command
// line.
func applyEnv(flags *pflag.FlagSet) error {
	var errs errorList
	flags.VisitAll(func(flag *pflag.Flag) {
		value, ok := os.LookupEnv(envName(flag.Name))
		if !ok || flag.Changed {
			return
		}
		values := []string{unquote(value)}
		if _, many := flag.Value.(pflag.SliceValue); many {
			values = splitCommaList(value)
			// Strip the quotes, unless the value is an existing data path. Release 0.1.0 may have
			// created a directory with quotes in its name.
			if flag.Name != dataFlag || !slices.ContainsFunc(values, fileExists) {
				values = splitCommaList(unquote(value))
			}
		} else if values[0] == "" && flag.DefValue != "" { // Docker Compose passes unset variables as empty
			return
		}
		for _, v := range values {
			if err := setFlag(flags, flag.Name, v); err != nil {
				errs.add(fmt.Errorf("%s: %w", envName(flag.Name), err))
			}
		}
	})
	return errs.join()
}

// unquote removes surrounding quotes from value. A shell strips them, but "docker run --env-file"
// does not.
func unquote(value string) string {
	value = strings.TrimSpace(value)
	if n := len(value); n > 1 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0] && strings.Count(value, value[:1]) == 2 {
		value = strings.TrimSpace(value[1 : n-1])
	}
	return value
}

// splitCommaList splits each value at commas and returns the trimmed, non-empty items.
func splitCommaList(values ...string) []string {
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

// kubernetesPattern matches the environment variables that Kubernetes injects into every container
// when a service is named holdfast or minio, with or without a suffix.
const kubernetesPattern = `^(HOLDFAST|MINIO)_(.+_)?(SERVICE_(HOST|PORT(_.+)?)|PORT_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$`

// envWarnings checks environ, which has the format of os.Environ. It returns a warning for each
// unknown HOLDFAST_ or MINIO_ variable, and a warning if the root password is enclosed in quotes.
// The warnings never include values, which may be secret. If typosOnly is set, an unknown variable
// is reported only if it resembles a known one.
func envWarnings(environ []string, typosOnly bool) []string {
	known := knownEnvVars()
	kubernetes := regexp.MustCompile(kubernetesPattern)
	var all []string
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		if name == secret.EnvPassword && unquote(value) != strings.TrimSpace(value) {
			all = append(all, name+" is in quotes, which become part of the password; remove them (\"docker run --env-file\" does not strip quotes)")
		}
		service := strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://") // also injected by Kubernetes
		if service || kubernetes.MatchString(name) {
			continue
		}
		if text := minioEnvWarning(name); text != "" && value != "" && !typosOnly {
			all = append(all, text)
		}
		if !strings.HasPrefix(name, envPrefix) || slices.Contains(known, name) {
			continue
		}
		text := "unknown environment variable " + name + " is ignored"
		near := closestName(name, known)
		if near != "" {
			text += "; did you mean " + near + "?"
		} else if typosOnly {
			continue
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}

// knownEnvVars returns the names of the environment variables that the commands read.
func knownEnvVars() []string {
	names := []string{secret.EnvUser, secret.EnvPassword, envSecret}
	add := func(f *pflag.Flag) { names = append(names, envName(f.Name)) }
	newServerCmd().Flags().VisitAll(add)
	newDevCmd().Flags().VisitAll(add)
	newAdminCmd().PersistentFlags().VisitAll(add)
	return names
}

// maxSuggestionInput is the maximum length, in bytes, of a name that closestName compares. It
// limits the cost of computing edit distances, because a key in a configuration file can be a
// megabyte long.
const maxSuggestionInput = 64

// closestName returns the candidate in names that has the smallest edit distance to name, or "" if
// none is similar enough.
func closestName(name string, names []string) string {
	name = strings.TrimPrefix(name, envPrefix)
	if len(name) > maxSuggestionInput {
		return ""
	}
	best, edits := "", 1+max(2, len(name)/4)
	for _, n := range names {
		if d := editDistance(name, strings.TrimPrefix(n, envPrefix)); d < edits {
			best, edits = n, d
		}
	}
	return best
}

// editDistance returns the number of edits needed to turn a into b. An edit inserts, deletes or
// replaces a byte, or swaps two adjacent bytes.
func editDistance(a, b string) int {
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
