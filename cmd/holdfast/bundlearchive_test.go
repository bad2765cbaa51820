package main

import (
	"strings"
	"testing"
)

func TestDiagnosticCommandsRejectInvalidFlags(t *testing.T) {
	startFakeAdminServer(t, &fakeCluster{})
	for args, want := range map[string]string{
		"speedtest --duration 1h":            "--duration must be between 100ms and 15s",
		"speedtest --size 1GiB":              "--size must be between",
		"speedtest --size big":               "--size: ",
		"speedtest --concurrency 0":          "--concurrency must be between 1 and 64",
		"speedtest":                          "does not exist in this version",
		"bundle --cpu-profile 5m":            "--cpu-profile must be between",
		"bundle --file -":                    "standard output",
		"bundle --file /no/such/place/b.zip": "cannot create the bundle",
	} {
		if code, _, errs := runAdmin(t, strings.Fields(args)...); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
}
