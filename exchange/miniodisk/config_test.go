package miniodisk

import (
	"archive/zip"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tinylib/msgp/msgp"
)

// openSettingsSample opens a drive of testdata/settings.zip, and returns its directory. MinIO wrote
// the drives with a master key. NAME-export holds the result of "mc admin cluster iam export".
func openSettingsSample(t testing.TB, name string) (*Volume, string) {
	t.Helper()
	z, err := zip.OpenReader("testdata/settings.zip")
	if err != nil {
		t.Fatal(err)
	}
	defer z.Close()
	root := t.TempDir()
	copyErr := os.CopyFS(root, z)
	key, keyErr := ParseMasterKey("test-key:AAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8=")
	v, err := Open(t.Context(), Config{Drives: []Drive{NewDrive(filepath.Join(root, name))}, MasterKey: key})
	if err := errors.Join(copyErr, keyErr, err); err != nil {
		t.Fatal(err)
	}
	return v, filepath.Join(root, name)
}

// normalizeExport sorts the arrays in an export, and removes the fields that have no effect.
func normalizeExport(value any) any {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			normalizeExport(item)
		}
		slices.SortFunc(v, func(a, b any) int { return strings.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	case map[string]any:
		maps.DeleteFunc(v, func(name string, item any) bool {
			normalizeExport(item)
			return slices.Contains([]string{"accessKey", "name", "description", "sessionPolicy-extracted"}, name)
		})
	}
	return value
}

func TestIdentitiesMatchMinIOsExport(t *testing.T) {
	for _, release := range []string{"2023", "2025"} {
		v, dir := openSettingsSample(t, release)
		files, err := v.Identities(t.Context())
		if err != nil || len(files) != 7 {
			t.Fatal(len(files), err)
		}
		for name, text := range files {
			var got, want any
			exported, err := os.ReadFile(filepath.Join(dir+"-export", name))
			if err := errors.Join(err, json.Unmarshal(text, &got), json.Unmarshal(exported, &want)); err != nil {
				t.Fatal(err)
			}
			if release == "2023" && name == "svcaccts.json" { // that release does not export these fields
				for _, entry := range got.(map[string]any) {
					delete(entry.(map[string]any), "expiration")
					entry.(map[string]any)["claims"] = nil
				}
			}
			if !reflect.DeepEqual(normalizeExport(got), normalizeExport(want)) {
				t.Errorf("%s, %s:\n got %v\nwant %v", release, name, got, want)
			}
		}
		os.Truncate(filepath.Join(dir, SystemBucket, iamPrefix, "policydb/groups/team.json/xl.meta"), 50)
		if _, err := v.Identities(t.Context()); err == nil {
			t.Errorf("%s: a damaged mapping was skipped", release)
		}
	}
}

func serviceAccountFile(claims string) string {
	return `{"credentials":{"secretKey":"canary","status":"on","parentUser":"p","sessionToken":"e30.` + base64.RawURLEncoding.EncodeToString([]byte(claims)) + `.x"}}`
}

func TestUnknownIdentitiesAreRejected(t *testing.T) {
	const account, user = "service-accounts/a/identity.json", "users/a/identity.json"
	for _, c := range [][3]string{
		{account, serviceAccountFile(`{"parent":"p"}`), "policy type"},
		{account, serviceAccountFile(`{"parent":"p","sa-policy":"embedded-policy"}`), "invalid policy"},
		{account, serviceAccountFile(`{"parent":"p","sa-policy":"embedded-policy","sessionPolicy":"bnVsbA=="}`), "invalid policy"},
		{account, serviceAccountFile(`{"parent":"q","sa-policy":"inherited-policy"}`), "parent"},
		{account, serviceAccountFile(`canary`), "invalid token"},
		{user, `{"credentials":{"secretKey":"canary","status":"locked"}}`, "locked"},
		{user, `{"credentials":{"secretKey":"canary","status":"on","expiration":"2020-01-01T00:00:00Z"}}`, "expiration"},
		{"groups/a/members.json", `{"status":"frozen"}`, "frozen"},
		{"policydb/users/a.json", `{"policies":["deny"]}`, "structure"},
		{"policies/a/policy.json", `{"Version":1}`, "structure"},
		{"format.json", `{"version":2}`, "version"},
		{"denials/a.json", `{}`, "unknown kind"},
	} {
		if err := newIdentityExport().add(c[0], []byte(c[1])); err == nil || !strings.Contains(err.Error(), c[2]) || strings.Contains(err.Error(), "canary") {
			t.Errorf("%s: got %v, want %q", c[1], err, c[2])
		}
	}
}

