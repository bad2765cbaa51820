package minioadmin

import (
	"maps"
	"slices"
	"strings"

	"holdfast/api/rights"
)

// Permissions lists the permission required by each call.
func (s *Server) Rights() []rights.Row {
	var rows []rights.Row
	for _, name := range slices.Sorted(maps.Keys(s.calls)) {
		method, what, _ := strings.Cut(name, " ")
		path := Prefix + "v3/" + what
		if strings.HasPrefix(what, "?") {
			path = "/BUCKET" + what
		}
		rows = append(rows, rights.Row{API: "MinIO's administration", Route: method + " " + path, Right: rights.Operator, On: "cluster"})
	}
	return rows
}
