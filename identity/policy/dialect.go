package policy

import (
	"slices"
	"strings"
)

// Dialect selects the meaning of a document. AWS and MinIO share a syntax, but they check different
// actions for some requests, and match resources and conditions differently. The values are stored.
type Dialect string

const (
	// AWS is the meaning that a document has on AWS. It is the default.
	AWS Dialect = "aws"
	// MinIO is the meaning that a document has in MinIO.
	MinIO Dialect = "minio"
	// Both is for a document that may have been written for either. A request is allowed only if
	// both meanings allow it.
	Both Dialect = "both"
)

// DialectHeader is the HTTP header that specifies the dialect in a PutBucketPolicy request, and
// reports it in a GetBucketPolicy response.
const DialectHeader = "X-Holdfast-Policy-Dialect"

// UnknownDialect is the value of DialectHeader for a policy from a server that reports no dialect.
// The policy then keeps all restrictions that it has on AWS.
const UnknownDialect = "unknown"

// compileBoth compiles a document in the dialect Both.
func compileBoth(doc []byte, rules Rules) (*Policy, error) {
	p, err := compileMeaning(doc, rules)
	if err != nil {
		return nil, err
	}
	if rules.MinIODocument != nil {
		doc = rules.MinIODocument
	}
	rules.Dialect, rules.Strict, rules.allVariables = MinIO, false, rules.MinIODocument == nil
	other, err := compileMeaning(doc, rules)
	if err != nil {
		return nil, err
	}
	p.minio, p.anonymousOnly = other.minio, other.anonymousOnly
	p.keys = slices.Compact(sortInPlace(slices.Concat(p.keys, other.keys)))
	return p, nil
}

// Dialect returns the dialect in which the policy was compiled.
func (p *Policy) Dialect() Dialect { return p.dialect }

// IsAnonymousOnly reports whether p is a bucket policy that, as in MinIO, has no effect on signed
// requests.
func (p *Policy) IsAnonymousOnly() bool { return p.dialect == MinIO && p.anonymousOnly }

// HasDeny reports whether the policy has a Deny statement.
func (p *Policy) HasDeny() bool {
	return slices.ContainsFunc(p.statements, func(s statement) bool { return !s.allow })
}

// statementsOfPass returns the statements for the first or second pass of an evaluation.
func (p *Policy) statementsOfPass(second bool) []statement {
	if second && p.minio != nil {
		return p.minio
	}
	return p.statements
}

// ignoresCaller reports whether s, a statement of p, does not apply because MinIO ignores bucket
// policies for signed requests. In the dialect Both, a Deny does bind such requests, so a version ID
// must not bypass it.
func (p *Policy) ignoresCaller(s *statement, e *env) bool {
	if !p.anonymousOnly || !s.minio || e.Principal.Type == Anonymous {
		return false
	}
	return p.dialect == MinIO || s.allow || e.counterpart.action == "" || e.counterpart.awsOnly || e.counterpart.relation == supersedes
}

// HasMinIOMeaning reports whether any of the policies has MinIO's meaning.
func (p *Policies) HasMinIOMeaning() bool {
	hasMinIO := func(one *Policy) bool { return one != nil && one.minio != nil }
	return hasMinIO(p.Bucket) || slices.ContainsFunc(p.Identity, hasMinIO) || slices.ContainsFunc(p.Session, hasMinIO)
}

// inSecondPass returns a copy of r for the second pass of its evaluation.
func (r *Request) inSecondPass() Request {
	second := *r
	second.secondPass = true
	return second
}

// exceedsMinIO reports whether a statement of a bucket policy has a principal, action or condition
// that MinIO lacks. Its author then expects the policy to apply to signed requests, as on AWS.
func (s *statement) exceedsMinIO() bool {
	isNamed := func(p principal) bool { return p.name != "*" }
	isAWSAction := func(a action) bool { return a.pattern.isLiteral() && !isMinIOAction(a.text) }
	isAWSCondition := func(c condition) bool {
		return !c.minio || c.class == classARN || c.ifExists && !strings.HasPrefix(c.operatorText, "NumericGreaterThanIf")
	}
	return s.principals.negated || slices.ContainsFunc(s.principals.entries, isNamed) ||
		slices.ContainsFunc(s.actions, isAWSAction) || slices.ContainsFunc(s.conditions, isAWSCondition)
}

// FindNamedMinIODenial returns an explicit denial if a Deny statement with MinIO's meaning names the
// service of the request's action, and applies to the request. Otherwise it returns an implicit one.
func FindNamedMinIODenial(r *Request, policies []*Policy) Decision {
	e := newEnv(r)
	service, _, _ := strings.Cut(e.action, ":")
	namesService := func(a action) bool { return strings.HasPrefix(strings.ToLower(a.text), service+":") }
	for _, p := range policies {
		for i := range p.minio {
			if s := &p.minio[i]; !s.allow && !s.notAction && slices.ContainsFunc(s.actions, namesService) && s.match(&e) != gradeNone {
				return statementMatch{policy: p, index: i, secondPass: true}.decision(ExplicitDeny)
			}
		}
	}
	return decisionWithoutStatement(ImplicitDeny, Identity.String())
}
