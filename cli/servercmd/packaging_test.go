package servercmd

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

// TestPackagedConfigMatchesFlags checks that every setting in the packaged configuration file
// exists and has a valid example value. If the flag has a default, the example must equal it.
func TestPackagedConfigMatchesFlags(t *testing.T) {
	text, err := os.ReadFile("../../deploy/package/holdfast.yaml")
	if err != nil {
		t.Fatal(err)
	}
	fresh := func(text string) *pflag.FlagSet {
		path := filepath.Join(t.TempDir(), "holdfast.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		flags := NewServerCmd("").Flags()
		if err := ApplyConfigFile(flags, path); err != nil {
			t.Fatal(err)
		}
		return flags
	}
	fresh(string(text))
	shown := regexp.MustCompile(`(?m)^#(\S)`).ReplaceAllString(string(text), "$1")
	shown = strings.ReplaceAll(shown, "\n#  - ", "\n  - ")
	set, defaults := 0, NewServerCmd("").Flags()
	fresh(shown).Visit(func(f *pflag.Flag) {
		usual := defaults.Lookup(f.Name).Value.String()
		if _, list := f.Value.(pflag.SliceValue); !list && f.DefValue != "" && f.DefValue != "0" && f.Value.String() != usual {
			t.Errorf("%s: the file shows %s, and the default is %s", f.Name, f.Value, usual)
		}
		set++
	})
	if names := regexp.MustCompile(`(?m)^#?[a-z0-9-]+:`).FindAllString(string(text), -1); set != len(names) || set == 0 {
		t.Errorf("%d settings were checked, and the file names %d", set, len(names))
	}
}
