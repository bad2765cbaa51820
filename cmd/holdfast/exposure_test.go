package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/api/admin"
	"holdfast/api/console"
	"holdfast/api/permissions"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/server"
)

// No shipped file may contain a password or cluster secret that the server would accept.
func TestAttack_A13_ShippedFilesContainNoUsableSecret(t *testing.T) {
	seen := 0
	for _, pattern := range []string{"../../*.md", "../../*.yml", "../../Dockerfile", "../../docs/*", "../../scripts/*/*"} {
		files, _ := filepath.Glob(pattern)
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				continue // a directory
			}
			for _, m := range regexp.MustCompile(`HOLDFAST_(ROOT_PASSWORD|CLUSTER_SECRET)\s*[=:]\s*("[^"\n]*"|'[^'\n]*'|[^\s"']+)`).FindAllStringSubmatch(string(text), -1) {
				seen++
				value := strings.Trim(m[2], `"'`)
				if strings.HasPrefix(value, "$") {
					continue // generated or supplied at run time
				}
				_, root := secret.NewRoot("admin", value)
				if _, shared := secret.Parse(value); root == nil || shared == nil {
					t.Errorf("%s contains a usable %s", file, m[1])
				}
			}
		}
	}
	if seen < 5 {
		t.Errorf("found only %d secret assignments, want at least 5", seen)
	}
}

// The golden file lists every route under /-/, and who may use it.
// No route may leak secrets or the process environment.
func TestAttack_A12_OperationalRoutesAreListedAndProtected(t *testing.T) {
	t.Setenv("HOLDFAST_CANARY", "canary-of-the-environment")
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Console = true
	r := f.Start(t)
	setAdminEnv(t, r)
	made, _ := createAccountClient(t, r, "create", "research")
	shared, err := os.ReadFile(filepath.Join(f.Dir, "cluster.secret"))
	if err != nil {
		t.Fatal(err)
	}
	unauthorized := map[string]sigv4.Credentials{"nobody": {}, "another root": {AccessKey: made.AccessKey, SecretKey: made.SecretKey},
		"a user": r.CreateUser(t, "all", servertest.PolicyDocument(`{"Effect":"Allow","Action":"*","Resource":"*"}`))}
	canaries := []string{"canary", servertest.Root.SecretKey, strings.TrimSpace(string(shared)), made.SecretKey, "goroutine "}
	check := func(what, text string) {
		for _, c := range canaries {
			if strings.Contains(text, c) {
				t.Errorf("%s leaks a secret", what)
			}
		}
	}
	var routes []string
	for _, open := range []string{"live everybody", "ready everybody", "oidc everybody", "metrics bearers of the metrics token; this machine, if none is set"} {
		name, _, _ := strings.Cut(open, " ")
		_, text := r.SendRequest(t, sigv4.Credentials{}, "s3", "GET", server.OperationsPrefix+name, "")
		check(name, text)
		routes = append(routes, "GET "+server.OperationsPrefix+open)
	}
	_, page := r.SendRequest(t, sigv4.Credentials{}, "s3", "GET", console.Prefix+"config.json", "")
	check("the console", page)
	routes = append(routes, "GET "+console.Prefix+" everybody, with --console")
	for _, row := range r.Permissions {
		c := row.Route
		method, what, isAdminRoute := strings.Cut(c, " "+admin.Prefix)
		if !isAdminRoute {
			continue
		}
		for who, key := range unauthorized {
			if code, text := r.SendRequest(t, key, "s3", method, admin.Prefix+what, ""); code != http.StatusForbidden && (row.Resource != permissions.AnySignedCaller || who == "nobody") {
				t.Errorf("%s by %s: %d %s", c, who, code, text)
			}
		}
		if method == http.MethodGet {
			code, text := r.SendRequest(t, servertest.Root, "s3", method, admin.Prefix+what, "")
			if check(c, text); code == http.StatusForbidden || code == http.StatusNotFound && !strings.Contains(text, "NoSuchBucket") && !strings.Contains(text, "holdfast admin import source add") {
				t.Errorf("%s by the root: %d %s", c, code, text)
			}
		}
		routes = append(routes, c+" "+row.Resource)
	}
	for _, path := range []string{"debug/pprof/", "debug/vars", "env", "bootstrap", "admin/v2/status", "admin/", "admin", "..%2flive", ""} {
		for _, method := range []string{"GET", "PUT", "POST"} { // objects cannot be stored under /-/ either
			if code, text := r.SendRequest(t, servertest.Root, "s3", method, server.OperationsPrefix+path, ""); code != http.StatusNotFound && code != http.StatusMethodNotAllowed {
				t.Errorf("%s /-/%s: %d %s", method, path, code, text)
			}
		}
	}
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", "/debug/pprof/", nil)); pattern != "" {
		t.Errorf("the profiler is registered at %s", pattern)
	}
	checkGolden(t, "port", strings.Join(routes, "\n")+"\n")
}
