package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/pflag"

	"holdfast/internal/plaintext"
	"holdfast/internal/yamlfile"
)

// maxConfigFile is the maximum size of the --config file, in bytes.
const maxConfigFile = 1 << 20

// applyConfigFile sets flags from a YAML file whose keys are flag names. It skips flags that were
// already set on the command line or in the environment. Repeatable flags accept a list. A null
// value (null, ~ or empty) leaves the flag unchanged.
func applyConfigFile(flags *pflag.FlagSet, path string) error {
	if path == "" {
		return nil
	}
	text, err := plaintext.ReadFile(path, maxConfigFile)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	root, err := yamlfile.Parse(text)
	if err != nil {
		return fmt.Errorf("--config %s: %w", path, err)
	}
	values, err := root.Entries()
	if err != nil {
		return fmt.Errorf("--config %s: %w; write one setting per line", path, err)
	}
	for _, value := range values {
		name := value.Name
		flag := flags.Lookup(name)
		if flag == nil || name == configFlag {
			return fmt.Errorf("--config %s, line %d: unknown setting %q%s; see \"holdfast server --help\"", path, value.Line, name, suggestSetting(flags, name))
		}
		if flag.Changed {
			continue
		}
		texts, err := value.Texts()
		if _, many := flag.Value.(pflag.SliceValue); err == nil && !many && len(texts) > 1 {
			err = errors.New("this setting takes one value, not a list")
		}
		for _, text := range texts {
			err = errors.Join(err, flags.Set(name, text))
		}
		if err != nil {
			return fmt.Errorf("--config %s, line %d: %s: %w", path, value.Line, name, err)
		}
	}
	return nil
}

// suggestSetting returns a "did you mean" hint for a misspelled setting, or "" if no flag has a
// similar name.
func suggestSetting(flags *pflag.FlagSet, name string) string {
	var names []string
	flags.VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	if near := closestName(strings.ToLower(strings.ReplaceAll(name, "_", "-")), names); near != "" && near != configFlag {
		return fmt.Sprintf(" (did you mean %q?)", near)
	}
	return ""
}
