package minioadmin

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"holdfast/identity/access"
)

// This file implements "mc idp ldap". MinIO identifies directory users and groups by their DNs.

// displayName returns the name under which MinIO's clients know an entity.
func displayName(e *access.Entity) string {
	if e.LDAP != nil {
		return e.LDAP.DN
	}
	return e.Name
}

// directoryEntity returns the directory user or group with the given DN or user name. If create is
// set, it creates a missing record.
func (s *Server) directoryEntity(ctx context.Context, k access.Kind, name string, create bool) (*access.Entity, error) {
	return s.cfg.Users.ResolveDirectoryEntity(ctx, s.operatorAccountID(), k, access.DirectoryPrefix+name, create)
}

// directoryEntityOrEmpty is like directoryEntity, but returns nil for an entity that has no record.
func (s *Server) directoryEntityOrEmpty(ctx context.Context, k access.Kind, name string) (*access.Entity, error) {
	e, err := s.directoryEntity(ctx, k, name, false)
	if access.IsNotFound(err) {
		return nil, nil //nolint:nilnil // such an entity has no policies or keys
	}
	return e, err
}

// directoryAssociationHandler is like associationHandler, for a directory user or group.
func (s *Server) directoryAssociationHandler(attach bool) func(context.Context, *request) (any, error) {
	return func(ctx context.Context, r *request) (any, error) {
		var a association
		if err := r.decode(&a); err != nil {
			return nil, err
		}
		k, name := access.User, &a.User
		if a.Group != "" {
			k, name = access.Group, &a.Group
		}
		e, err := s.directoryEntity(ctx, k, *name, attach)
		if err != nil {
			return nil, err
		}
		*name = e.Name
		return s.associationResponse(ctx, a, attach)
	}
}

// directoryPolicyEntities is like policyEntities, for directory users and groups.
func (s *Server) directoryPolicyEntities(ctx context.Context, r *request) (any, error) {
	var users []userMapping
	var groups []groupMapping
	for _, name := range r.Values["user"] {
		u, err := s.cfg.Users.LookUpDirectoryEntity(ctx, access.User, access.DirectoryPrefix+name)
		if err != nil {
			return nil, err
		}
		memberOf, err := s.cfg.Users.UserGroups(ctx, u)
		if err != nil {
			return nil, err
		}
		users = append(users, userMapping{displayName(u), attachedPolicyNames(u), groupMappings(memberOf...)})
	}
	for _, name := range r.Values["group"] {
		if g, err := s.directoryEntityOrEmpty(ctx, access.Group, name); err != nil {
			return nil, err
		} else if g != nil {
			groups = append(groups, groupMappings(g)...)
		}
	}
	out := map[string]any{"timestamp": s.cfg.Now().UTC(), "userMappings": users, "groupMappings": groups}
	if r.Has("policy") || !r.Has("user") && !r.Has("group") {
		all, err := s.policyMappings(ctx, "", true)
		if err != nil {
			return nil, err
		}
		out["policyMappings"] = slices.DeleteFunc(all, func(m policyMapping) bool { return r.Has("policy") && !slices.Contains(r.Values["policy"], m.Policy) })
	}
	return out, nil
}

// keyOwner returns the IAM name of the user whose keys a request for the named user refers to. For a
// directory user who manages its own keys, name must be empty or denote that user.
func (s *Server) keyOwner(ctx context.Context, r *request, name string) (string, error) {
	if r.self == nil {
		return r.toIAMUserName(cmp.Or(name, r.rootAccessKey)), nil
	}
	if name == "" || name == r.accessKey {
		return r.self.Name, nil
	}
	e, err := s.cfg.Users.Get(ctx, s.operatorAccountID(), access.User, access.DirectoryPrefix+name)
	if access.IsNotFound(err) || err == nil && e.ID != r.self.ID {
		err = errNotOwnKeys()
	}
	return r.self.Name, err
}

func errNotOwnKeys() error {
	return newAPIError(http.StatusForbidden, "AccessDenied", "A directory user can manage only their own access keys.")
}

// directoryKeyOwner is like keyOwner, but name is the DN or user name of a directory user.
func (s *Server) directoryKeyOwner(ctx context.Context, r *request, name string) (string, error) {
	if r.self != nil {
		return s.keyOwner(ctx, r, name)
	}
	if name == "" {
		return "", newAPIError(http.StatusBadRequest, "InvalidArgument", "Specify the name or DN of a directory user.")
	}
	e, err := s.directoryEntity(ctx, access.User, name, true)
	if err != nil {
		return "", err
	}
	return e.Name, nil
}

// directoryKeys returns the access keys of the named directory users by DN. If there are no names, it
// returns the keys of all directory users that the caller may see.
func (s *Server) directoryKeys(ctx context.Context, r *request, names []string) (map[string]any, error) {
	var users []*access.Entity
	for _, name := range names {
		if r.self != nil {
			if _, err := s.keyOwner(ctx, r, name); err != nil {
				return nil, err
			}
		} else if u, err := s.directoryEntityOrEmpty(ctx, access.User, name); err != nil {
			return nil, err
		} else if u != nil {
			users = append(users, u)
		}
	}
	if r.self != nil || len(names) == 0 {
		all, err := s.cfg.Users.List(ctx, s.operatorAccountID(), access.User, "")
		if err != nil {
			return nil, err
		}
		users = slices.DeleteFunc(all, func(u *access.Entity) bool { return u.LDAP == nil || r.self != nil && u.ID != r.self.ID })
	}
	out := map[string]any{}
	for _, u := range users {
		list, err := s.serviceAccountsForUser(ctx, u.Name, displayName(u))
		if err != nil {
			return nil, err
		}
		if r.Get("listType") == "sts-only" { // sessions are not stored
			list = list[:0]
		}
		if len(list) > 0 || len(names) > 0 {
			out[displayName(u)] = map[string]any{"serviceAccounts": list, "stsKeys": []serviceAccountInfo{}}
		}
	}
	return out, nil
}

func (s *Server) listDirectoryKeys(ctx context.Context, r *request) (any, error) {
	return s.directoryKeys(ctx, r, r.Values["userDNs"])
}

// listDirectoryUserKeys returns the access keys of one user. Older releases of mc use this endpoint.
func (s *Server) listDirectoryUserKeys(ctx context.Context, r *request) (any, error) {
	byDN, err := s.directoryKeys(ctx, r, []string{r.Get("userDN")})
	for _, keys := range byDN {
		return keys, nil
	}
	return map[string]any{}, err
}
