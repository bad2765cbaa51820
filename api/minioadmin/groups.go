package minioadmin

import (
	"context"
	"net/http"
	"strings"

	"holdfast/identity/access"
)

// groupInfo returns a group in MinIO's format. When mc displays a user, it calls this endpoint for
// each of the user's groups.
func (s *Server) groupInfo(ctx context.Context, r *request) (any, error) {
	g, err := s.cfg.Users.Get(ctx, s.operatorAccountID(), access.Group, r.Get("group"))
	if err != nil {
		return nil, err
	}
	members, err := s.cfg.Users.Members(ctx, g)
	policies := strings.Join(attachedPolicyNames(g), ",")
	status := enabled
	if g.IsDisabled() {
		status = disabled
	}
	return map[string]any{"name": g.Name, "status": status, "members": entityNames(members), "policy": policies, "updatedAt": g.Created}, err
}

func (s *Server) listGroups(ctx context.Context, _ *request) (any, error) {
	all, err := s.cfg.Users.List(ctx, s.operatorAccountID(), access.Group, "")
	return entityNames(all), err
}

// entityNames returns the names of entities. The result is never nil, so that it is encoded as [].
func entityNames(entities []*access.Entity) []string {
	names := []string{}
	for _, e := range entities {
		names = append(names, e.Name)
	}
	return names
}

// getEntityExactCase returns the user or group with the given name, using a case-sensitive match.
// Names are case-sensitive in MinIO, but not in Holdfast.
func (s *Server) getEntityExactCase(ctx context.Context, k access.Kind, name string) (*access.Entity, error) {
	e, err := s.cfg.Users.Get(ctx, s.operatorAccountID(), k, name)
	if err != nil || e.Name == name {
		return e, err
	}
	code := "XMinioAdminNoSuchUser"
	if k == access.Group {
		code = "XMinioAdminNoSuchGroup"
	}
	return nil, newAPIError(http.StatusConflict, code, "The %s %q does not exist, but %q does. Names cannot differ only in case.", k, name, e.Name)
}

// updateGroup adds users to a group or removes them. Adding creates the group if necessary, and
// removing an empty list of users deletes the group. If a user does not exist, nothing is changed.
func (s *Server) updateGroup(ctx context.Context, r *request) (any, error) {
	var body struct {
		Group    string   `json:"group"`
		Members  []string `json:"members"`
		IsRemove bool     `json:"isRemove"`
	}
	if err := r.decode(&body); err != nil {
		return nil, err
	}
	for _, user := range body.Members {
		if _, err := s.getEntityExactCase(ctx, access.User, user); err != nil {
			return nil, err
		}
	}
	update := s.cfg.Users.RemoveUserFromGroup
	if !body.IsRemove {
		update = s.cfg.Users.AddUserToGroup
		_, err := s.cfg.Users.CreateMinIOEntity(ctx, access.Entity{Kind: access.Group, Account: s.operatorAccountID(), Name: body.Group})
		if err != nil && !hasCode(err, access.CodeAlreadyExists) {
			return nil, err
		}
	}
	g, err := s.getEntityExactCase(ctx, access.Group, body.Group)
	if err != nil {
		return nil, err
	}
	if body.IsRemove && len(body.Members) == 0 {
		return nil, s.deleteEmptyGroup(ctx, g)
	}
	for _, user := range body.Members {
		if err := update(ctx, g.Account, g.Name, user); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

// deleteEmptyGroup deletes a group that has no members. As in MinIO, it may still have policies.
func (s *Server) deleteEmptyGroup(ctx context.Context, g *access.Entity) error {
	members, err := s.cfg.Users.Members(ctx, g)
	if err != nil {
		return err
	}
	if len(members) > 0 {
		return newAPIError(http.StatusBadRequest, "XMinioAdminGroupNotEmpty", "The group %q is not empty. Remove its members first.", g.Name)
	}
	return s.cfg.Users.Delete(ctx, g.Account, access.Group, g.Name, true)
}

// setGroupStatus enables or disables a group.
func (s *Server) setGroupStatus(ctx context.Context, r *request) (any, error) {
	status := r.Get("status")
	if status != enabled && status != disabled {
		return nil, newAPIError(http.StatusBadRequest, "InvalidArgument", "The status must be enabled or disabled.")
	}
	g, err := s.getEntityExactCase(ctx, access.Group, r.Get("group"))
	if err != nil {
		return nil, err
	}
	return nil, s.cfg.Users.SetGroupEnabled(ctx, g.Account, g.Name, status == enabled)
}
