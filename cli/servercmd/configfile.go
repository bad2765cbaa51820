package servercmd

import (
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/internal/plaintext"
	"holdfast/internal/yamlfile"
)

// maxConfigFile is the maximum size of the --config file, in bytes.
const maxConfigFile = 1 << 20

// ApplyConfigFile sets flags from a YAML file whose keys are flag names. It skips flags that were
// already set on the command line or in the environment. Repeatable flags accept a list. A null
// value (null, ~ or empty) leaves the flag unchanged.
func ApplyConfigFile(flags *pflag.FlagSet, path string) error {
	if path == "" {
		return nil
	}
	text, err := plaintext.ReadFile(path, maxConfigFile)
	if err != nil {
		return configFileError{fmt.Errorf("--config: %w", err)}
	}
	root, err := yamlfile.Parse(text)
	if err != nil {
		return configFileError{fmt.Errorf("--config %s: %w", path, err)}
	}
	values, err := root.Entries()
	if err != nil {
		return configFileError{fmt.Errorf("--config %s: %w; write one setting per line", path, err)}
	}
	var errs cmdline.ErrorList
	for _, value := range values {
		if len(errs) == maxConfigFileErrors {
			break
		}
		if err := applySetting(flags, value); err != nil {
			errs.Add(fmt.Errorf("--config %s, line %d: %w", path, value.Line, err))
		}
	}
	return errs.Join()
}

// maxConfigFileErrors is the maximum number of invalid settings that are reported. A file with more
// is probably meant for another program.
const maxConfigFileErrors = 20

// configFileError is returned if the --config file as a whole cannot be read or parsed.
type configFileError struct{ error }

func (e configFileError) Unwrap() error { return e.error }

// applySetting sets a flag from one entry of the configuration file.
func applySetting(flags *pflag.FlagSet, value yamlfile.Entry) error {
	name := value.Name
	flag := flags.Lookup(name)
	if flag == nil || name == configFlag {
		return fmt.Errorf("unknown setting %q%s; settings have the same names as the flags in \"holdfast server --help\"", name, suggestSetting(flags, name))
	}
	if flag.Changed {
		return nil
	}
	_, many := flag.Value.(pflag.SliceValue)
	texts, err := value.Texts()
	switch {
	case err != nil && many:
		return fmt.Errorf("%s: want a single value or a list of values", name)
	case err != nil:
		return fmt.Errorf("%s: want a single value", name)
	case !many && len(texts) > 1:
		return fmt.Errorf("%s: this setting takes one value, not a list", name)
	}
	for _, text := range texts {
		if err := cmdline.SetFlag(flags, name, text); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// suggestSetting returns a "did you mean" hint for a misspelled setting, or "" if no flag has a
// similar name.
func suggestSetting(flags *pflag.FlagSet, name string) string {
	var names []string
	flags.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	if near := cmdline.ClosestName(strings.ToLower(strings.ReplaceAll(name, "_", "-")), names); near != "" && near != configFlag {
		return fmt.Sprintf(" (did you mean %q?)", near)
	}
	return ""
}
