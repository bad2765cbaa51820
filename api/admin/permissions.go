package admin

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"holdfast/api/auditing"
	"holdfast/api/permissions"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// permissionsRoute is the only route that every authenticated caller may use.
const permissionsRoute = "GET permissions"

// CallerPermissions is the response to GET permissions. It describes the caller's access to this
// API.
type CallerPermissions struct {
	Root    bool     `json:"root"`
	Actions []string `json:"actions"`
	Routes  []string `json:"routes"` // such as "POST drives/drain"
}

// callerKey is the context key for the caller of a request.
type callerKey struct{}

// caller is an authenticated request.
type caller struct {
	request  *http.Request
	identity sigv4.Identity
	root     bool
}

func callerFromContext(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller) // set by authorize
	return c
}

// authorize checks that the caller may use a route, and returns the request with the caller in its
// context. If access is denied, it writes the response and returns nil.
func (s *Server) authorize(w http.ResponseWriter, r *http.Request, route string, identity sigv4.Identity) *http.Request {
	name := r.Method + " " + route
	if r.Method == http.MethodHead {
		name = http.MethodGet + " " + route
	}
	_, exists := s.calls[name]
	// Skip the check for unknown routes if the caller is an administrator, so that the response
	// reports the unknown route instead of AccessDenied.
	if open := name == permissionsRoute || !exists && access.From(identity).IsAdministrator(); !open {
		if denial := s.gate().DenialMessage(r, identity, routeActions[name]); denial != "" {
			auditing.EntryFromContext(r.Context()).MissingAction = routeActions[name]
			writeError(w, http.StatusForbidden, "AccessDenied", denial)
			return nil
		}
	}
	return r.WithContext(context.WithValue(r.Context(), callerKey{}, caller{r, identity, s.gate().SignedByRoot(identity)}))
}

func (s *Server) gate() permissions.Gate {
	return permissions.Gate{IsRoot: s.cfg.IsOperator, ClientInfo: s.cfg.ClientInfo, Now: s.cfg.Now}
}

func (s *Server) callerPermissions(ctx context.Context, _ url.Values) (any, error) {
	c := callerFromContext(ctx)
	p := CallerPermissions{Root: c.root, Actions: []string{}, Routes: []string{}}
	for _, name := range slices.Sorted(maps.Keys(s.calls)) {
		action := routeActions[name]
		if name == permissionsRoute || s.gate().DenialMessage(c.request, c.identity, action) != "" {
			continue
		}
		if p.Routes = append(p.Routes, name); action != "" && !slices.Contains(p.Actions, action) {
			p.Actions = append(p.Actions, action)
		}
	}
	slices.Sort(p.Actions)
	return p, nil
}

// Permissions lists the permission that each endpoint requires.
func (s *Server) Permissions() []permissions.Row {
	var rows []permissions.Row
	for _, name := range slices.Sorted(maps.Keys(s.calls)) {
		method, route, _ := strings.Cut(name, " ")
		row := permissions.AdminRow("Administration", method+" "+Prefix+route, routeActions[name])
		if name == permissionsRoute {
			row.Permission, row.Resource = "none", permissions.AnySignedCaller
		}
		rows = append(rows, row)
	}
	return rows
}
