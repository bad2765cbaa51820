package server

import (
	"maps"
	"net/http"
	"slices"

	"holdfast/api/rights"
)

// permissionLister is an API handler that can list the permissions its routes require.
type authority interface {
	http.Handler
	Rights() []rights.Row
}

// routePermissions returns the permission required by each route on the client port.
func (f *front) rights() (rows []rights.Row) {
	pages := f.operations.pages()
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		rows = append(rows, rights.Row{API: "Operation", Route: "GET " + OperationsPrefix + name, Right: pages[name].right, On: "node"})
	}
	for _, from := range slices.Sorted(maps.Keys(minioHealth)) {
		rows = append(rows, rights.Row{API: "Operation", Route: "GET " + from, Right: "everybody", On: "node"})
	}
	h := f.running.Load()
	if h == nil {
		return rows
	}
	for _, handler := range []http.Handler{h.s3, h.iam, h.admin} {
		if a, ok := handler.(authority); ok {
			rows = append(rows, a.Rights()...)
		}
	}
	return rows
}
