package main

import (
	"bytes"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"text/template"

	"holdfast/api/rights"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/server/servertest"
)

const rightsPage = "../../docs/rights.md"

// permissionTable is the table of permissions for one API in docs/rights.md.
type rightsOfAPI struct {
	Name string
	Rows []rightsLine
}

// permissionRow lists the routes of an API that require one permission.
type rightsLine struct{ Right, On, Routes string }

// TestRightsPageIsUpToDate checks docs/rights.md against the routes of a running server. To
// regenerate the page, run:
//
//	go test ./cmd/holdfast -run TestRightsPage -update
func TestRightsPageMatchesTheServer(t *testing.T) {
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Console = true
	r := f.Start(t)
	var page bytes.Buffer
	if err := template.Must(template.ParseFiles("testdata/rights.tmpl")).Execute(&page, tablesOfRights(t, r.Rights)); err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := os.WriteFile(rightsPage, page.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(rightsPage)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(want, page.Bytes()) {
		t.Error("docs/rights.md is out of date. Run: go test ./cmd/holdfast -run TestRightsPage -update")
	}
	strangersAreRefused(t, r)
}

func tablesOfRights(t *testing.T, rows []rights.Row) (tables []rightsOfAPI) {
	for _, row := range rows {
		if row.API == "" || row.Route == "" || row.Right == "" || row.On == "" {
			t.Errorf("route is missing its permission or resource: %+v", row)
		}
		if len(row.With) > 0 {
			row.Right += " for `" + strings.ToLower(strings.Join(row.With, "`, `")) + "`"
		}
		at := slices.IndexFunc(tables, func(a rightsOfAPI) bool { return a.Name == row.API })
		if at < 0 {
			at, tables = len(tables), append(tables, rightsOfAPI{Name: row.API})
		}
		lines := &tables[at].Rows
		i := slices.IndexFunc(*lines, func(l rightsLine) bool { return l.Right == row.Right && l.On == row.On })
		switch {
		case i < 0:
			*lines = append(*lines, rightsLine{row.Right, row.On, row.Route})
		// a route can appear more than once
		case !slices.Contains(strings.Split((*lines)[i].Routes, ", "), row.Route):
			(*lines)[i].Routes += ", " + row.Route
		}
	}
	if len(tables) != 8 {
		t.Errorf("the server has %d APIs, want 8", len(tables))
	}
	for _, table := range tables {
		slices.SortStableFunc(table.Rows, func(a, b rightsLine) int { return strings.Compare(a.Right, b.Right) })
	}
	return tables
}

// checkOperatorRoutesDenied checks that operator-only routes deny both anonymous requests and a
// user whose policy allows everything.
func strangersAreRefused(t *testing.T, r *servertest.Server) {
	user := r.User(t, "all", servertest.Statements(`{"Effect":"Allow","Action":"*","Resource":"*"}`))
	for _, row := range r.Rights {
		if row.Right != rights.Operator {
			continue
		}
		method, target, _ := strings.Cut(row.Route, " ")
		for _, key := range []sigv4.Credentials{user, {}} {
			if code, text := r.Ask(t, key, "s3", method, strings.Replace(target, "BUCKET", "bucket", 1), ""); code != http.StatusForbidden {
				t.Errorf("%s %s by a non-operator: %d %s", row.API, row.Route, code, text)
			}
		}
	}
}
