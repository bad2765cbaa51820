package admin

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
		rows = append(rows, permissions.Row{API: "Administration", Route: method + " " + Prefix + route, Permission: permissions.Operator, Resource: "cluster"})
	}
	return rows
}
