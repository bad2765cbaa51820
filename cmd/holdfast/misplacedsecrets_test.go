package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"holdfast/api/admin"
	"holdfast/cli/servercmd"
	"holdfast/cluster/diagnostics"
	"holdfast/erasure"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/trace"
)

const misplacedSecret = "CanaryPassword"

// The output of a server that fails to start is its log.
func TestServerErrorsOmitMisplacedSecrets(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(secret.EnvUser, "operator")
	t.Setenv(secret.EnvPassword, "operator-password")
	vault := []string{"--vault-address=https://127.0.0.1:1", "--vault-key=k"}
	requires := map[string][]string{
		"tls-cert": {"--tls-key=token.txt"}, "tls-key": {"--tls-cert=token.txt"}, "oidc-issuer": {"--oidc-client-id=c"},
		"vault-token-file": vault, "vault-secret-id-file": append(vault[:2:2], "--vault-role-id=r"),
		"vault-ca": append(vault[:2:2], "--vault-token-file=token.txt"), "vault-address": {"--vault-key=k", "--vault-token-file=token.txt"},
	}
	if err := os.WriteFile("token.txt", []byte("token\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	check := func(args ...string) {
		t.Helper()
		code, stdout, stderr := runHoldfast(t, slices.Concat([]string{"server", "--data=data", "--address=127.0.0.1:0"}, args)...)
		if code == 0 || strings.Contains(stdout+stderr, misplacedSecret) {
			t.Errorf("%s: exit %d: %s%s", args, code, stdout, stderr)
		}
	}
	values := map[string][]string{
		"file": {misplacedSecret, "/" + misplacedSecret + "/a+b=", strings.Repeat(misplacedSecret, 100)},
		"URL":  {"https://admin:" + misplacedSecret + "@127.0.0.1:1", "https://admin:/" + misplacedSecret + "@127.0.0.1:1", "127.0.0.1:1/?token=" + misplacedSecret},
	}
	servercmd.NewServerCmd("").Flags().VisitAll(func(f *pflag.Flag) {
		valueType, _ := pflag.UnquoteUsage(f)
		switch f.Name {
		case "bootstrap": // the server starts without this file
			return
		case "join":
			valueType = "URL"
		}
		for _, value := range values[valueType] {
			check(append(requires[f.Name], "--"+f.Name+"="+value)...)
		}
	})
	t.Setenv(secret.EnvUser, "")
	t.Setenv(secret.EnvPassword, "")
	t.Setenv("MINIO_ROOT_USER", "operator")
	t.Setenv("MINIO_ROOT_PASSWORD_FILE", misplacedSecret)
	check()
}

func TestAdminErrorsOmitMisplacedSecrets(t *testing.T) {
	t.Setenv(secret.EnvUser, "operator")
	t.Setenv(secret.EnvPassword, "operator-password")
	for _, command := range []string{
		"status --endpoint https://admin:SECRET/@127.0.0.1:1", "status --endpoint admin:SECRET@127.0.0.1:1", "status --credentials-file SECRET",
		"status --access-key a --secret-key-file SECRET", "import source add old --url https://127.0.0.1:1 --credentials-file SECRET",
		"target add hook --kind webhook --url https://127.0.0.1:1 --target-credentials SECRET",
	} {
		args := strings.Fields("admin --endpoint https://127.0.0.1:1 " + strings.ReplaceAll(command, "SECRET", misplacedSecret))
		if code, stdout, stderr := runHoldfast(t, args...); code == 0 || strings.Contains(stdout+stderr, misplacedSecret) {
			t.Errorf("%s: exit %d: %s%s", command, code, stdout, stderr)
		}
	}
}

func createViewer(t *testing.T, r *servertest.Server) sigv4.Credentials {
	t.Helper()
	waitForAdministrators(t, r)
	viewer := r.CreateUser(t, "viewer", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:ListAllMyBuckets","Resource":"*"}`))
	r.CallIAM(t, "AttachUserPolicy", "UserName", "viewer", "PolicyArn", "arn:aws:iam::aws:policy/"+policy.ClusterViewer)
	return viewer
}

func TestViewerCannotReadMisplacedSecrets(t *testing.T) {
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Audit.Dir, f.Config.Bootstrap.Path = filepath.Join(f.Dir, "audit"), filepath.Join(f.Dir, "bootstrap.yaml")
	users := "users: {a: {access_keys: {access_key: a, secret_key_file: SECRET}}, b: {access_keys: {access_key: b, secret_key_file:SECRET}}}"
	if err := os.WriteFile(f.Config.Bootstrap.Path, []byte(strings.ReplaceAll(users, "SECRET", misplacedSecret)), 0o600); err != nil {
		t.Fatal(err)
	}
	r := f.Start(t)
	viewer := createViewer(t, r)
	asRoot := func(want int, service, method, target, body string, headers ...string) string {
		t.Helper()
		status, text := r.SendRequest(t, servertest.Root, service, method, target, body, headers...)
		if status != want {
			t.Errorf("%s %s: status %d, want %d: %s", method, target, status, want, text)
		}
		return text
	}
	for _, password := range []string{misplacedSecret, "12/" + misplacedSecret, "a b?" + misplacedSecret} {
		address := "https://localhost-admin:" + password + "@127.0.0.1:1"
		asRoot(http.StatusBadRequest, "s3", "POST", admin.Prefix+"imports/sources/add?source=old&url="+url.QueryEscape(address), `{"access_key":"a","secret_key":"b"}`)
		for _, kind := range []string{"webhook", "s3"} {
			asRoot(http.StatusBadRequest, "s3", "POST", admin.Prefix+"targets/add?target=t&kind="+kind, fmt.Sprintf(`{"url":%q}`, address))
		}
		form := "Action=CreateOpenIDConnectProvider&Version=2010-05-08&ClientIDList.member.1=c&Url=" + url.QueryEscape(address)
		asRoot(http.StatusBadRequest, "iam", "POST", "/", form, "Content-Type", "application/x-www-form-urlencoded")
		if status, _ := r.SendRequest(t, viewer, "iam", "POST", "/", form, "Content-Type", "application/x-www-form-urlencoded"); status != http.StatusForbidden {
			t.Errorf("the viewer's request to create a provider has status %d", status)
		}
	}
	asRoot(http.StatusNotFound, "s3", "POST", admin.Prefix+"targets/test?target="+url.QueryEscape("https://admin:"+misplacedSecret+"@127.0.0.1:1"), "")

	asRoot(http.StatusOK, "s3", "PUT", "/vault", "")
	asRoot(http.StatusNoContent, "s3", "PUT", "/vault?policy",
		servertest.PolicyDocument(`{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::vault/`+misplacedSecret+`/*"}`))
	if text := asRoot(http.StatusOK, "s3", "GET", admin.Prefix+"buckets/access?name=vault", ""); !strings.Contains(text, misplacedSecret) {
		t.Errorf("root cannot see the prefix: %s", text)
	}
	simulation := url.Values{"user": {"anonymous"}, "action": {"s3:GetObject"}, "resource": {"vault/" + misplacedSecret + "/a"}, "context": {`{"aws:Referer":["` + misplacedSecret + `"]}`}}
	asRoot(http.StatusOK, "s3", "GET", admin.Prefix+"policy/simulate?"+simulation.Encode(), "")

	places := map[string]string{}
	servertest.Eventually(t, "the audit entry of the simulation", func() bool {
		places["stored audit entries"] = asRoot(http.StatusOK, "s3", "GET", admin.Prefix+"audit?limit=1000", "")
		return strings.Contains(places["stored audit entries"], "policy/simulate")
	})
	for _, route := range []string{"status", "targets", "trace/recent", "buckets/access?name=vault"} {
		status, text := r.SendRequest(t, viewer, "s3", "GET", admin.Prefix+route, "")
		if places[route] = text; status != http.StatusOK {
			t.Errorf("%s: status %d", route, status)
		}
	}
	var members struct{ Nodes []diagnostics.Member }
	var bundle diagnostics.NodeFiles
	if _, text := r.SendRequest(t, viewer, "s3", "GET", admin.Prefix+"bundle", ""); json.Unmarshal([]byte(text), &members) != nil || len(members.Nodes) != 1 {
		t.Fatalf("bundle: %s", text)
	}
	if _, text := r.SendRequest(t, viewer, "s3", "GET", admin.Prefix+"bundle?milliseconds=0&node="+members.Nodes[0].ID, ""); json.Unmarshal([]byte(text), &bundle) != nil || len(bundle.Files) == 0 {
		t.Fatalf("bundle: %s", text)
	}
	for name, content := range bundle.Files {
		places["bundle file "+name] = string(content)
	}
	for place, text := range places {
		if at := strings.Index(text, misplacedSecret); at >= 0 {
			t.Errorf("the secret appears in %s: %s", place, text[max(0, at-100):at])
		}
	}
}

func TestViewerCannotOccupyAllTraces(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	viewer := createViewer(t, r)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	running := 0
	for i := range trace.MaxSubscriptions {
		q, err := http.NewRequestWithContext(ctx, "GET", "https://"+r.Address+[]string{admin.Prefix + "trace", "/minio/admin/v3/trace"}[i%2], nil)
		if err != nil {
			t.Fatal(err)
		}
		sigv4.Sign(q, viewer, "us-east-1", "s3", time.Now(), fmt.Sprintf("%x", sha256.Sum256(nil)))
		response, err := r.HTTP.Do(q)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if response.StatusCode == http.StatusOK {
			running++
		}
	}
	if status, text := r.SendRequest(t, servertest.Root, "s3", "GET", admin.Prefix+"trace", ""); status != http.StatusOK || running != trace.MaxListenerSubscriptions {
		t.Errorf("the viewer runs %d traces, and root gets status %d: %s", running, status, text)
	}
}
