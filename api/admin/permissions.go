package admin

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"holdfast/api/auditing"
	"holdfast/api/permissions"
	"holdfast/identity/access"
)

// CallerPermissions is the response to GET permissions. It describes the caller's access to this
// API.
type CallerPermissions struct {
	Root    bool     `json:"root"`
	Actions []string `json:"actions"`
	Routes  []string `json:"routes"` // such as "POST drives/drain"
}

func (s *Server) gate() permissions.Gate {
	return permissions.Gate{IsRoot: s.cfg.IsOperator, ClientInfo: s.cfg.ClientInfo, Now: s.cfg.Now}
}

// authorize reports whether the caller may use the route. If not, it writes the response.
func (c *call) authorize() bool {
	action, open := "", false
	if c.route != nil {
		action, open = c.route.action, c.route.is(anyCaller)
	} else {
		// Let an administrator see that the route is unknown, instead of AccessDenied.
		open = access.From(c.identity).IsAdministrator()
	}
	if open {
		return true
	}
	denial, requires := c.gate().Denial(c.request, c.identity, action)
	if denial != "" {
		auditing.EntryFromContext(c.request.Context()).MissingAction = action
		auditing.SetError(c.writer, "AccessDenied")
		writeJSON(c.writer, http.StatusForbidden, map[string]string{"code": "AccessDenied", "message": denial, "requires": requires})
	}
	return denial == ""
}

// GetPermissions returns the routes and actions that the caller may use.
var GetPermissions = declare("GET permissions", "", func(_ context.Context, c *call, _ None) (CallerPermissions, error) {
	p := CallerPermissions{Root: c.root, Actions: []string{}, Routes: []string{}}
	for _, name := range slices.Sorted(maps.Keys(c.routes)) {
		r := c.routes[name]
		if r.is(anyCaller) || c.gate().DenialMessage(c.request, c.identity, r.action) != "" {
			continue
		}
		if p.Routes = append(p.Routes, name); r.action != "" && !slices.Contains(p.Actions, r.action) {
			p.Actions = append(p.Actions, r.action)
		}
	}
	slices.Sort(p.Actions)
	return p, nil
}, anyCaller)

// Permissions lists the permission that each endpoint requires.
func (s *Server) Permissions() []permissions.Row {
	var rows []permissions.Row
	for _, name := range slices.Sorted(maps.Keys(s.routes)) {
		r := s.routes[name]
		row := permissions.AdminRow("Administration", strings.Replace(name, " ", " "+Prefix, 1), r.action)
		if row.Params = r.params; r.is(anyCaller) {
			row.Permission, row.Resource = "none", permissions.AnySignedCaller
		}
		rows = append(rows, row)
	}
	return rows
}
