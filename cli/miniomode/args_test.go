package miniomode

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestTranslateArgs(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll("etc/certs/public.crt", 0o700); err != nil {
		t.Fatal(err)
	}
	const on = "--minio-compatible"
	for line, want := range map[string]string{
		"/bin/minio server /data":                          "server " + on + " /data",
		"minio minio server /data":                         "server " + on + " /data",
		"minio --quiet -S server server /data":             "server --log-level=warn " + on + " --certs-dir server /data",
		"minio server --json --anonymous -S=x /data":       "server --log-format=json " + on + " --certs-dir=x /data",
		"minio server --quiet=false -address :1 /data":     "server " + on + " --address :1 /data",
		"minio server --config-dir none /data -C=etc":      "server --certs-dir=" + filepath.Join("etc", "certs") + " " + on + " /data",
		"minio server -h":                                  "server " + on + " -h",
		"minio admin status --json":                        "admin status --json",
		"minio --version":                                  "--version",
		"holdfast server " + on + " --quiet":               "server --log-level=warn " + on,
		"holdfast minio server --quiet":                    "server --quiet",
		"holdfast server " + on + "=false --quiet /server": "server " + on + "=false --quiet /server",
	} {
		if got := strings.Join(TranslateArgs(ProgramArgs(strings.Fields(line))), " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func FuzzDriveArguments(f *testing.F) {
	for _, seed := range []string{"/data", "http://m{1...4}/d{1...2} http://m{5...8}:9100/d", "http://[::1]:1/d", "http://u:p@h", "-S", "--config-dir"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, line string) {
		args := strings.Fields(line)
		if got := TranslateArgs(ProgramArgs(append([]string{"minio", "server"}, args...))); len(got) == 0 || !slices.Contains(got, "server") {
			t.Errorf("the command is missing from %q", got)
		}
		endpoints, err := parseEndpoints(args, 9000)
		if err == nil && len(endpoints) < len(args) {
			t.Errorf("%d drives from %d arguments", len(endpoints), len(args))
		}
		for _, e := range endpoints {
			if e.path == "" || (e.host == "") != (endpoints[0].host == "") {
				t.Errorf("invalid drive %+v", e)
			}
		}
	})
}
