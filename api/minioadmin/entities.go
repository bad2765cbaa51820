package minioadmin

import (
	"context"
	"maps"
	"slices"

	"holdfast/identity/access"
)

type policyMapping struct {
	Policy string   `json:"policy"`
	Users  []string `json:"users"`
	Groups []string `json:"groups"`
}

type groupMapping struct {
	Group    string   `json:"group"`
	Policies []string `json:"policies"`
}

type userMapping struct {
	User     string         `json:"user"`
	Policies []string       `json:"policies"`
	MemberOf []groupMapping `json:"memberOfMappings,omitempty"`
}

// policyEntities implements "mc admin policy entities". It returns the attachments of the requested
// user, group and policy. If none is requested, it returns the attachments of all policies.
func (s *Server) policyEntities(ctx context.Context, r *request) (any, error) {
	out := map[string]any{"timestamp": s.cfg.Now().UTC()}
	if r.Has("user") {
		u, err := s.getEntityExactCase(ctx, access.User, r.Get("user"))
		if err != nil {
			return nil, err
		}
		groups, err := s.cfg.Users.UserGroups(ctx, u)
		if err != nil {
			return nil, err
		}
		out["userMappings"] = []userMapping{{u.Name, attachedPolicyNames(u), groupMappings(groups...)}}
	}
	if r.Has("group") {
		g, err := s.getEntityExactCase(ctx, access.Group, r.Get("group"))
		if err != nil {
			return nil, err
		}
		out["groupMappings"] = groupMappings(g)
	}
	var err error
	if r.Has("policy") || !r.Has("user") && !r.Has("group") {
		out["policyMappings"], err = s.policyMappings(ctx, r.Get("policy"), false)
	}
	return out, err
}

func groupMappings(groups ...*access.Entity) (mappings []groupMapping) {
	for _, g := range groups {
		mappings = append(mappings, groupMapping{displayName(g), attachedPolicyNames(g)})
	}
	return mappings
}

// policyMappings returns the users and groups that the named policy is attached to. If policyName
// is empty, it returns a mapping for every attached policy, sorted by policy name. It includes either
// only directory users and groups, or only the others.
func (s *Server) policyMappings(ctx context.Context, policyName string, directory bool) (mappings []policyMapping, err error) {
	byPolicy := map[string]policyMapping{}
	for _, k := range []access.Kind{access.User, access.Group} {
		entities, err := s.cfg.Users.List(ctx, s.operatorAccountID(), k, "")
		if err != nil {
			return nil, err
		}
		for _, e := range entities {
			if (e.LDAP != nil) != directory {
				continue
			}
			for _, name := range attachedPolicyNames(e) {
				m := byPolicy[name]
				if m.Policy = name; k == access.User {
					m.Users = append(m.Users, displayName(e))
				} else {
					m.Groups = append(m.Groups, displayName(e))
				}
				byPolicy[name] = m
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(byPolicy)) {
		if policyName == "" || name == policyName {
			mappings = append(mappings, byPolicy[name])
		}
	}
	return mappings, nil
}
