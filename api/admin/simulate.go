package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"strings"

	"holdfast/api/auditing"
	"holdfast/api/permissions"
	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// Subjects looks up the principals on whose behalf requests are simulated. It is implemented by
// *access.Store.
type Subjects interface {
	FirstAccount() access.Account
	FindAccount(ctx context.Context, name string) (access.Account, error)
	FindSubject(ctx context.Context, account, name string) (*access.Subject, error)
}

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

func simulationCalls(simulator permissions.Simulator, subjects Subjects) map[string]call {
	return map[string]call{
		"GET policy/simulate": {params: []string{"account", "user", "action", "resource", "context"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			subject, err := findSubject(ctx, subjects, q)
			if err != nil {
				return nil, err
			}
			var given map[string][]string
			if text := q.Get("context"); text != "" && json.Unmarshal([]byte(text), &given) != nil {
				return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: `context must be JSON such as {"aws:SourceIp":["10.0.0.1"]}`}
			}
			s := permissions.Simulation{Caller: &subject.Identity, Action: q.Get("action"), Resource: q.Get("resource"), Context: map[string][]string{}}
			for key, values := range given {
				s.Context[strings.ToLower(key)] = values
			}
			outcome, err := simulator.Simulate(ctx, &s)
			if err != nil {
				return nil, err
			}
			return newSimulationResult(subject, outcome, callerFromContext(ctx).root), nil
		}},
	}
}

func findSubject(ctx context.Context, subjects Subjects, q url.Values) (subject *access.Subject, err error) {
	if q.Get("user") == "" {
		return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: `argument "user" is required`}
	}
	account := subjects.FirstAccount()
	if name := q.Get("account"); name != "" {
		account, err = subjects.FindAccount(ctx, name)
	}
	if err == nil {
		subject, err = subjects.FindSubject(ctx, account.ID, q.Get("user"))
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
