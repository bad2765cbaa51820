package minioadmin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
)

// originalDocument returns a stored policy as its author wrote it. Terraform reports a difference in
// every plan unless it reads back the document that it sent.
func originalDocument(doc, source string) json.RawMessage {
	if source != "" {
		return json.RawMessage(source)
	}
	return miniopolicy.WithoutAdminResources([]byte(doc))
}

func defaultDocument(m *access.ManagedPolicy) json.RawMessage {
	v, _ := m.Version(m.Default)
	return originalDocument(v.Document, v.Source)
}

// minioPolicyName returns the name under which clients know the policy with the given ARN.
func minioPolicyName(arn string) string {
	_, _, name, _ := access.ParseARN(arn)
	return cmp.Or(policy.MinIOName(arn), name)
}

// serviceAccountPolicy returns the policy to store for a service account, with its source and
// dialect. All are "" if the account inherits the permissions of its user. Clients request
// inheritance by sending a policy whose elements are all empty.
func (s *Server) serviceAccountPolicy(doc json.RawMessage) (translated, source string, dialect policy.Dialect) {
	var p map[string]any
	blank := len(doc) == 0 || json.Unmarshal(doc, &p) == nil
	for _, v := range p {
		blank = blank && (v == "" || len(miniopolicy.Strings(v)) == 0)
	}
	if blank {
		return "", "", ""
	}
	stored := miniopolicy.Mode(s.cfg.ImpliedPermissions).Prepare(doc)
	return stored.Document, stored.Source, stored.Dialect
}

// findPolicy returns the policy with the given name. Unless implied is set, it returns a built-in
// policy without the permissions that MinIO implies.
func (s *Server) findPolicy(ctx context.Context, name string, implied bool) (*access.ManagedPolicy, error) {
	m, err := s.cfg.Users.MinIOPolicy(ctx, s.operatorAccountID(), name)
	if err != nil || implied || policy.MinIOName(m.ARN()) == "" {
		return m, err
	}
	builtIn, _ := policy.FindCanned(policy.MinIOName(m.ARN()))
	return s.cfg.Users.MinIOPolicy(ctx, s.operatorAccountID(), builtIn.ARN)
}

func (s *Server) listPolicies(ctx context.Context, _ *request) (any, error) {
	all, err := s.cfg.Users.Policies(ctx, s.operatorAccountID(), "", true, true)
	out := map[string]json.RawMessage{}
	for _, m := range all {
		// An account's policy replaces a built-in policy with the same name.
		if policy.MinIOName(m.ARN()) == "" && (out[m.Name] == nil || m.Account == s.operatorAccountID()) {
			out[m.Name] = defaultDocument(m)
		}
	}
	return out, err
}

func (s *Server) policyInfo(ctx context.Context, r *request) (any, error) {
	m, err := s.findPolicy(ctx, r.Get("name"), false)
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

// addPolicy creates or replaces a policy. As in MinIO, it can replace a built-in policy.
func (s *Server) addPolicy(ctx context.Context, r *request) (any, error) {
	source, err := policy.DecodeText(r.body, policy.Identity)
	if err != nil {
		return nil, err
	}
	account, name, doc := s.operatorAccountID(), r.Get("name"), miniopolicy.Mode(s.cfg.ImpliedPermissions).Prepare(source)
	m, err := s.cfg.Users.MinIOPolicy(ctx, account, name)
	switch {
	case access.IsNotFound(err), err == nil && m.Account != account:
		m, err = s.cfg.Users.CreateMinIOPolicy(ctx, access.ManagedPolicy{Account: account, Name: name}, doc)
	case err != nil:
	case m.Name != name && m.ARN() != name:
		err = newAPIError(http.StatusConflict, access.CodeAlreadyExists, "The policy %q exists. Names cannot differ only in case.", m.Name)
	default:
		err = s.cfg.Users.ReplaceMinIOPolicy(ctx, account, m.ARN(), doc)
	}
	if err != nil {
		return nil, err
	}
	return nil, s.replaceBuiltInAttachments(ctx, m)
}

// replaceBuiltInAttachments attaches m in place of a built-in policy with the same name, to all
// users and groups. If it fails, repeating the request completes the change.
func (s *Server) replaceBuiltInAttachments(ctx context.Context, m *access.ManagedPolicy) error {
	if _, exists := policy.FindCanned(m.Name); !exists {
		return nil
	}
	for _, k := range []access.Kind{access.User, access.Group} {
		entities, err := s.cfg.Users.List(ctx, m.Account, k, "")
		if err != nil {
			return err
		}
		for _, e := range entities {
			for _, arn := range attachedUnderName(e, m.Name) {
				if arn == m.ARN() {
					continue
				}
				if err := s.cfg.Users.Attach(ctx, m.Account, k, e.Name, m.ARN()); err != nil {
					return err
				}
				if err := s.cfg.Users.Detach(ctx, m.Account, k, e.Name, arn); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// attachedUnderName returns the ARNs of e's policies that clients know under the given name.
func attachedUnderName(e *access.Entity, name string) (arns []string) {
	for _, a := range e.Attached {
		if minioPolicyName(a.ARN) == name {
			arns = append(arns, a.ARN)
		}
	}
	return arns
}

// removePolicy deletes a policy with all of its versions. As in MinIO, it is not an error if the
// policy does not exist.
func (s *Server) removePolicy(ctx context.Context, r *request) (any, error) {
	name := r.Get("name")
	m, err := s.cfg.Users.MinIOPolicy(ctx, s.operatorAccountID(), name)
	if err == nil && m.Account == s.operatorAccountID() && m.Name != name && m.ARN() != name {
		return nil, newAPIError(http.StatusConflict, "XMinioAdminNoSuchPolicy", "The policy %q does not exist, but %q does. Names cannot differ only in case.", name, m.Name)
	}
	if err == nil {
		err = s.cfg.Users.DeleteMinIOPolicy(ctx, s.operatorAccountID(), m.ARN())
	}
	switch {
	case access.IsNotFound(err):
		return nil, nil
	case hasCode(err, access.CodeDeleteConflict):
		return nil, newAPIError(http.StatusBadRequest, "XMinioIAMPolicyInUse", "The policy %q is in use. Detach it from all users, groups and roles first.", name)
	}
	return nil, err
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
	var arns []string
	for _, p := range a.Policies { // resolve all names first, so that an unknown name changes nothing
		m, err := s.findPolicy(ctx, p, s.cfg.ImpliedPermissions)
		if !attach && access.IsNotFound(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		pending := attachedUnderName(e, minioPolicyName(m.ARN()))
		if attach {
			// A built-in policy is not attached a second time as its MinIO variant.
			isAttached := slices.Contains(e.Attached, access.Attachment{ARN: m.ARN(), ID: m.ID}) || m.Account != e.Account && len(pending) > 0
			if pending = nil; !isAttached {
				pending = []string{m.ARN()}
			}
		}
		if len(pending) > 0 && !slices.Contains(arns, pending[0]) {
			arns, changed = append(arns, pending...), append(changed, p)
		}
	}
	change := s.cfg.Users.Attach
	if !attach {
		change = s.cfg.Users.Detach
	}
	for _, arn := range arns {
		if err := change(ctx, s.operatorAccountID(), k, name, arn); err != nil {
			return nil, err
		}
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
		return s.associationResponse(ctx, a, attach)
	}
}

func (s *Server) associationResponse(ctx context.Context, a association, attach bool) (any, error) {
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
		if !slices.Contains(want, minioPolicyName(old.ARN)) {
			if err := s.cfg.Users.Detach(ctx, s.operatorAccountID(), k, e.Name, old.ARN); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}
