package policy

import (
	"slices"
	"strings"
)

// Prerequisite returns the action that a caller also needs if it has the given action only through
// a wildcard or NotAction, or "" if there is none.
//
// A wildcard matches actions that did not exist when its policy was written. A new action that can
// cause the same harm as an older action therefore has the older action as its prerequisite, so
// that a policy that withheld the older action stays safe.
func Prerequisite(action string) string {
	switch {
	case strings.EqualFold(action, UpdateObjectEncryption):
		return DeleteObjectVersion // a version under an unknown key is as lost as a deleted version
	case strings.EqualFold(action, ManageCustomerKeys):
		return PutEncryptionConfiguration // both can block the writes of other clients
	}
	return ""
}

// namesAction reports whether the statement's Action element lists the action without a wildcard.
func (s *statement) namesAction(name string) bool {
	return !s.notAction && slices.ContainsFunc(s.actions, func(a action) bool { return strings.EqualFold(a.text, name) })
}

// checkPrerequisite returns the decision for a request that the policies allow, and whose action
// has a prerequisite. If the prerequisite is denied, the request needs statements that name its
// action.
//
// Policies that only restrict each other, such as identity and session policies, are considered
// separately: each must either name the action or allow the prerequisite. A caller therefore gains
// nothing by naming the action in its own session policy or in its own account.
func checkPrerequisite(r *Request, p *Policies, allowed Decision) Decision {
	prerequisite := *r
	prerequisite.Action = Prerequisite(r.Action)
	if r.Prerequisite != nil {
		prerequisite = *r.Prerequisite
		prerequisite.secondPass = r.secondPass
	}
	denial := evaluateAction(&prerequisite, p)
	if denial.Allowed() || canReplaceBucketPolicy(r, p) {
		return allowed
	}
	denial.Prerequisite = prerequisite.Action

	wildcards, names, prerequisiteEnv := newEnv(r), newEnv(r), newEnv(&prerequisite)
	names.ignoreWildcards = true
	v, named := collectMatches(&wildcards, p), collectMatches(&names, p)
	allowsPrerequisite := func(policies ...*Policy) bool {
		var deny, allow statementMatch
		for _, one := range policies {
			if one != nil {
				one.findMatches(&prerequisiteEnv, &deny, &allow)
			}
		}
		return deny.policy == nil && allow.policy != nil
	}
	if !allowsPrerequisite(p.Session...) {
		v.session = named.session
	}
	identityAllows, bucketAllows := allowsPrerequisite(p.Identity...), allowsPrerequisite(p.Bucket)
	if r.isSameAccount() { // identity and bucket policies complement each other
		withoutSession := *p
		withoutSession.Session = nil
		identityAllows = evaluateAction(&prerequisite, &withoutSession).Allowed()
		bucketAllows = identityAllows && v.bucket.grade != gradeSession // this grade bypasses the session policies
	}
	if !identityAllows {
		v.identity = named.identity
	}
	if !bucketAllows {
		v.bucket = named.bucket
	}
	// The implicit permissions of root count as a wildcard. Root can delegate the action by name.
	rootAllows := identityAllows || named.session.policy != nil && !p.RootAccessRemoved
	if d := v.decide(r, p); d.Allowed() && (d.Source != nil || d.By == byRoot && rootAllows) {
		return d
	}
	return denial
}

// canReplaceBucketPolicy reports whether the caller is the bucket owner's unrestricted root user,
// which could remove any statement that denies it a prerequisite.
func canReplaceBucketPolicy(r *Request, p *Policies) bool {
	return r.Principal.Type == Root && r.isSameAccount() && len(p.Session) == 0 && !p.RootAccessRemoved
}