func TestDirectoryMappingKeepsItsDN(t *testing.T) {
	const dn = "cn=a/b.json,dc=test"
	e := newIdentityExport()
	if err := e.add("policydb/sts-users/"+dn+".json", []byte(`{"version":1,"policy":"a,b"}`)); err != nil || e["stsuser_mappings.json"][dn] == nil {
		t.Errorf("got %v, %v", e["stsuser_mappings.json"], err)
	}
}

func TestBucketSettingsOfMinIO(t *testing.T) {
	for _, release := range []string{"2023", "2025"} {
		v, _ := openSettingsSample(t, release)
		s, err := v.BucketSettings(t.Context(), "docs")
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(slices.Sorted(maps.Keys(s.Documents)), s.Quota, s.Created.Year()); got != "[lifecycle object-lock policy tagging versioning] 1073741824 2026" {
			t.Errorf("%s: got %s", release, got)
		}
	}
	header := []byte{1, 0, 1, 0, 0x81}
	if s, err := parseBucketSettings(msgp.AppendBool(msgp.AppendString(header, "LockEnabled"), true)); err != nil || len(s.Documents) != 2 {
		t.Errorf("old object lock: got %v, %v", s, err)
	}
	if _, err := parseBucketSettings(msgp.AppendBytes(msgp.AppendString(header, "NewConfigXML"), []byte("<a/>"))); !errors.Is(err, ErrUnsupported) {
		t.Errorf("unknown setting: got %v", err)
	}
}

func TestCheckConfigNamesTiersAndSites(t *testing.T) {
	v, _ := openSettingsSample(t, "tiered")
	if err := v.CheckConfig(t.Context()); !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "COLD") || !strings.Contains(err.Error(), "site replication") {
		t.Errorf("got %v", err)
	}
	v, _ = openSettingsSample(t, "untiered")
	if err := v.CheckConfig(t.Context()); err != nil {
		t.Errorf("after their removal: %v", err)
	}
	if files, err := v.Identities(t.Context()); err != nil || string(files["svcaccts.json"]) != "{}" {
		t.Errorf("the other sites' account: got %s, %v", files["svcaccts.json"], err)
	}
}

func FuzzSettings(f *testing.F) {
	v, _ := openSettingsSample(f, "2025")
	for _, key := range []string{ConfigKey, "buckets/docs/.metadata.bin"} {
		content, err := v.ReadSystemObject(f.Context(), key)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(content)
	}
	f.Add([]byte(`{"site":{"_":[{"key":"region","value":"eu"}]}}`))
	f.Add([]byte("\x01\x00\x02\x00\x81\xa5Tiers\x81\xa1A\x80"))
	f.Fuzz(func(_ *testing.T, content []byte) {
		ParseConfig(content, v.masterKey)
		parseBucketSettings(content)
		parseTierNames(content)
	})
}

func FuzzIdentities(f *testing.F) {
	f.Add(`{"parent":"p","sa-policy":"embedded-policy","sessionPolicy":"e30="}`)
	f.Add(`{"version":1,"status":"enabled","policy":"a","credentials":{"secretKey":"s","status":"on"}}`)
	f.Fuzz(func(t *testing.T, text string) {
		for _, kind := range identityKinds {
			for _, file := range []string{text, serviceAccountFile(text)} {
				if entry, err := kind.convert("a", []byte(file)); err == nil {
					if _, err := json.Marshal(entry); err != nil {
						t.Error(err)
					}
				}
			}
		}
	})
}
