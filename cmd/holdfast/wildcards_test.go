package main

import (
	"crypto/md5"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/servertest"
)

const wildcardDecisions = "testdata/wildcards.txt"

// Users' policies already contain wildcards that match every action added later. Admin actions are
// exempt, because no wildcard grants them.
func TestEveryActionHasWildcardDecision(t *testing.T) {
	text, err := os.ReadFile(wildcardDecisions)
	if err != nil {
		t.Fatal(err)
	}
	decided := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		action, prerequisite, _ := strings.Cut(strings.TrimSpace(line), " requires ")
		if decided[action] = true; policy.Prerequisite(action) != prerequisite {
			t.Errorf("%s: policy.Prerequisite returns %q, but %s specifies %q", action, policy.Prerequisite(action), wildcardDecisions, prerequisite)
		}
	}
	constants, err := os.ReadFile("../../identity/policy/actions.go")
	if err != nil {
		t.Fatal(err)
	}
	used := string(constants)
	for _, row := range servertest.New(t, 1, erasure.Scheme{}).Start(t).Permissions {
		used += " " + strings.Replace(row.Permission, "iam:NAME", "iam:"+row.Route, 1)
	}
	for _, action := range regexp.MustCompile(`\b(s3|kms|iam|sts):[A-Z][A-Za-z]+\b\*?`).FindAllString(used, -1) {
		if !decided[action] && !strings.HasSuffix(action, "*") {
			decided[action] = true
			t.Errorf("existing wildcards would grant the new action %s; follow the instructions in %s", action, wildcardDecisions)
		}
	}
}

// repeatedKeyHeaders returns the SSE-C headers for a key that repeats one character. The prefix is
// "x-amz-" or "x-amz-copy-source-".
func repeatedKeyHeaders(prefix, character string) []string {
	key := []byte(strings.Repeat(character, 32))
	sum := md5.Sum(key)
	prefix += "server-side-encryption-customer-"
	return []string{prefix + "algorithm", "AES256", prefix + "key", base64.StdEncoding.EncodeToString(key), prefix + "key-md5", base64.StdEncoding.EncodeToString(sum[:])}
}

func TestWildcardCannotRotateUndeletableVersion(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	servertest.Eventually(t, "the protocol level", func() bool {
		var u operations.Upgrade
		_, text := r.SendRequest(t, servertest.Root, "s3", "GET", admin.Prefix+"upgrade", "")
		return json.Unmarshal([]byte(text), &u) == nil && release.Level(u.Level) >= release.KeyRotation
	})
	send := func(who sigv4.Credentials, want int, method, target, body string, headers ...string) string {
		t.Helper()
		status, text := r.SendRequest(t, who, "s3", method, target, body, headers...)
		if status != want {
			t.Errorf("%s %s: status %d, want %d: %s", method, target, status, want, text)
		}
		return text
	}
	ownerKey := repeatedKeyHeaders("x-amz-", "o")
	rotation := slices.Concat(repeatedKeyHeaders("x-amz-copy-source-", "o"), repeatedKeyHeaders("x-amz-", "a"))
	for i, test := range []struct {
		versioned, current bool // current omits the version ID from the request
		deny               string
		want               int
	}{
		{true, false, `"Action":"s3:DeleteObjectVersion"`, http.StatusForbidden},
		{true, true, `"Action":"s3:DeleteObjectVersion"`, http.StatusForbidden},
		{true, false, `"Action":"s3:DeleteObject"`, http.StatusOK},
		{true, true, `"Action":"s3:DeleteObjectVersion","Condition":{"StringEquals":{"s3:VersionId":"ID"}}`, http.StatusForbidden},
		{true, true, `"Action":"s3:DeleteObjectVersion","Condition":{"StringNotEquals":{"s3:VersionId":"ID"}}`, http.StatusOK},
		{false, false, `"Action":"s3:DeleteObject"`, http.StatusForbidden},
		{false, false, `"Action":"s3:DeleteObjectVersion"`, http.StatusOK},
	} {
		name := fmt.Sprint("vault", i)
		object := "/" + name + "/backup"
		send(servertest.Root, http.StatusOK, "PUT", "/"+name, "")
		if test.versioned {
			send(servertest.Root, http.StatusOK, "PUT", "/"+name+"?versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
		}
		send(servertest.Root, http.StatusOK, "PUT", object, "data", ownerKey...)
		version := servertest.XMLElement(send(servertest.Root, http.StatusOK, "GET", "/"+name+"?versions", ""), "VersionId")
		app := r.CreateUser(t, name, servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`,
			`{"Effect":"Deny","Resource":"*",`+strings.Replace(test.deny, "ID", version, 1)+`}`))

		simulated := send(servertest.Root, http.StatusOK, "GET", admin.Prefix+"policy/simulate?action=s3:UpdateObjectEncryption&user="+name+"&resource="+object[1:], "")
		if strings.Contains(simulated, "A wildcard grants") != (test.want == http.StatusForbidden) {
			t.Errorf("%+v: the simulator disagrees: %s", test, simulated)
		}
		target := object + "?encryption"
		if !test.current {
			target += "&versionId=" + version
		}
		response := send(app, test.want, "PUT", target, "", rotation...)
		if test.want == http.StatusOK {
			continue
		}
		if !strings.Contains(response, "only together with s3:DeleteObject") {
			t.Errorf("%+v: the error omits the cause: %s", test, response)
		}
		if test.versioned { // a copy onto itself must add a version instead of changing this one
			send(app, http.StatusOK, "PUT", object, "", append(rotation, "x-amz-copy-source", object+"?versionId="+version)...)
		}
		send(servertest.Root, http.StatusOK, "GET", object+"?versionId="+version, "", ownerKey...)
	}

	app := r.CreateUser(t, "writer", servertest.PolicyDocument(`{"Effect":"Allow","NotAction":"s3:PutEncryptionConfiguration","Resource":"*"}`))
	for _, change := range []string{"register-customer-key=a", "retire-customer-key=a", "enforce-customer-keys=false"} {
		send(app, http.StatusForbidden, "POST", "/vault0?"+change, "", ownerKey...)
	}
}
