package policy

import (
	"slices"
	"strings"
)

// Policies holds all policies that apply to a request. If a policy cannot be read, the caller must
// substitute DenyAll instead of omitting it.
type Policies struct {
	// Identity holds the managed and inline policies of the user or role. For a user, it includes
	// the policies of the user's groups.
	Identity []*Policy
	// Session holds the session policies. If there are any, they restrict what other policies
	// allow.
	Session []*Policy
	// Bucket is the bucket policy, or nil.
	Bucket *Policy
	// ACL reports whether the bucket or object ACL grants the action to the principal's account or
	// to everyone.
	ACL bool
	// RestrictPublicBuckets is the Block Public Access setting of the same name. If it is set, a
	// public policy grants access only within the bucket owner's account.
	RestrictPublicBuckets bool
	// RootAccessRemoved reports whether the bucket policy was set with
	// x-amz-confirm-remove-self-bucket-access. If so, the policy can also lock out the bucket
	// owner's root user.
	RootAccessRemoved bool
}

// Effect is the outcome of an evaluation.
type Effect uint8

const (
	ImplicitDeny Effect = iota // no statement allows the request
	ExplicitDeny               // a statement denies the request
	Allow
)

func (e Effect) String() string {
	return [...]string{ImplicitDeny: "implicit deny", ExplicitDeny: "explicit deny", Allow: "allow"}[e]
}

// Decision is the result of an evaluation. It identifies the deciding statement for the audit log.
type Decision struct {
	Effect Effect
	// By is the source of the decision: "root", "acl", or a kind of policy such as "bucket policy".
	// For an implicit deny, it is the kind of policy that failed to allow the request.
	By        string
	Policy    string  // name of the policy
	Sid       string  // Sid of the statement, if any
	Statement int     // index of the statement, or -1
	Source    *Policy // the policy that contains the statement, or nil
	// Prerequisite is set if a wildcard matches the action, but this other action is denied. The
	// remaining fields then describe the denial of the other action.
	Prerequisite string

	unknownAddress bool // a statement for the request depends on the client's address, which is unknown
	secondPass     bool // Statement is an index into the statements of the second pass
}

// Allowed reports whether the request is allowed.
func (d Decision) Allowed() bool { return d.Effect == Allow }

// Reason explains a denial in AWS's wording. It reveals no names except those of actions.
func (d Decision) Reason(action string) string { return d.cause(action) + d.AddressHint() }

func (d Decision) cause(action string) string {
	if other := d.Prerequisite; other != "" {
		d.Prerequisite = ""
		return "because a wildcard grants this action only together with " + other + ", which is denied " + d.cause(other) +
			"; name " + action + " in the policy to allow it separately"
	}
	switch d.Effect {
	case ExplicitDeny:
		if strings.HasPrefix(d.By, "identity") {
			return "with an explicit deny in an " + d.By
		}
		return "with an explicit deny in a " + d.By
	case ImplicitDeny:
		return "because no " + d.By + " allows the " + action + " action"
	}
	return ""
}

const (
	byRoot = "root"
	// ByACL is the value of Decision.By when an ACL allows the request.
	ByACL = "acl"
)

// statementMatch identifies a statement that applies to the request.
type statementMatch struct {
	policy     *Policy
	index      int
	grade      matchGrade
	secondPass bool
}

func (m statementMatch) decision(effect Effect) Decision {
	return Decision{
		Effect: effect, By: m.policy.kind.String(), Policy: m.policy.name, Sid: m.policy.statementsOfPass(m.secondPass)[m.index].sid,
		Statement: m.index, Source: m.policy, secondPass: m.secondPass,
	}
}

func decisionWithoutStatement(effect Effect, by string) Decision {
	return Decision{Effect: effect, By: by, Statement: -1}
}

// findMatches searches the policy for statements that match the request. It stores the first
// matching Deny statement in *deny. It stores a matching Allow statement in *allow if that
// statement names the principal more specifically than the statement already stored there.
func (p *Policy) findMatches(e *env, deny, allow *statementMatch) {
	statements := p.statementsOfPass(e.secondPass)
	for i := range statements {
		s := &statements[i]
		if s.allow && allow.grade >= gradeEntity && (s.principals == nil || allow.grade == gradeSession) {
			continue // cannot improve on the existing Allow
		}
		if p.ignoresCaller(s, e) {
			continue
		}
		g := s.match(e)
		switch {
		case g == gradeNone:
		case !s.allow:
			*deny = statementMatch{p, i, g, e.secondPass}
			return
		case g > allow.grade:
			*allow = statementMatch{p, i, g, e.secondPass}
		}
	}
}

// matchSet holds the matching statements for each kind of policy.
type matchSet struct {
	bucketDeny, deny, bucket, identity, session statementMatch
}

func collectMatches(e *env, p *Policies) (matches matchSet) {
	if p.Bucket != nil {
		p.Bucket.findMatches(e, &matches.bucketDeny, &matches.bucket)
	}
	for _, q := range p.Identity {
		if matches.deny.policy == nil {
			q.findMatches(e, &matches.deny, &matches.identity)
		}
	}
	for _, q := range p.Session {
		if matches.deny.policy == nil {
			q.findMatches(e, &matches.deny, &matches.session)
		}
	}
	return matches
}

// Evaluate decides whether the policies allow or deny a request.
//
// If a policy has MinIO's meaning, the request must be allowed in two passes. A policy in the
// dialect Both has AWS's meaning in the first pass and MinIO's in the second. The passes also check
// different actions where MinIO's dialect requires two, which may come from different policies.
func Evaluate(r *Request, p *Policies) Decision {
	d := evaluatePass(r, p)
	if d.Effect != ExplicitDeny && p.HasMinIOMeaning() {
		second := r.inSecondPass()
		if other := evaluatePass(&second, p); other.Effect == ExplicitDeny || d.Allowed() && !other.Allowed() {
			return other
		}
	}
	return d
}

