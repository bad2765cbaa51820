package servercmd

import (
	"os"
	"slices"
	"testing"
)

// TestEnvValuesAreUnquoted covers "docker run --env-file", which does not strip quotes.
func TestEnvValuesAreUnquoted(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("HOLDFAST_REGION", `"eu-north-1"`)
	t.Setenv("HOLDFAST_DATA", `"/a,/b"`)
	t.Setenv("HOLDFAST_DOMAIN", `'a.test'`)
	t.Setenv("HOLDFAST_DRAIN_TIMEOUT", "") // Docker Compose passes unset variables as empty
	t.Setenv("HOLDFAST_LOG_LEVEL", " ")
	f, err := parseServerFlags(t, "")
	if err != nil || f.base.Region != "eu-north-1" || !slices.Equal(f.data, []string{"/a", "/b"}) || !slices.Equal(f.domains, []string{"a.test"}) || f.base.DrainTimeout.Seconds() != 20 || f.logLevel != "info" {
		t.Errorf("%q %q %q %v %q, %v", f.base.Region, f.data, f.domains, f.base.DrainTimeout, f.logLevel, err)
	}
	if err := os.MkdirAll(`"/a`, 0o700); err != nil { // as created by release 0.1.0
		t.Fatal(err)
	}
	if f, err := parseServerFlags(t, ""); err != nil || !slices.Equal(f.data, []string{`"/a`, `/b"`}) {
		t.Errorf("existing directories: %q, %v", f.data, err)
	}
}
