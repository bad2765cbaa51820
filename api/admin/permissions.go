package admin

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
		rows = append(rows, rights.Row{API: "Administration", Route: method + " " + Prefix + route, Permission: rights.Operator, Resource: "cluster"})
	}
	return rows
}
