package s3

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"holdfast/api/permissions"
	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/seal"
)

// simulation holds the state of a simulated request. It authorizes a synthetic call and records the
// policy evaluation that determines the outcome.
type simulation struct {
	resolver
	*permissions.Simulation
	outcome  permissions.Outcome
	observed bool
}

// Simulate implements permissions.Simulator. It evaluates S3, KMS and admin actions with the same
// code that authorizes real requests.
func (s *Server) Simulate(ctx context.Context, request *permissions.Simulation) (*permissions.Outcome, error) {
	c := &call{
		s: s, ctx: ctx, r: &http.Request{Method: get, URL: &url.URL{}}, route: &route{}, body: requestBody{document: &bodyText{}}, principal: request.Caller,
		identity:     sigv4.Identity{Anonymous: request.Caller.Type == policy.Anonymous, Version: sigv4.VersionFour},
		recordedKeys: map[string][]string{"aws:securetransport": {"true"}, "aws:sourceip": {policy.UnknownAddress}},
	}
	maps.Copy(c.recordedKeys, request.Context)
	sim := &simulation{resolver: resolver{c}, Simulation: request, outcome: permissions.Outcome{Action: request.Action, Resource: cmp.Or(request.Resource, "*")}}
	var err error
	switch service, _, _ := strings.Cut(strings.ToLower(request.Action), ":"); service {
	case "s3":
		err = sim.evaluateS3()
	case "kms":
		err = sim.evaluateKMS()
	case "admin":
		sim.evaluateAdmin()
	case "iam", "sts":
		sim.evaluateIAM()
	default:
		err = kind.New(kind.InvalidArgument, "The action %.100q must start with s3:, kms:, iam:, sts: or admin:, as in s3:GetObject.", request.Action)
	}
	return &sim.outcome, err
}

// ConditionKey overrides the method of resolver.
func (s *simulation) ConditionKey(key string, input authz.ConditionInput) []string {
	if s.HideTags && (strings.HasPrefix(key, authz.ExistingTagPrefix) || strings.HasPrefix(key, "s3:buckettag/")) {
		return s.Context[key]
	}
	return s.c.conditionKey(key, input)
}

// authzRequest returns the input for an authorization decision that is recorded in s.outcome.
func (s *simulation) authzRequest() authz.Request {
	r := s.c.authzRequest()
	r.Resolver, r.Observe = s, s.observe
	return r
}

// observe records the first policy evaluation. Later evaluations are ignored, because they only
// determine whether the error is AccessDenied or NoSuchKey.
func (s *simulation) observe(r policy.Request, p policy.Policies, d policy.Decision) {
	if !s.observed {
		s.observed, s.outcome.Resource, s.outcome.Decision = true, r.Resource.String(), d
		s.outcome.MissingKeys = policy.MissingConditionKeys(&r, &p)
	}
}

func (s *simulation) addNote(text string) { s.outcome.Notes = append(s.outcome.Notes, text) }

func (s *simulation) evaluateS3() error {
	action, known := policy.FindS3Action(s.Action)
	if !known {
		return s.unknownActionError()
	}
	scope, err := s.setTarget(action)
	if err != nil {
		return err
	}
	c := s.c
	s.outcome.Action, c.route.op = action.Name, c.s.authorizer.OperationFor(action.Name)
	err = c.s.authorizer.SimulateAction(c.ctx, s.authzRequest(), action.Name, scope).Err
	switch {
	case !s.observed: // a lookup failed
		return err
	case err != nil && s.outcome.Decision.Allowed():
		s.outcome.Decision, s.outcome.Reason = policy.Decision{Statement: -1}, err.Error()
	case c.route.op == "GetObject":
		s.addObjectNotes()
	}
	return nil
}

// unknownActionError returns the error for an unknown S3 action. If the client specified the name
// of an API operation, the error suggests the corresponding action.
func (s *simulation) unknownActionError() error {
	if list := s.c.s.authorizer.Requirements(s.Action[min(len(s.Action), len("s3:")):]); len(list) > 0 {
		return kind.New(kind.InvalidArgument, "%s is an API operation, not a policy action. Specify the action %s instead.", s.Action, list[0].Action)
	}
	return kind.New(kind.InvalidArgument, "%.100q is not an S3 action.", s.Action)
}

