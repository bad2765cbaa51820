package cmdline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/internal/quantity"
)

// The flag types in this file accept more input formats than their pflag equivalents. They report
// the same type names and defaults, so help and shell completion are unaffected.

// durationFlag is a duration flag that is parsed by quantity.ParseDuration.
type durationFlag time.Duration

// DurationVar defines a duration flag that also accepts days, as in 7d.
func DurationVar(f *pflag.FlagSet, p *time.Duration, name string, value time.Duration, usage string) {
	*p = value
	flag := f.VarPF((*durationFlag)(p), name, "", usage)
	flag.DefValue = formatFlagDuration(value)
}

// formatFlagDuration formats d compactly for help output, for example 7d instead of 168h0m0s. Zero
// is formatted as "0", so that pflag omits the default from the help.
func formatFlagDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return "0"
	case d > day && d%day == 0:
		return strconv.FormatInt(int64(d/day), 10) + "d"
	case d%time.Hour == 0:
		return strconv.FormatInt(int64(d/time.Hour), 10) + "h"
	case d%time.Minute == 0:
		return strconv.FormatInt(int64(d/time.Minute), 10) + "m"
	}
	return d.String()
}

// String implements pflag.Value.
func (d *durationFlag) String() string { return time.Duration(*d).String() }

// Type implements pflag.Value.
func (*durationFlag) Type() string { return "duration" }

// Set implements pflag.Value.
func (d *durationFlag) Set(text string) error {
	v, err := quantity.ParseDuration(text)
	if err == nil {
		*d = durationFlag(v)
	}
	return err
}

// boolFlag is a boolean flag that is parsed by ParseBool.
type boolFlag bool

// BoolVar defines a boolean flag that also accepts yes, no, on and off.
func BoolVar(f *pflag.FlagSet, p *bool, name string, value bool, usage string) {
	*p = value
	f.VarPF((*boolFlag)(p), name, "", usage).NoOptDefVal = "true"
}

// Bool defines a flag of cmd that is false by default, and returns the address of its value.
func Bool(cmd *cobra.Command, name, usage string) *bool {
	p := new(bool)
	BoolVar(cmd.Flags(), p, name, false, usage)
	return p
}

// String implements pflag.Value.
func (b *boolFlag) String() string { return strconv.FormatBool(bool(*b)) }

// Type implements pflag.Value.
func (*boolFlag) Type() string { return "bool" }

// IsBoolFlag reports to pflag that the flag can be used without a value.
func (*boolFlag) IsBoolFlag() bool { return true }

// Set implements pflag.Value.
func (b *boolFlag) Set(text string) error {
	v, err := ParseBool(text)
	if err == nil {
		*b = boolFlag(v)
	}
	return err
}

// ParseBool is like strconv.ParseBool, but ignores case and also accepts yes, y, on, no, n and off.
func ParseBool(text string) (bool, error) {
	text = strings.TrimSpace(text)
	if v, err := strconv.ParseBool(text); err == nil {
		return v, nil
	}
	switch strings.ToLower(text) {
	case "true", "yes", "y", "on":
		return true, nil
	case "false", "no", "n", "off":
		return false, nil
	}
	return false, fmt.Errorf("invalid boolean %q: use true or false", text)
}

// pathFlag is a flag that holds a file or directory path. Relative paths are made absolute, so that
// error messages show the full path.
type pathFlag string

// PathVar defines a flag for a path. It expands a leading ~ and makes the path absolute.
func PathVar(f *pflag.FlagSet, p *string, name, value, usage string) {
	*p = value
	f.Var((*pathFlag)(p), name, usage)
}

// String implements pflag.Value.
func (p *pathFlag) String() string { return string(*p) }

// Type implements pflag.Value.
func (*pathFlag) Type() string { return "string" }

// Set implements pflag.Value.
func (p *pathFlag) Set(text string) error {
	path, err := ExpandHome(text)
	if err != nil {
		return err
	}
	if path != "" && !filepath.IsAbs(path) {
		if dir, err := os.Getwd(); err == nil {
			// Do not clean the path, because removing ".." lexically gives the wrong result after a
			// symbolic link.
			path = dir + "/" + path
		}
	}
	*p = pathFlag(path)
	return nil
}

// ExpandHome replaces a leading ~ in path with the home directory. This is needed for
// --flag=~/file, lists and YAML files, because a shell expands ~ only at the start of a word.
func ExpandHome(path string) (string, error) {
	rest, home := strings.CutPrefix(path, "~")
	if !home || rest != "" && rest[0] != '/' || FileExists("~") { // a directory named "~" takes precedence
		return path, nil
	}
	dir, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("%s: cannot determine the home directory (use an absolute path): %w", path, err)
	}
	return dir + rest, nil
}

// FileExists reports whether a file or directory exists at path.
func FileExists(path string) bool {
	_, err := os.Stat(filepath.FromSlash(path))
	return err == nil
}

// ParseRate parses a rate such as "64MiB" or "64MiB/s" into bytes per second. It returns 0 for
// "default".
func ParseRate(text string) (int64, error) {
	if strings.EqualFold(text, "default") {
		return 0, nil
	}
	n, err := quantity.ParseBytes(strings.TrimSuffix(text, "/s"))
	switch {
	case err != nil:
		return 0, err
	case n == 0:
		return 0, errors.New(`a rate of 0 would move nothing; use a higher rate or "default"`)
	}
	return n, nil
}

// SplitHosts splits the values of a repeatable flag into host names or addresses. It splits at
// commas, semicolons and white space, none of which can occur in a host name or address.
func SplitHosts(values []string) []string {
	var all []string
	for _, text := range values {
		all = append(all, strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ';' || unicode.IsSpace(r) })...)
	}
	return all
}
