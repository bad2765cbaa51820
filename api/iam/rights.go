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
		row := rights.Row{API: strings.ToUpper(service), Route: action, Right: service + ":NAME of the operation", On: "what the request names, in the own account"}
		switch {
		case op.open:
			row.Right, row.On = "a token of an identity provider, by the role's trust policy", "role"
		case action == "AssumeRole":
			row.Right, row.On = "sts:AssumeRole, and the role's trust policy; without a role any access key", "role, or the caller"
		case op.free:
			row.Right, row.On = "any credentials", "the caller"
		}
		rows = append(rows, row)
	}
	return rows
}
