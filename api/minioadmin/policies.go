package minioadmin

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

func defaultDocument(m *access.ManagedPolicy) json.RawMessage {
	v, _ := m.Version(m.Default)
	return toMinIOPolicy([]byte(v.Document))
}

func (s *Server) listPolicies(ctx context.Context, _ *request) (any, error) {
	all, err := s.cfg.Users.Policies(ctx, s.operatorAccountID(), "", true, true)
	out := map[string]json.RawMessage{}
	for _, m := range all {
		out[m.Name] = defaultDocument(m)
	}
	return out, err
}

func (s *Server) policyInfo(ctx context.Context, r *request) (any, error) {
	m, err := s.cfg.Users.PolicyByName(ctx, s.operatorAccountID(), r.Get("name"))
	if err != nil {
		return nil, err
	}
	if r.Get("v") != "2" {
		return defaultDocument(m), nil
	}
	return struct {
		PolicyName             string
		Policy                 json.RawMessage
		CreateDate, UpdateDate time.Time
	}{m.Name, defaultDocument(m), m.Created, m.Updated}, nil
}

func (s *Server) addPolicy(ctx context.Context, r *request) (any, error) {
	doc, err := policy.DecodeText(r.body, policy.Identity)
	if err != nil {
		return nil, err
	}
	doc = fromMinIOPolicy(doc)
	m, err := s.cfg.Users.PolicyByName(ctx, s.operatorAccountID(), r.Get("name"))
	if err == nil {
		return nil, s.cfg.Users.ReplacePolicy(ctx, s.operatorAccountID(), m.ARN(), string(doc))
	}
	if !access.IsNotFound(err) {
		return nil, err
	}
	_, err = s.cfg.Users.CreatePolicy(ctx, access.ManagedPolicy{Account: s.operatorAccountID(), Name: r.Get("name")}, string(doc))
	return nil, err
}

func (s *Server) removePolicy(ctx context.Context, r *request) (any, error) {
	m, err := s.cfg.Users.PolicyByName(ctx, s.operatorAccountID(), r.Get("name"))
	if err != nil {
		return nil, err
	}
	return nil, s.cfg.Users.DeletePolicy(ctx, s.operatorAccountID(), m.ARN(), false)
}

// association is a request to attach policies to a user or group, or to detach them.
type association struct {
	Policies []string `json:"policies"`
	User     string   `json:"user"`
	Group    string   `json:"group"`
}

// applyAssociation attaches or detaches policies. It returns the policies that it actually attached
// or detached.
func (s *Server) applyAssociation(ctx context.Context, a association, attach bool) (changed []string, err error) {
	k, name := access.User, a.User
	if a.Group != "" {
		k, name = access.Group, a.Group
	}
	e, err := s.cfg.Users.Get(ctx, s.operatorAccountID(), k, name)
	if err != nil {
		return nil, err
	}
	for _, p := range a.Policies {
		m, err := s.cfg.Users.PolicyByName(ctx, s.operatorAccountID(), p)
		if err != nil {
			return nil, err
		}
		if slices.Contains(e.Attached, access.Attachment{ARN: m.ARN(), ID: m.ID}) == attach {
			continue
		}
		change := s.cfg.Users.Attach
		if !attach {
			change = s.cfg.Users.Detach
		}
		if err := change(ctx, s.operatorAccountID(), k, name, m.ARN()); err != nil {
			return nil, err
		}
		changed = append(changed, p)
	}
	return changed, nil
}

// associationHandler returns the handler that attaches policies or, if attach is false, detaches
// them.
func (s *Server) associationHandler(attach bool) func(context.Context, *request) (any, error) {
	return func(ctx context.Context, r *request) (any, error) {
		var a association
		if err := r.decode(&a); err != nil {
			return nil, err
		}
		changed, err := s.applyAssociation(ctx, a, attach)
		if err != nil {
			return nil, err
		}
		if len(changed) == 0 {
			return nil, newAPIError(http.StatusBadRequest, "XMinioAdminPolicyChangeAlreadyApplied", "The specified policy change is already in effect.")
		}
		word := "policiesDetached"
		if attach {
			word = "policiesAttached"
		}
		return map[string]any{word: changed, "updatedAt": s.cfg.Now().UTC()}, nil
	}
}

// setPolicies replaces the policies attached to a user or group. Older releases of mc use this
// endpoint.
func (s *Server) setPolicies(ctx context.Context, r *request) (any, error) {
	a := association{User: r.Get("userOrGroup")}
	k := access.User
	if r.Get("isGroup") == "true" {
		a, k = association{Group: a.User}, access.Group
	}
	e, err := s.cfg.Users.Get(ctx, s.operatorAccountID(), k, r.Get("userOrGroup"))
	if err != nil {
		return nil, err
	}
	want := strings.FieldsFunc(r.Get("policyName"), func(c rune) bool { return c == ',' })
	a.Policies = want
	if _, err := s.applyAssociation(ctx, a, true); err != nil {
		return nil, err
	}
	for _, old := range e.Attached {
		if _, _, name, _ := access.ParseARN(old.ARN); !slices.Contains(want, name) {
			if err := s.cfg.Users.Detach(ctx, s.operatorAccountID(), k, e.Name, old.ARN); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}
