package servercmd

import (
	"archive/zip"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/server"
)

const minioKey = "MINIO_KMS_SECRET_KEY=test-key:" + testSecret + " "

// extractMinIODrive returns a copy of a drive that MinIO wrote with minioKey.
func extractMinIODrive(t *testing.T, name string) string {
	t.Helper()
	z, err := zip.OpenReader("../../exchange/miniodisk/testdata/settings.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	dir := filepath.Join(t.TempDir(), "drive")
	files, err := fs.Sub(z, name)
	if err := errors.Join(err, os.CopyFS(dir, files)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// checkLoad checks that each part of want, separated by |, is a word of describe or occurs in the
// messages. An error is expected if want starts with "error".
func checkLoad(t *testing.T, env, args, want string, files map[string]string) (cfg server.Config) {
	t.Run(want, func(t *testing.T) {
		var warnings string
		var err error
		cfg, warnings, err = loadAsMinIO(t, minioRoot+env, args, files)
		messages := fmt.Sprint(warnings, " error: ", err)
		if (err != nil) != strings.HasPrefix(want, "error") || strings.Contains(messages, "canary") {
			t.Fatal(messages)
		}
		for part := range strings.SplitSeq(want, "|") {
			if !strings.Contains(messages, part) && (err != nil || !slices.Contains(describe(&cfg), part)) {
				t.Errorf("want %s in %s, %q", part, messages, describe(&cfg))
			}
		}
	})
	return cfg
}

func TestFirstStartOnMinIODrive(t *testing.T) {
	dir := extractMinIODrive(t, "2025")
	checkLoad(t, "", dir, `error|master key "test-key" is missing`, nil)
	checkLoad(t, strings.Replace(minioKey, "AAEC", "BAEC", 1), dir+" --ignore-minio-settings all", "error|master key differs", nil)
	checkLoad(t, "MINIO_KMS_KES_ENDPOINT=canary", dir, "error|MINIO_KMS_KES_ENDPOINT is set", nil)
	checkLoad(t, minioKey+"MINIO_ETCD_ENDPOINTS=canary", dir, "error|in etcd", nil)
	checkLoad(t, minioKey, dir+" ./b", "error|two drives", nil)
	checkLoad(t, minioKey, dir+" ./b ./c", "error|existing Holdfast store", map[string]string{"b/drive.json": ""})
	checkLoad(t, minioKey, dir+" --audit-log "+dir+"/logs", "error|among MinIO's buckets", nil)
	checkLoad(t, "", "old", "error|FS mode", map[string]string{"old/.minio.sys/format.json": `{"version":"1","format":"fs"}`})
	cfg := checkLoad(t, minioKey+"MINIO_KMS_AUTO_ENCRYPTION=on", "--data "+dir+" --certs-dir "+dir+"/certs", "region=eu-test|cors=[https://a.test]", nil)
	got := fmt.Sprint(cfg.Data, cfg.MinIO.Dirs, []string{cfg.CertsDir}, len(cfg.Bootstrap.Targets), cfg.AutoEncryption)
	if got = strings.ReplaceAll(got, dir, "D"); got != "[D/.holdfast] [D] [D/.holdfast/certs] 1 true" {
		t.Errorf("got %s", got)
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 2 {
		t.Errorf("the drive was modified: %v", entries)
	}
}

func TestLaterStartOnMinIODrives(t *testing.T) {
	stored := func(subsystem, key, value string) map[string]string {
		return map[string]string{
			"a/.holdfast/drive.json": "", "a/.holdfast/minio-config": "damaged", "b/.holdfast/drive.json": "",
			"b/.holdfast/minio-config": fmt.Sprintf(`{%q:{"_":[{"key":%q,"value":%q}]}}`, subsystem, key, value),
		}
	}
	region, plugin := stored("site", "region", "eu"), stored("policy_plugin", "url", "canary")
	checkLoad(t, "", "a b c", "region=eu|data=[./a/.holdfast,./b/.holdfast,./c/.holdfast]", region)
	checkLoad(t, "MINIO_REGION=us", "b", "region=us", region)
	checkLoad(t, "", "a", "error|cannot read MinIO's stored settings", region)
	checkLoad(t, "", "b --minio-compatible=false", "error|was taken over", region)
	checkLoad(t, "MINIO_POLICY_PLUGIN_URL=", "b", `error|stored setting "policy_plugin url"`, plugin)
	checkLoad(t, "HOLDFAST_IGNORE_MINIO_SETTINGS=policy_plugin", "b", "user=admin", plugin)
	checkLoad(t, "", "b", `error|stored setting "api root_access"`, stored("api", "root_access", "off"))
	checkLoad(t, "MINIO_API_ROOT_ACCESS=on", "b", "user=admin", stored("api", "root_access", "off"))
	checkLoad(t, "", "b", "identity_plugin have no effect: url", stored("identity_plugin", "url", "canary"))
	checkLoad(t, "", "a b c", "scheme=0+0", stored("storage_class", "standard", "EC:1"))
	checkLoad(t, "", "old", "data=[./old]", map[string]string{"old/drive.json": "", "old/.holdfast/certs/ca.pem": "", "old/.minio.sys/format.json": ""})
}
