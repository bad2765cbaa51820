package servercmd

import (
	"slices"
	"strings"
	"testing"
)

func TestAddressFlagFormats(t *testing.T) {
	for given, want := range map[string]string{
		"9100": "127.0.0.1:9100", ":9100": ":9100", "0.0.0.0": "0.0.0.0:9000", "[::1]": "[::1]:9000", "::1": "[::1]:9000", "[::]:80": "[::]:80", "*:80": ":80", "localhost": "localhost:9000", "": "",
	} {
		cmd := NewDevCmd("")
		if err := cmd.Flags().Parse([]string{"--address", given}); err != nil {
			t.Errorf("%q: %v", given, err)
		}
		if got, err := cmd.Flags().GetString("address"); err != nil || got != want {
			t.Errorf("%q: %q, %v; want %q", given, got, err, want)
		}
	}
	if err := NewDevCmd("").Flags().Parse([]string{"--address", "http://127.0.0.1:9000"}); err == nil || !strings.Contains(err.Error(), "without a scheme") {
		t.Errorf("a URL: %v", err)
	}
}

func TestHostListsAcceptCommasAndSpaces(t *testing.T) {
	for _, given := range [][]string{{"a.test,B.test."}, {"a.test b.test"}, {"*.a.test", ".b.test"}, {" a.test; ", "b.test"}} {
		if got, err := parseDomains(given); err != nil || !slices.Equal(got, []string{"a.test", "b.test"}) {
			t.Errorf("%q: %q, %v", given, got, err)
		}
	}
	for _, given := range []string{"https://s3.test", "s3.test:9000", "*", "a.*.test"} {
		if got, err := parseDomains([]string{given}); err == nil || !strings.Contains(err.Error(), "omit the scheme, port and path") {
			t.Errorf("%q: %q, %v", given, got, err)
		}
	}
	if nets, err := parseTrustedProxies([]string{"10.0.0.0/8, 192.0.2.7"}); err != nil || len(nets) != 2 {
		t.Errorf("%v, %v", nets, err)
	}
	f, err := parseServerFlags(t, "", "--join", "n1 n2,n3:7000", "--advertise", "me")
	if err != nil {
		t.Fatal(err)
	}
	if n, err := f.networkConfig(); err != nil || !slices.Equal(n.Join, []string{"n1:9001", "n2:9001", "n3:7000"}) {
		t.Errorf("%q, %v", n.Join, err)
	}
	for want, args := range map[string][]string{
		"without https://":      {"--join", "https://n1:9001", "--advertise", "me"},
		"HOST or HOST:PORT":     {"--join", "9001", "--advertise", "me"},
		"a host without a port": {"--join", "n1", "--advertise", "http://n1:9000"},
	} {
		f, err := parseServerFlags(t, "", args...)
		if err == nil {
			_, err = f.networkConfig()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}

func TestSettingsAreNormalized(t *testing.T) {
	f, err := parseServerFlags(t, "", "--log-level", "Warning", "--log-format", "JSON", "--default-object-ownership", "objectwriter", "--scheme", "4 + 2", "--region", "", "--memory-limit", "1GiB")
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := f.baseConfig()
	if err != nil || cfg.DefaultOwnership != "ObjectWriter" || cfg.Scheme.String() != "4+2" || cfg.Region != "us-east-1" || cfg.MemoryLimit != 1<<30 || f.logLevel != "warn" || f.logFormat != "json" {
		t.Errorf("%+v, %v", cfg, err)
	}
	for want, args := range map[string][]string{
		"use the format DATA+PARITY, for example 4+2": {"--scheme", "EC:2"},
		`scheme "4:2" is invalid`:                     {"--scheme", "4:2"},
		"invalid in a request signature":              {"--region", "eu/north"},
		"use at least 64MiB":                          {"--memory-limit", "63MiB"},
	} {
		f, err := parseServerFlags(t, "", args...)
		if err == nil {
			_, err = f.baseConfig()
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}
