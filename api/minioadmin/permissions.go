package minioadmin

import (
	"maps"
	"slices"
	"strings"

	"holdfast/api/rights"
)

// Permissions lists the permission required by each call.
func (s *Server) Permissions() []rights.Row {
	var rows []rights.Row
	for _, name := range slices.Sorted(maps.Keys(s.calls)) {
		method, route, _ := strings.Cut(name, " ")
		path := Prefix + "v3/" + route
		if strings.HasPrefix(route, "?") {
			path = "/BUCKET" + route
		}
		rows = append(rows, rights.Row{API: "MinIO's administration", Route: method + " " + path, Permission: rights.Operator, Resource: "cluster"})
	}
	return rows
}
