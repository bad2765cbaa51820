package servercmd

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"pgregory.net/rapid"

	"holdfast/cli/cmdline"
)

// TestFlagHelpMatchesPflag checks that the custom flag types print the same type names and defaults
// as pflag's, except that durations are shorter.
func TestFlagHelpMatchesPflag(t *testing.T) {
	var d time.Duration
	var b bool
	var s string
	ours, theirs := pflag.NewFlagSet("", pflag.ContinueOnError), pflag.NewFlagSet("", pflag.ContinueOnError)
	for name, value := range map[string]time.Duration{"none": 0, "week": 7 * 24 * time.Hour} {
		cmdline.DurationVar(ours, &d, name, value, "usage")
		theirs.DurationVar(&d, name, value, "usage")
	}
	for name, value := range map[string]bool{"off": false, "on": true} {
		cmdline.BoolVar(ours, &b, name, value, "usage")
		theirs.BoolVar(&b, name, value, "usage")
	}
	for name, value := range map[string]string{"empty": "", "file": "holdfast-data"} {
		cmdline.PathVar(ours, &s, name, value, "usage")
		theirs.StringVar(&s, name, value, "usage")
	}
	addressVar(ours, &s, "address", ":9000", "usage")
	theirs.StringVar(&s, "address", ":9000", "usage")
	if got, want := ours.FlagUsages(), strings.Replace(theirs.FlagUsages(), "168h0m0s", "7d", 1); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestBoolFlagFormats(t *testing.T) {
	for text, want := range map[string]bool{"yes": true, "On": true, "TRUE": true, "tRue": true, "y": true, " 1 ": true, "no": false, "off": false, "N": false, "0": false, "False": false} {
		t.Setenv("HOLDFAST_BLOCK_SSE_C", text)
		if f, err := parseServerFlags(t, ""); err != nil || f.base.BlockSSEC != want {
			t.Errorf("environment %q: %v, %v", text, f.base.BlockSSEC, err)
		}
		if f, err := parseServerFlags(t, "", "--presign-signature-v2="+text); err != nil || f.base.PresignSignatureV2 != want {
			t.Errorf("flag %q: %v, %v", text, f.base.PresignSignatureV2, err)
		}
		if f, err := parseServerFlags(t, "post-signature-v2: "+text+"\n"); err != nil || f.base.PostSignatureV2 != want {
			t.Errorf("file %q: %v, %v", text, f.base.PostSignatureV2, err)
		}
	}
	if f, err := parseServerFlags(t, "", "--post-signature-v2"); err != nil || !f.base.PostSignatureV2 {
		t.Errorf("a flag without a value: %v, %v", f.base.PostSignatureV2, err)
	}
	rapid.Check(t, func(t *rapid.T) {
		text := rapid.StringMatching(`[a-zA-Z0-9 ]{0,6}`).Draw(t, "text")
		v, err := cmdline.ParseBool(text)
		if want, goErr := strconv.ParseBool(text); goErr == nil && (err != nil || v != want) {
			t.Fatalf("parseBool(%q) = %v, %v", text, v, err)
		}
	})
}

func TestPathFlagExpandsHomeAndRelativePaths(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	t.Setenv("HOME", "/home/ann")
	for given, want := range map[string]string{
		"~/token": "/home/ann/token", "~": "/home/ann", "~bob/token": dir + "/~bob/token", "token": dir + "/token", "link/../token": dir + "/link/../token", "/a//b/": "/a//b/", "": "",
	} {
		f, err := parseServerFlags(t, "", "--metrics-token-file="+given)
		if err != nil || f.metricsToken != want {
			t.Errorf("%q: %q, %v; want %q", given, f.metricsToken, err, want)
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "~"), 0o700); err != nil {
		t.Fatal(err)
	}
	if f, err := parseServerFlags(t, "vault-ca: ~/ca.pem\n"); err != nil || f.vault.CA != dir+"/~/ca.pem" {
		t.Errorf("a directory named ~: %q, %v", f.vault.CA, err)
	}
	if err := os.Remove(filepath.Join(dir, "~")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", "")
	if _, err := parseServerFlags(t, "vault-ca: ~/ca.pem\n"); err == nil || !strings.Contains(err.Error(), "use an absolute path") {
		t.Errorf("without a home directory: %v", err)
	}
}