func evaluatePass(r *Request, p *Policies) Decision {
	d := evaluateAction(r, p)
	if d.Allowed() && Prerequisite(r.Action) != "" {
		return checkPrerequisite(r, p, d)
	}
	return d
}

// evaluateAction is like evaluatePass, but ignores the action's prerequisite.
func evaluateAction(r *Request, p *Policies) (d Decision) {
	e := newEnv(r)
	switch v := collectMatches(&e, p); {
	case v.deny.policy != nil:
		d = v.deny.decision(ExplicitDeny)
	case v.bucketDeny.policy != nil && !isOwnerManagingPolicy(&e, p):
		d = v.bucketDeny.decision(ExplicitDeny)
	default:
		d = v.decide(r, p)
	}
	d.unknownAddress = e.unknownAddress && !d.Allowed()
	return d
}

// decide returns the decision for a request that no statement denies.
func (s *matchSet) decide(r *Request, p *Policies) Decision {
	if !canBucketPolicyAllow(r, p) {
		s.bucket = statementMatch{}
	}
	switch {
	case r.Principal.Type == Anonymous || r.Principal.Type == Service:
		return s.decideWithoutAccount(p)
	case r.isSameAccount():
		return s.decideSameAccount(r, p)
	}
	return s.decideCrossAccount(r, p)
}

// isOwnerManagingPolicy reports whether the bucket owner's root user is getting, putting or
// deleting the bucket policy. The bucket policy cannot deny these actions, so that the owner can
// always repair it. The result is false if RootAccessRemoved is set.
func isOwnerManagingPolicy(e *env, p *Policies) bool {
	if e.Principal.Type != Root || e.Principal.Account == "" || e.Principal.Account != e.Resource.BucketOwner || p.RootAccessRemoved {
		return false
	}
	actions := []string{GetBucketPolicy, PutBucketPolicy, DeleteBucketPolicy}
	return slices.ContainsFunc(actions, func(a string) bool { return strings.EqualFold(a, e.action) })
}

// canBucketPolicyAllow reports whether the bucket policy's Allow statements apply to the request.
func canBucketPolicyAllow(r *Request, p *Policies) bool {
	if p.Bucket == nil || r.Resource.BucketOwner == "" || r.Resource.owner() != r.Resource.BucketOwner {
		return false
	}
	ownAccount := r.Principal.Type != Anonymous && r.Principal.Account == r.Resource.BucketOwner
	return ownAccount || r.Principal.Type == Service || !p.RestrictPublicBuckets || !p.Bucket.public
}

// decideWithoutAccount returns the decision for an anonymous caller or a service principal. These
// callers have no identity policies.
func (s *matchSet) decideWithoutAccount(p *Policies) Decision {
	switch {
	case s.bucket.policy != nil:
		return s.bucket.decision(Allow)
	case p.ACL:
		return decisionWithoutStatement(Allow, ByACL)
	}
	return decisionWithoutStatement(ImplicitDeny, Bucket.String())
}

// decideSameAccount returns the decision for a principal that belongs to the same account as the
// resource.
func (s *matchSet) decideSameAccount(r *Request, p *Policies) Decision {
	switch {
	case s.bucket.grade == gradeSession:
		return s.bucket.decision(Allow)
	case len(p.Session) > 0 && s.session.policy == nil:
		return decisionWithoutStatement(ImplicitDeny, Session.String())
	case s.identity.policy != nil:
		return s.identity.decision(Allow)
	case s.bucket.grade >= gradeEntity:
		return s.bucket.decision(Allow)
	case r.Principal.Type == Root:
		return decisionWithoutStatement(Allow, byRoot)
	}
	return decisionWithoutStatement(ImplicitDeny, Identity.String())
}

// decideCrossAccount returns the decision for a principal that belongs to a different account from
// the resource. Both accounts must allow the request.
func (s *matchSet) decideCrossAccount(r *Request, p *Policies) Decision {
	switch {
	case s.identity.policy == nil && r.Principal.Type != Root:
		return decisionWithoutStatement(ImplicitDeny, Identity.String())
	case len(p.Session) > 0 && s.session.policy == nil:
		return decisionWithoutStatement(ImplicitDeny, Session.String())
	case s.bucket.policy != nil:
		return s.bucket.decision(Allow)
	case p.ACL:
		return decisionWithoutStatement(Allow, ByACL)
	}
	return decisionWithoutStatement(ImplicitDeny, Bucket.String())
}

// EvaluateAssumeRole decides whether a principal can assume a role. It works like Evaluate, with
// the trust policy in place of the bucket policy. The caller must set r.Resource.ARN to the role's
// ARN and r.Resource.BucketOwner to the role's account.
func EvaluateAssumeRole(r *Request, trust *Policy, identity []*Policy, session []*Policy) Decision {
	if r.Principal.Type == Anonymous {
		return decisionWithoutStatement(ImplicitDeny, Trust.String())
	}
	d := Evaluate(r, &Policies{Identity: identity, Session: session, Bucket: trust})
	// An identity policy alone cannot allow assuming a role, even in the same account.
	if d.Effect == Allow && d.By != Trust.String() {
		e := newEnv(r)
		var deny, allow statementMatch
		trust.findMatches(&e, &deny, &allow)
		if allow.policy == nil {
			return decisionWithoutStatement(ImplicitDeny, Trust.String())
		}
	}
	return d
}
