package iam

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/api/permissions"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// maxSimulatedPairs is the maximum number of (action, resource) pairs evaluated per request.
const maxSimulatedPairs = 1000

// unsupportedSimulationParams lists parameters that would affect the result of a simulation but are
// not implemented.
var unsupportedSimulationParams = []string{"CallerArn", "OrderedOrganizationPolicyInputList", "PolicyExclusionList", "ResourceHandlingOption", "ResourceOwner"}

// simulation holds the parameters of SimulateCustomPolicy and SimulatePrincipalPolicy.
type simulation struct {
	actions, resources []string
	supplied           *policy.Policies // the documents in the request
	keys               map[string][]string
	cache              policy.Cache
	subject            *access.Subject // nil for SimulateCustomPolicy
	caller             access.Identity // includes the supplied policies
}

// simulateCustomPolicy evaluates policies without storing them. Policy editors use this operation
// to validate a document while the user types.
func (c *call) simulateCustomPolicy() error {
	sim, err := c.parseSimulation()
	if err != nil {
		return err
	}
	sim.caller.Principal = policy.Principal{Type: policy.User, Account: c.account, ARN: access.ARN(c.account, "user", "/", "simulated")}
	sim.caller.Policies, sim.caller.Session = sim.supplied.Identity, sim.supplied.Session
	return c.runSimulation(sim)
}

func (c *call) parseSimulation() (sim *simulation, err error) {
	if err := c.rejectParams(unsupportedSimulationParams); err != nil {
		return nil, err
	}
	sim = &simulation{}
	if sim.actions, err = c.listParam("ActionNames", ""); err != nil {
		return nil, err
	}
	if sim.resources, err = c.listParam("ResourceArns", ""); err != nil {
		return nil, err
	}
	if len(sim.resources) == 0 {
		sim.resources = []string{anyResource}
	}
	if len(sim.actions) == 0 || len(sim.actions)*len(sim.resources) > maxSimulatedPairs {
		return nil, newAPIError(access.CodeValidation, "ActionNames and ResourceArns must form between 1 and %d combinations.", maxSimulatedPairs)
	}
	if sim.supplied, err = c.compileSimulatedPolicies(sim.resources[0]); err != nil {
		return nil, err
	}
	// Permissions boundaries restrict permissions in the same way as session policies.
	if sim.supplied.Session, err = c.compilePolicyList(parameterBoundary, policy.Rules{Kind: policy.Session, MaxSize: policy.MaxManaged}); err != nil {
		return nil, err
	}
	sim.keys, err = c.contextEntries()
	return sim, err
}

// runSimulation evaluates the actions on the requested page and writes one result per action.
func (c *call) runSimulation(sim *simulation) error {
	page, next, err := c.paginate(len(sim.actions), func(i int) string { return fmt.Sprintf("%04d", i) })
	if err != nil {
		return err
	}
	outcomes := make(map[int][]*permissions.Outcome, len(page)) // by action, in the order of the resources
	for _, i := range page {
		for _, arn := range sim.resources {
			if err := c.ctx.Err(); err != nil {
				return err
			}
			outcome, err := c.simulateAction(sim, sim.actions[i], arn)
			if err != nil {
				return err
			}
			outcomes[i] = append(outcomes[i], outcome)
		}
	}
	writeList(c.out, "EvaluationResults", page, func(i int) { c.writeActionResult(sim, sim.actions[i], outcomes[i]) })
	c.writePageMarker(next)
	return nil
}

// writeActionResult writes the most restrictive outcome of an action together with its resource,
// followed by the outcome for each resource.
func (c *call) writeActionResult(sim *simulation, action string, outcomes []*permissions.Outcome) {
	strictest := slices.IndexFunc(outcomes, func(o *permissions.Outcome) bool { return o.Decision.Effect == policy.ExplicitDeny })
	if strictest < 0 {
		strictest = max(0, slices.IndexFunc(outcomes, func(o *permissions.Outcome) bool { return o.Decision.Effect != policy.Allow }))
	}
	overall, indexes := permissions.Outcome{Decision: outcomes[strictest].Decision}, make([]int, len(outcomes))
	for i, o := range outcomes {
		indexes[i] = i
		overall.MissingKeys = append(overall.MissingKeys, o.MissingKeys...)
	}
	slices.Sort(overall.MissingKeys)
	overall.MissingKeys = slices.Compact(overall.MissingKeys)

	c.out.Elem("EvalActionName", action)
	c.out.Elem("EvalResourceName", sim.resources[strictest])
	c.writeOutcome("EvalDecision", sim.subject, &overall)
	if slices.Equal(sim.resources, []string{anyResource}) {
		return
	}
	writeList(c.out, "ResourceSpecificResults", indexes, func(i int) {
		c.out.Elem("EvalResourceName", sim.resources[i])
		c.writeOutcome("EvalResourceDecision", sim.subject, outcomes[i])
	})
}

func (c *call) writeOutcome(decisionElement string, subject *access.Subject, o *permissions.Outcome) {
	c.out.Elem(decisionElement, simulatedEffect(o.Decision.Effect))
	c.out.writeElement("MatchedStatements", func() {
		if o.Decision.Source != nil {
			c.out.writeElement("member", func() { c.writeMatchedStatement(subject, o.Decision) })
		}
	})
	writeList(c.out, "MissingContextValues", o.MissingKeys, c.out.Text)
}

// compileSimulatedPolicies compiles the policy documents in the request. ResourcePolicy is treated
// as the policy of the bucket that contains resource.
func (c *call) compileSimulatedPolicies(resource string) (*policy.Policies, error) {
	identity, err := c.compilePolicyList("PolicyInputList", policy.Rules{})
	if err != nil {
		return nil, err
	}
	p := policy.Policies{Identity: identity}
	if text := c.param("ResourcePolicy"); text != "" {
		bucket := simulatedResource(resource, "").Bucket
		p.Bucket, err = compileSimulatedPolicy(text, policy.Rules{Kind: policy.Bucket, Name: bucket, Bucket: bucket, Account: c.account, Strict: true})
	}
	return &p, err
}

func compileSimulatedPolicy(text string, rules policy.Rules) (*policy.Policy, error) {
	p, err := policy.Compile([]byte(text), rules)
	if e, ok := policy.AsError(err); ok {
		return nil, newAPIError(access.CodeInvalidInput, "%s", e.ClientMessage())
	}
	return p, err
}

func simulatedResource(arn, owner string) policy.Resource {
	if name, ok := strings.CutPrefix(arn, "arn:aws:s3:::"); ok {
		bucket, key, _ := strings.Cut(name, "/")
		return policy.Resource{Bucket: bucket, Key: key, BucketOwner: owner}
	}
	return policy.Resource{ARN: arn}
}

func simulatedEffect(e policy.Effect) string {
	switch e {
	case policy.Allow:
		return "allowed"
	case policy.ExplicitDeny:
		return "explicitDeny"
	}
	return "implicitDeny"
}

// contextEntries returns the condition keys of the simulated request.
func (c *call) contextEntries() (map[string][]string, error) {
	names, err := c.listParam("ContextEntries", ".ContextKeyName")
	keys := make(map[string][]string, len(names))
	for i, name := range names {
		values, err := c.listParam("ContextEntries.member."+strconv.Itoa(i+1)+".ContextKeyValues", "")
		if err != nil {
			return nil, err
		}
		keys[strings.ToLower(name)] = values
	}
	return keys, err
}
