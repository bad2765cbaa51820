package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"holdfast/api/auditing"
	"holdfast/api/permissions"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// SimulationResult is the response to policy/simulate.
type SimulationResult struct {
	Allowed  bool   `json:"allowed"`
	Decision string `json:"decision"` // "allow", "explicit deny" or "implicit deny"
	Caller   string `json:"caller"`   // an ARN, or "anonymous"
	Action   string `json:"action"`
	Resource string `json:"resource"`
	Reason   string `json:"reason"`
	// Statement is the policy statement that determined the decision, or nil if there is none.
	Statement *Statement `json:"statement,omitempty"`
	// MissingContext lists the condition keys that had no value but could affect the decision.
	MissingContext []string `json:"missing_context,omitempty"`
	Notes          []string `json:"notes,omitempty"`
}

// Statement identifies a statement of a policy.
type Statement struct {
	Policy   access.Origin   `json:"policy"`
	Number   int             `json:"number"` // starts at 1
	Sid      string          `json:"sid,omitempty"`
	Document json.RawMessage `json:"document,omitempty"`
}

// Simulation is the request of Simulate.
type Simulation struct {
	Account  string `query:"account"` // the default is the first account
	User     string `query:"user"`
	Action   string `query:"action"`
	Resource string `query:"resource"`
	Context  string `query:"context"` // a JSON object that maps condition keys to lists of values
}

// Simulate returns whether a request would be allowed, and the statement that decides.
var Simulate = declare("GET policy/simulate", policy.AdminSimulatePolicy, func(ctx context.Context, c *call, r Simulation) (*SimulationResult, error) {
	subject, err := findSubject(ctx, c.cfg.Subjects, r)
	if err != nil {
		return nil, err
	}
	var given map[string][]string
	if r.Context != "" && json.Unmarshal([]byte(r.Context), &given) != nil {
		return nil, invalid(`context must be JSON such as {"aws:SourceIp":["10.0.0.1"]}`)
	}
	s := permissions.Simulation{Caller: &subject.Identity, Action: r.Action, Resource: r.Resource, Context: map[string][]string{}}
	for key, values := range given {
		s.Context[strings.ToLower(key)] = values
	}
	outcome, err := c.cfg.Simulator.Simulate(ctx, &s)
	if err != nil {
		return nil, err
	}
	return newSimulationResult(subject, outcome, c.root), nil
})

func findSubject(ctx context.Context, subjects *access.Store, r Simulation) (subject *access.Subject, err error) {
	if r.User == "" {
		return nil, invalid(`argument "user" is required`)
	}
	account := subjects.FirstAccount()
	if r.Account != "" {
		account, err = subjects.FindAccount(ctx, r.Account)
	}
	if err == nil {
		subject, err = subjects.FindSubject(ctx, account.ID, r.User)
	}
	if err != nil { // the value may be a secret key that was mistaken for an access key
		delete(auditing.EntryFromContext(ctx).Request, "user")
	}
	return subject, err
}

func newSimulationResult(subject *access.Subject, o *permissions.Outcome, forRoot bool) *SimulationResult {
	d := o.Decision
	if subject.Unusable != "" {
		d, o.Reason, o.Notes = policy.Decision{}, "The request is rejected because "+subject.Unusable+".", nil
	}
	result := &SimulationResult{
		Allowed: d.Allowed(), Decision: d.Effect.String(), Caller: cmp.Or(subject.CallerARN(), "anonymous"), Action: o.Action, Resource: o.Resource,
		Reason: cmp.Or(o.Reason, explainDecision(d)), MissingContext: o.MissingKeys, Notes: o.Notes,
	}
	if d.Source == nil {
		return result
	}
	origin, known := subject.Origins[d.Source]
	if d.By == policy.Bucket.String() {
		origin = access.Origin{HolderKind: "bucket", Holder: o.Bucket}
	} else if !known {
		origin.Name = d.Policy
	}
	result.Statement = &Statement{Policy: origin, Number: d.Statement + 1, Sid: d.Sid, Document: json.RawMessage(d.StatementJSON())}
	// Show bucket policy statements only to root. Some policies use a header value or a prefix as a
	// password, so revealing their text would give access to objects.
	if !forRoot && d.By == policy.Bucket.String() {
		result.Statement.Document = nil
		result.Notes = append(result.Notes, "Only root can see the text of a statement in a bucket policy.")
	}
	return result
}

func explainDecision(d policy.Decision) string {
	switch {
	case d.Prerequisite != "":
		return "A wildcard grants this action only together with " + d.Prerequisite + ", which is denied. To allow the action separately, name it in the policy."
	case d.Effect == policy.ExplicitDeny:
		return "A Deny statement applies. It overrides every Allow."
	case d.Source != nil:
		return "An Allow statement applies, and no Deny does."
	case d.By == policy.ByACL:
		return "An ACL grants the permission."
	case d.Allowed():
		return "The root user has every permission in its own account."
	case d.By == policy.Session.String():
		return "The access key has its own policy, which does not allow the action."
	case d.By == policy.Bucket.String():
		return "The caller is not in the account that owns the resource, and no bucket policy or ACL grants it access."
	}
	return "No policy of the caller allows the action on this resource."
}
