package authz

import (
	"context"
	"maps"
	"slices"

	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

// OperationFor returns a representative S3 operation that always requires action, or "" if there is
// none. It prefers the operation that has the same name as the action.
func (a *Authorizer) OperationFor(action string) string {
	for _, op := range append([]string{action[len("s3:"):]}, slices.Sorted(maps.Keys(a.requirements))...) {
		if _, ok := a.findRequirement(op, action); ok {
			return op
		}
	}
	return ""
}

// findRequirement returns the operation's unconditional requirement for action, and reports whether
// there is one. If action is version-specific, the result checks it even if the request has no
// version ID.
func (a *Authorizer) findRequirement(operation, action string) (Requirement, bool) {
	list := a.requirements[operation]
	for i, r := range list {
		switch {
		case r.Headers != nil || r.when != 0 || list[0].Scope == ScopeCopySource:
		case r.Action == action && (i == 0 || operation == action[len("s3:"):]):
			return r, true
		case r.VersionAction == action:
			if r.Action = action; r.Scope == ScopeKey {
				r.grant = "" // see checkKey
			}
			return r, true
		}
	}
	return Requirement{}, false
}

// SimulateAction checks a single action as Authorize would for r.Operation, but ignores the
// operation's other requirements. If the operation does not require the action, SimulateAction
// behaves like AuthorizeAction.
func (a *Authorizer) SimulateAction(ctx context.Context, r Request, action string, scope Scope) Decision {
	requirement, ok := a.findRequirement(r.Operation, action)
	if !ok {
		requirement = Requirement{Action: action, Scope: scope}
	}
	e := evaluation{Authorizer: a, Request: r}
	err := e.checkRequirement(ctx, &requirement)
	if sentence := anonymousDenials[r.Operation]; err == nil && sentence != "" && r.Principal.Type == policy.Anonymous {
		err = kind.New(kind.AccessDenied, "%s", sentence)
	}
	return e.decide(err)
}
