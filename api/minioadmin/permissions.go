package minioadmin

import (
	"maps"
	"net/http"
	"slices"
	"strings"

	"holdfast/api/auditing"
	"holdfast/api/permissions"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// authorize verifies the signature of r and checks that the caller may use the route. self is the
// caller if it may use the route only for its own access keys.
func (s *Server) authorize(r *http.Request, route string) (identity sigv4.Identity, payload sigv4.Payload, self *access.Identity, err error) {
	identity, payload, err = s.verifier.Verify(r)
	auditing.SetAdminCall(r, auditing.CallName("minio", route), identity, err == nil && s.gate.SignedByRoot(identity), s.cfg.Credentials)
	c, exists := s.calls[r.Method+" "+route]
	switch {
	case err != nil:
	case identity.Anonymous:
		err = newAPIError(http.StatusForbidden, "AccessDenied", "Sign the request with the credentials of root or an administrator.")
	case !exists && (access.From(identity).IsAdministrator() || access.From(identity).IsDirectorySignIn()): // clients must learn that a route or an API version does not exist
	default:
		if denial := s.gate.DenialMessage(r, identity, c.action); denial != "" && s.gate.AllowsOwnKeys(r, identity, c.ownKeys) {
			self = access.From(identity)
		} else if denial != "" {
			auditing.EntryFromContext(r.Context()).MissingAction = c.action
			err = newAPIError(http.StatusForbidden, "AccessDenied", "%s", denial)
		}
	}
	return identity, payload, self, err
}

// Permissions lists the permission that each endpoint requires.
func (s *Server) Permissions() []permissions.Row {
	var rows []permissions.Row
	for _, name := range slices.Sorted(maps.Keys(s.calls)) {
		method, route, _ := strings.Cut(name, " ")
		path := Prefix + "v3/" + route
		if strings.HasPrefix(route, "?") {
			path = "/BUCKET" + route
		}
		rows = append(rows, permissions.AdminRow("MinIO's administration", method+" "+path, s.calls[name].action))
	}
	return rows
}
