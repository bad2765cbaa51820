package main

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
		flags := newServerCmd().Flags()
		if err := applyConfigFile(flags, path); err != nil {
			t.Fatal(err)
		}
		return flags
	}
	fresh(string(text))
	shown := regexp.MustCompile(`(?m)^#(\S)`).ReplaceAllString(string(text), "$1")
	shown = strings.ReplaceAll(shown, "\n#  - ", "\n  - ")
	set, defaults := 0, newServerCmd().Flags()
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

func TestManWritesPagePerCommand(t *testing.T) {
	dir := t.TempDir()
	if code, _, errs := runHoldfast(t, "man", dir); code != 0 {
		t.Fatal(errs)
	}
	for name, want := range map[string][]string{
		"holdfast.1":                   {".SH SEE ALSO", `holdfast\-server (1)`},
		"holdfast-server.1":            {`.B \-\-cluster\-secret\-file file`, "(default :9000)", ".SH EXAMPLES"},
		"holdfast-admin-drive-drain.1": {".SH INHERITED OPTIONS", `\-\-endpoint`},
	} {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Error(err)
		}
		for _, w := range want {
			if !strings.Contains(string(text), w) {
				t.Errorf("%s lacks %s", name, w)
			}
		}
	}
}

// TestSystemdUnitDisablesSwapAndCoreDumps checks that client keys in the server's memory cannot
// reach the disk, and that the server's files are private to its user.
func TestSystemdUnitDisablesSwapAndCoreDumps(t *testing.T) {
	text, err := os.ReadFile("../../deploy/package/holdfast.service")
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"LimitCORE=0", "MemorySwapMax=0", "UMask=0077"} {
		if !strings.Contains(string(text), "\n"+line+"\n") {
			t.Errorf("the unit lacks %s", line)
		}
	}
}
