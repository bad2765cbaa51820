package authz

import (
	"context"
	"maps"
	"slices"

	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

// OperationFor returns the operation that is most typical for an action, or "" if no operation
// always requires the action.
func (a *Authorizer) OperationFor(action string) string {
	for _, op := range append([]string{action[len("s3:"):]}, slices.Sorted(maps.Keys(a.requirements))...) {
		if _, ok := a.findRequirement(op, action); ok {
			return op
		}
	}
	return ""
}

// findRequirement returns the requirement through which an operation always requires action. The
// result applies to the action even if the request has no version ID.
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

// AuthorizeOnly checks one action in the same way as Authorize checks it for r.Operation, and
// ignores the operation's other requirements. If the operation does not require the action, it
// works like AuthorizeAction.
func (a *Authorizer) AuthorizeOnly(ctx context.Context, r Request, action string, scope Scope) Decision {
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
