package servercmd

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

// parseServerFlags parses args, the environment and the given configuration file contents as
// "holdfast server" would.
func parseServerFlags(t *testing.T, file string, args ...string) (serverFlags, error) {
	t.Helper()
	var f serverFlags
	cmd := &cobra.Command{}
	flags := cmd.Flags()
	flags.StringArrayVar(&f.data, "data", nil, "")
	f.settings.bind(flags)
	f.networkFlags.bind(flags)
	if file != "" {
		path := filepath.Join(t.TempDir(), "holdfast.yaml")
		if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		args = append(args, "--config", path)
	}
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}
	return f, f.applyEnvAndFile(cmd)
}

func TestSettingsPrecedence(t *testing.T) {
	t.Setenv("HOLDFAST_REGION", "from-env")
	f, err := parseServerFlags(t, "zone: file\nregion: file\nscheme: 2+2\ndata: [/a, /b]\nexpect: 4\nreclaim-after: 5m\n", "--zone", "flag")
	if err != nil {
		t.Fatal(err)
	}
	if f.zone != "flag" || f.base.Region != "from-env" || f.scheme != "2+2" || f.expect != 4 || f.base.ReclaimAfter.Minutes() != 5 || !slices.Equal(f.data, []string{"/a", "/b"}) {
		t.Errorf("%+v", f)
	}
}

func TestInvalidConfigFileReportsLine(t *testing.T) {
	for file, want := range map[string]string{
		"zone: a\nzoen: b\n":             `line 2: unknown setting "zoen" (did you mean "zone"?)`,
		"log_level: debug\n":             `did you mean "log-level"?`,
		"zone: a\nzone: b\n":             "duplicate key zone (first defined on line 1",
		"zone: a\n---\n---\nregion: b\n": "line 3: multiple YAML documents",
		"zone: a\n\tregion: b\n":         "use spaces",
		"zone = a\n":                     "as NAME: VALUE",
		"zone: &a [*a]\n":                "contains itself",
		"zone: a\n" + strings.Repeat("#\n", maxConfigFile/2): "larger than 1048576 bytes",
		"expect: many\n":                  "line 1: expect:",
		"zone: [a, b]\n":                  "takes one value, not a list",
		"data:\n  a: b\n":                 "want a single value",
		"config: other\n":                 `unknown setting "config"`,
		"- a\n":                           "--config",
		"zone: \"unterminated\n":          "--config",
		"zone: a\nnode-name: M\xfcller\n": "line 2, column 13: invalid UTF-8",
	} {
		if _, err := parseServerFlags(t, file); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", file, err, want)
		}
	}
	if _, err := parseServerFlags(t, "", "--config", "/nowhere"); err == nil {
		t.Error("a nonexistent config file was accepted")
	}
}

// TestConfigFileIgnoresNullValues checks that null values keep the defaults, so that a template
// with a missing value cannot lock clients out.
func TestConfigFileIgnoresNullValues(t *testing.T) {
	for _, null := range []string{"null", "~", "", "Null", "# nothing"} {
		f, err := parseServerFlags(t, "region: "+null+"\nexpect: "+null+"\ndata: "+null+"\ndomain: [a.test, ~]\n")
		if err != nil || f.base.Region != "us-east-1" || f.expect != 0 || len(f.data) > 0 || !slices.Equal(f.domains, []string{"a.test"}) {
			t.Errorf("%q: region %q, expect %d, data %q, domains %q, %v", null, f.base.Region, f.expect, f.data, f.domains, err)
		}
	}
	f, err := parseServerFlags(t, "\uFEFF---\r\nregion: &here 'null'\r\nzone: *here\r\n---\r\n# nothing\r\n")
	if err != nil || f.base.Region != "null" || f.zone != "null" {
		t.Errorf("a region named null: %q, zone %q, %v", f.base.Region, f.zone, err)
	}
}

func TestJoinAddsDefaultPort(t *testing.T) {
	f, err := parseServerFlags(t, "", "--join", "a,b:7000, [::1] ", "--join", "10.0.0.3", "--expect", "4", "--advertise", "me")
	if err != nil {
		t.Fatal(err)
	}
	n, err := f.networkConfig()
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"a:9001", "b:7000", "[::1]:9001", "10.0.0.3:9001"}; !slices.Equal(n.Join, want) {
		t.Errorf("%q, want %q", n.Join, want)
	}
	if n.ReadCache != 256<<20 {
		t.Errorf("got a read cache of %d bytes, want 256 MiB", n.ReadCache)
	}
	for _, wrong := range [][]string{
		{"--expect", "4"}, {"--expect", "-1"}, {"--join", "a:b"}, {"--join", "a:0"}, {"--repair-after", "0s"},
		{"--join", "a", "--read-cache", "much"}, {"--join", "a", "--read-cache", "1MiB"},
	} {
		f, err := parseServerFlags(t, "", append(wrong, "--advertise", "me")...)
		if err == nil {
			_, err = f.networkConfig()
		}
		if err == nil {
			t.Errorf("%q was accepted", wrong)
		}
	}
}