// setTarget sets the call's bucket and key from the simulated resource, and returns the scope of
// the action. If the action requires an existing bucket, setTarget also looks up the bucket.
func (s *simulation) setTarget(action policy.S3Action) (authz.Scope, error) {
	c := s.c
	c.bucket, c.key, _ = strings.Cut(strings.TrimPrefix(strings.TrimPrefix(s.Resource, "arn:aws:s3:::"), "s3://"), "/")
	scope := authz.ScopeBucket
	switch {
	case !action.OnBucket && !action.OnObject:
		c.target = target{}
		return authz.ScopeAccount, nil
	case !params.ValidBucketName(c.bucket):
		return 0, kind.New(kind.InvalidArgument, "The resource of %s must be BUCKET or BUCKET/KEY, got %.100q.", action.Name, s.Resource)
	case c.key == "" && !action.OnBucket:
		return 0, kind.New(kind.InvalidArgument, "%s applies to an object. Specify the resource as %s/KEY.", action.Name, c.bucket)
	case c.key != "" && action.OnObject:
		scope = authz.ScopeKey
	case c.key != "" && !policy.SupportsConditionKey(action.Name, "s3:prefix"):
		return 0, kind.New(kind.InvalidArgument, "%s applies to a bucket. Specify the resource as %s.", action.Name, c.bucket)
	case c.key != "":
		c.recordedKeys["s3:prefix"], c.key = []string{c.key}, ""
	}
	if action.Name == policy.CreateBucket {
		return authz.ScopeAccount, nil
	}
	b, err := c.bucketInfo()
	if kind.Is(err, kind.NoSuchBucket) || err == nil && s.OwnAccountOnly && b.Owner != s.Caller.Account.Canonical {
		err = kind.New(kind.NoSuchBucket, "The bucket %s does not exist.", c.bucket)
	}
	s.outcome.Bucket = c.bucket
	return scope, err
}

// addObjectNotes adds a note to the outcome if an allowed read would still fail, because the object
// does not exist or the caller cannot use its master key.
func (s *simulation) addObjectNotes() {
	c := s.c
	if !s.outcome.Decision.Allowed() {
		return
	}
	c.objectLookup.Load(s, c.bucket, c.key, "")
	b, _ := s.Bucket() // cached by setTarget
	switch err, sse := c.objectLookup.Err, c.objectLookup.Info.SSE; {
	case authz.IsObjectMissing(err) && c.s.authorizer.AuthorizeNotFound(c.ctx, s.authzRequest(), &b, c.key).Err != nil:
		s.addNote("The object does not exist. The caller lacks s3:ListBucket, and therefore gets 403 instead of 404.")
	case authz.IsObjectMissing(err):
		s.addNote("The object does not exist.")
	case err == nil && c.s.authorizer.AuthorizeMasterKey(s.authzRequest(), policy.KMSDecrypt, sse).Err != nil:
		s.addNote("The request still fails, because the caller lacks kms:Decrypt for the object's master key " + sse.KeyID + ".")
	}
}

func (s *simulation) evaluateKMS() error {
	if !strings.EqualFold(s.Action, policy.KMSDecrypt) && !strings.EqualFold(s.Action, policy.KMSGenerateDataKey) {
		return kind.New(kind.InvalidArgument, "The KMS action must be %s or %s, got %.100q.", policy.KMSDecrypt, policy.KMSGenerateDataKey, s.Action)
	}
	key, err := s.c.s.cfg.KMSNames.ParseKeyID(s.Resource)
	if err != nil {
		return kind.New(kind.InvalidArgument, "The resource of %s must be the name or ARN of a master key, got %.100q.", s.Action, s.Resource)
	}
	if s.c.s.authorizer.AuthorizeMasterKey(s.authzRequest(), s.Action, seal.SSE{Method: seal.SSEKMS, KeyID: key}).Err == nil && !s.outcome.Decision.Allowed() {
		s.outcome.Decision, s.outcome.Reason = policy.Decision{Effect: policy.Allow, Statement: -1}, "Every signed caller may use the default key unless a policy denies it."
	}
	return nil
}

func (s *simulation) evaluateAdmin() {
	s.outcome.Resource, s.outcome.Decision = "*", s.Caller.AuthorizeAdmin(s.Action, s.c.recordedKeys, s.Time())
	if s.outcome.Decision.By == policy.Identity.String() && s.outcome.Decision.Effect == policy.ImplicitDeny {
		s.addNote("Only the policies " + policy.ClusterViewer + " and " + policy.ClusterOperator + " can allow admin actions. The server's root key needs no policy.")
	}
	if s.outcome.Decision.Allowed() && s.Caller.Type == policy.AssumedRole {
		s.addNote("A role has admin actions only in sessions from an identity provider.")
	}
}

func (s *simulation) evaluateIAM() {
	s.c.s.authorizer.AuthorizeResource(s.c.ctx, s.authzRequest(), s.Action, policy.Resource{ARN: s.outcome.Resource}, nil, false)
	s.addNote("Trust policies, resource tags and the protection of administrators are not simulated.")
}
