package iam

import (
	"maps"
	"slices"
	"strings"

	"holdfast/api/rights"
)

// Permissions lists the permission required by each operation.
func (s *Server) Rights() []rights.Row {
	var rows []rights.Row
	for _, name := range slices.Sorted(maps.Keys(s.ops)) {
		op := s.ops[name]
		service, action, _ := strings.Cut(name, " ")
		row := rights.Row{API: strings.ToUpper(service), Route: action, Right: service + ":NAME of the operation", On: "the requested resource, in the caller's account"}
		switch {
		case op.open:
			row.Right, row.On = "an identity provider token that the role's trust policy accepts", "role"
		case action == "AssumeRole":
			row.Right, row.On = "sts:AssumeRole and the role's trust policy; without a role, any access key", "role, or the caller"
		case op.free:
			row.Right, row.On = "any credentials", "the caller"
		}
		rows = append(rows, row)
	}
	return rows
}
