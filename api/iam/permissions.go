package iam

import (
	"maps"
	"slices"
	"strings"

	"holdfast/api/permissions"
)

// Permissions lists the permission required by each operation.
func (s *Server) Permissions() []permissions.Row {
	var rows []permissions.Row
	for _, name := range slices.Sorted(maps.Keys(s.ops)) {
		op := s.ops[name]
		service, action, _ := strings.Cut(name, " ")
		row := permissions.Row{API: strings.ToUpper(service), Route: action, Permission: service + ":NAME of the operation", Resource: "the requested resource, in the caller's account"}
		switch {
		case action == actionLDAP:
			row.Permission, row.Resource = "the password of a directory user who has a policy", "the user"
		case op.allowUnsigned:
			row.Permission, row.Resource = "an identity provider token that the role's trust policy accepts", "role"
		case action == "AssumeRole":
			row.Permission, row.Resource = "sts:AssumeRole and the role's trust policy; without a role, any access key", "role, or the caller"
		case op.skipAuthorization:
			row.Permission, row.Resource = "any credentials", "the caller"
		}
		rows = append(rows, row)
	}
	return rows
}
