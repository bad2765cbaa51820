package main

import (
	"bytes"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"text/template"

	"holdfast/api/permissions"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
)

const permissionsPage = "../../docs/rights.md"

// permissionTable is the table of permissions for one API in docs/rights.md.
type permissionTable struct {
	Name string
	Rows []permissionRow
}

// permissionRow lists the routes of an API that require one permission.
type permissionRow struct{ Right, On, Routes string }

// TestRightsPageIsUpToDate checks docs/rights.md against the routes of a running server. To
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
		t.Error("docs/rights.md is out of date. Run: go test ./cmd/holdfast -run TestRightsPage -update")
	}
	checkOperatorRoutesDenied(t, r)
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

// checkOperatorRoutesDenied checks that operator-only routes deny both anonymous requests and a
// user whose policy allows everything.
func checkOperatorRoutesDenied(t *testing.T, r *servertest.Server) {
	user := r.CreateUser(t, "all", servertest.PolicyDocument(`{"Effect":"Allow","Action":"*","Resource":"*"}`))
	for _, row := range r.Permissions {
		if row.Permission != permissions.Operator {
			continue
		}
		method, target, _ := strings.Cut(row.Route, " ")
		for _, key := range []sigv4.Credentials{user, {}} {
			if code, text := r.SendRequest(t, key, "s3", method, strings.Replace(target, "BUCKET", "bucket", 1), ""); code != http.StatusForbidden {
				t.Errorf("%s %s by a non-operator: %d %s", row.API, row.Route, code, text)
			}
		}
	}
}
