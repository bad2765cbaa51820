package minioadmin

import (
	"maps"
	"slices"
	"strings"

	"holdfast/api/permissions"
)

// Permissions lists the permission that each endpoint requires.
func (s *Server) Permissions() []permissions.Row {
	var rows []permissions.Row
	for _, name := range slices.Sorted(maps.Keys(s.calls)) {
		method, route, _ := strings.Cut(name, " ")
		path := Prefix + "v3/" + route
		if strings.HasPrefix(route, "?") {
			path = "/BUCKET" + route
		}
		rows = append(rows, permissions.Row{API: "MinIO's administration", Route: method + " " + path, Permission: permissions.Operator, Resource: "cluster"})
	}
	return rows
}
