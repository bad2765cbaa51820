package iam

import (
	"maps"
	"slices"
	"strconv"

	"holdfast/api/permissions"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

const (
	parameterPolicySource = "PolicySourceArn"
	parameterBoundary     = "PermissionsBoundaryPolicyInputList"
)

// policySourceResource returns the resource for the user, group or role whose requests are
// simulated.
func policySourceResource(c *call) (resource, error) {
	if k, name, err := c.policySource(); err == nil {
		return c.resolveEntityResource(k, name)
	}
	return resource{arn: anyResource}, nil // the handler reports the error
}

func (c *call) policySource() (access.Kind, string, error) {
	account, kindName, name, ok := access.ParseARN(c.param(parameterPolicySource))
	for _, k := range []access.Kind{access.User, access.Group, access.Role} {
		if ok && account == c.account && kindName == k.String() {
			return k, name, nil
		}
	}
	return 0, "", newAPIError(access.CodeInvalidInput, "%s must be the ARN of a user, group or role in account %s.", parameterPolicySource, c.account)
}

// simulatePrincipalPolicy evaluates requests on behalf of a user, group or role without executing
// them. Unlike AWS, it also applies the bucket's policy, ACLs and ownership setting if the bucket
// belongs to the caller's account.
func (c *call) simulatePrincipalPolicy() error {
	k, name, err := c.policySource()
	if err != nil {
		return err
	}
	subject, err := c.s.cfg.Store.FindSubject(c.ctx, c.account, k.String()+"/"+name)
	if err != nil {
		return err
	}
	sim, err := c.parseSimulation()
	if err != nil {
		return err
	}
	sim.subject, sim.caller = subject, subject.Identity
	sim.caller.Policies = slices.Concat(subject.Policies, sim.supplied.Identity)
	sim.caller.Session = sim.supplied.Session
	return c.runSimulation(sim)
}

// compilePolicyList compiles the policy documents in a list parameter.
func (c *call) compilePolicyList(name string, rules policy.Rules) (policies []*policy.Policy, err error) {
	documents, err := c.listParam(name, "")
	for i, text := range documents {
		rules.Name = name + "." + strconv.Itoa(i+1)
		compiled, err := compileSimulatedPolicy(text, rules)
		if err != nil {
			return nil, err
		}
		policies = append(policies, compiled)
	}
	return policies, err
}

// simulateAction returns the outcome for one action and resource. It evaluates only the policies,
// ignoring stored bucket settings, if the simulation has no principal, supplies its own bucket
// policy, or does not correspond to a valid request (for example, if the resource is "*").
func (c *call) simulateAction(sim *simulation, action, arn string) (*permissions.Outcome, error) {
	if sim.subject != nil && sim.supplied.Bucket == nil && c.s.cfg.Simulator != nil {
		outcome, err := c.s.cfg.Simulator.Simulate(c.ctx, &permissions.Simulation{
			Caller: &sim.caller, Action: action, Resource: arn, Context: sim.keys,
			OwnAccountOnly: true, HideTags: len(sim.supplied.Identity)+len(sim.supplied.Session) > 0,
		})
		if !kind.Is(err, kind.InvalidArgument) && !kind.Is(err, kind.NoSuchBucket) {
			return outcome, err
		}
	}
	keys := maps.Clone(sim.keys)
	for key, values := range sim.caller.Tags {
		if keys[key] == nil {
			keys[key] = values
		}
	}
	r := policy.Request{Action: action, Resource: simulatedResource(arn, c.account), Principal: sim.caller.Principal, Keys: keys, Time: c.s.cfg.Now(), Cache: &sim.cache}
	p := policy.Policies{Identity: sim.caller.Policies, Session: sim.caller.Session, Bucket: sim.supplied.Bucket}
	return &permissions.Outcome{Decision: policy.Evaluate(&r, &p), MissingKeys: policy.MissingConditionKeys(&r, &p)}, nil
}

// writeMatchedStatement writes the policy statement that determined the decision. The Sid and
// StatementNumber elements are Holdfast extensions.
func (c *call) writeMatchedStatement(subject *access.Subject, d policy.Decision) {
	id, source := d.Policy, "none"
	var origin access.Origin
	if subject != nil {
		origin = subject.Origins[d.Source]
	}
	switch {
	case d.By == policy.Bucket.String():
		id, source = "ResourcePolicy", "resource"
	case origin.IsBuiltIn():
		source = "aws-managed"
	case origin.ARN != "":
		source = "user-managed"
	case origin.Holder != "":
		id, source = origin.HolderKind+"_"+origin.Holder+"_"+origin.Name, origin.HolderKind
	}
	c.out.Elem("SourcePolicyId", id)
	c.out.Elem("SourcePolicyType", source)
	c.out.ElemIfNotEmpty("Sid", d.Sid)
	c.out.Number("StatementNumber", int64(d.Statement+1))
}
