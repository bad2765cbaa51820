package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"text/template"

	"holdfast/api/admin"
	"holdfast/api/permissions"
	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/servertest"
)

const permissionsPage = "../../docs/reference/generated/rights.md"

// permissionTable is the table of permissions for one API in docs/reference/generated/rights.md.
type permissionTable struct {
	Name string
	Rows []permissionRow
}

// permissionRow lists the routes of an API that require one permission.
type permissionRow struct{ Right, On, Routes string }

// TestRightsPageIsUpToDate checks docs/reference/generated/rights.md against the routes of a running server. To
// regenerate the page, run:
//
//	go test ./cmd/holdfast -run TestRightsPage -update
func TestRightsPageIsUpToDate(t *testing.T) {
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Console = true
	r := f.Start(t)
	var page bytes.Buffer
	if err := template.Must(template.ParseFiles("testdata/rights.tmpl")).Execute(&page, buildPermissionTables(t, r.Permissions)); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(permissionsPage, page.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(permissionsPage)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, page.Bytes()) {
		t.Error("docs/reference/generated/rights.md is out of date. Run: go test ./cmd/holdfast -run TestRightsPage -update")
	}
}

func buildPermissionTables(t *testing.T, rows []permissions.Row) (tables []permissionTable) {
	for _, row := range rows {
		if row.API == "" || row.Route == "" || row.Permission == "" || row.Resource == "" {
			t.Errorf("route is missing its permission or resource: %+v", row)
		}
		if len(row.Headers) > 0 {
			row.Permission += " for `" + strings.ToLower(strings.Join(row.Headers, "`, `")) + "`"
		}
		at := slices.IndexFunc(tables, func(a permissionTable) bool { return a.Name == row.API })
		if at < 0 {
			at, tables = len(tables), append(tables, permissionTable{Name: row.API})
		}
		lines := &tables[at].Rows
		i := slices.IndexFunc(*lines, func(l permissionRow) bool { return l.Right == row.Permission && l.On == row.Resource })
		switch {
		case i < 0:
			*lines = append(*lines, permissionRow{row.Permission, row.Resource, row.Route})
		// a route can appear more than once
		case !slices.Contains(strings.Split((*lines)[i].Routes, ", "), row.Route):
			(*lines)[i].Routes += ", " + row.Route
		}
	}
	if len(tables) != 8 {
		t.Errorf("the server has %d APIs, want 8", len(tables))
	}
	for _, table := range tables {
		slices.SortStableFunc(table.Rows, func(a, b permissionRow) int { return strings.Compare(a.Right, b.Right) })
	}
	return tables
}

// waitForAdministrators waits until a new server has raised its protocol level.
func waitForAdministrators(t *testing.T, r *servertest.Server) {
	t.Helper()
	servertest.Eventually(t, "the protocol level", func() bool {
		var u operations.Upgrade
		_, text := r.SendRequest(t, servertest.Root, "s3", "GET", admin.Prefix+"upgrade", "")
		return json.Unmarshal([]byte(text), &u) == nil && release.Level(u.Level) >= release.NamedAdministrators
	})
}

// A new admin route must declare its action.
func TestEveryAdminRouteDeclaresAnAction(t *testing.T) {
	r := servertest.New(t, 1, erasure.Scheme{}).Start(t)
	waitForAdministrators(t, r)
	everything := servertest.PolicyDocument(`{"Effect":"Allow","Action":["*","admin:*"],"Resource":"*"}`)
	// The wildcard policy must make no difference. Each caller has the routes of the previous one.
	callers := []sigv4.Credentials{{}, r.CreateUser(t, "all", everything)}
	for _, name := range []string{policy.ClusterViewer, policy.ClusterOperator} {
		callers = append(callers, r.CreateUser(t, name, everything))
		r.CallIAM(t, "AttachUserPolicy", "UserName", name, "PolicyArn", "arn:aws:iam::aws:policy/"+name)
	}
	firstAllowed := map[string]int{policy.ClusterViewer: 2, policy.ClusterOperator: 3, permissions.RootOnly: 4}
	listed := make([]admin.CallerPermissions, len(callers))
	for i := 1; i < len(callers); i++ {
		if _, text := r.SendRequest(t, callers[i], "s3", "GET", admin.Prefix+"permissions", ""); json.Unmarshal([]byte(text), &listed[i]) != nil || listed[i].Root {
			t.Fatalf("permissions of caller %d: %s", i, text)
		}
	}
	for _, row := range r.Permissions {
		if strings.Contains(row.Route, "/secret") || strings.HasSuffix(row.Route, "/revive") || strings.HasSuffix(row.Route, "/accounts/export") {
			if row.Resource != permissions.RootOnly {
				t.Errorf("%s must require root", row.Route)
			}
		}
		first, isAdminRoute := firstAllowed[row.Resource]
		if !isAdminRoute {
			continue
		}
		if row.Permission == permissions.Undeclared {
			t.Errorf("%s declares no action", row.Route)
		}
		method, target, _ := strings.Cut(row.Route, " ")
		route, native := strings.CutPrefix(target, admin.Prefix)
		if target = strings.Replace(target, "BUCKET", "bucket", 1); native {
			target += "?unknown=1" // rejected after authorization, so that the route has no effect
		}
		for i, key := range callers {
			allowed := i >= first
			if native && slices.Contains(listed[i].Routes, method+" "+route) != allowed {
				t.Errorf("%s: GET permissions is wrong for caller %d", row.Route, i)
			}
			if allowed && !native && (i > first || strings.HasSuffix(target, "/trace")) { // slow or endless
				continue
			}
			if code, text := r.SendRequest(t, key, "s3", method, target, ""); (code != http.StatusForbidden) != allowed {
				t.Errorf("%s by caller %d: %d %s", row.Route, i, code, text)
			}
		}
	}
}
