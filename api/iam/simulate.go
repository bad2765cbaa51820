package iam

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// maxSimulatedPairs is the maximum number of (action, resource) pairs evaluated per request.
const maxSimulatedPairs = 1000

// unsupportedSimulationParams lists parameters that would affect the result of a simulation but are
// not implemented.
var unsupportedSimulationParams = []string{"CallerArn", "OrderedOrganizationPolicyInputList", "PermissionsBoundaryPolicyInputList", "ResourceHandlingOption", "ResourceOwner"}

// simulateCustomPolicy evaluates policies without storing them. Policy editors use this operation
// to validate a document while the user types.
func (c *call) simulateCustomPolicy() error {
	for name := range c.form.Values {
		first, _, _ := strings.Cut(name, ".")
		if slices.Contains(unsupportedSimulationParams, first) {
			return apiError(codeNotImplemented, "%s is not implemented.", first)
		}
	}
	actions, err := c.listParam("ActionNames", "")
	if err != nil {
		return err
	}
	resources, err := c.listParam("ResourceArns", "")
	if err != nil {
		return err
	}
	if len(resources) == 0 {
		resources = []string{anyResource}
	}
	if len(actions) == 0 || len(actions)*len(resources) > maxSimulatedPairs {
		return apiError(access.CodeValidation, "ActionNames and ResourceArns must form between 1 and %d combinations.", maxSimulatedPairs)
	}
	p, err := c.compileSimulatedPolicies(resources[0])
	if err != nil {
		return err
	}
	keys, err := c.contextEntries()
	if err != nil {
		return err
	}
	who := policy.Principal{Type: policy.User, Account: c.account, ARN: access.ARN(c.account, "user", "/", "simulated")}
	pairs := make([]int, len(actions)*len(resources))
	for i := range pairs {
		pairs[i] = i
	}
	cache := new(policy.Cache)
	return writePage(c, "EvaluationResults", pairs, func(i int) string { return fmt.Sprintf("%04d", i) }, func(i int) {
		action, arn := actions[i/len(resources)], resources[i%len(resources)]
		req := policy.Request{Action: action, Resource: simulatedResource(arn, c.account), Principal: who, Keys: keys, Time: c.s.cfg.Now(), Cache: cache}
		c.out.Open("member")
		c.out.Elem("EvalActionName", action)
		c.out.Elem("EvalResourceName", arn)
		c.out.Elem("EvalDecision", simulatedEffect(policy.Evaluate(&req, p).Effect))
		c.out.Close("member")
	})
}

// compileSimulatedPolicies compiles the policy documents in the request. ResourcePolicy is treated
// as the policy of the bucket that contains resource.
func (c *call) compileSimulatedPolicies(resource string) (*policy.Policies, error) {
	var p policy.Policies
	documents, err := c.listParam("PolicyInputList", "")
	if err != nil {
		return nil, err
	}
	for i, text := range documents {
		compiled, err := compileSimulatedPolicy(text, policy.Rules{Name: "PolicyInputList." + strconv.Itoa(i+1)})
		if err != nil {
			return nil, err
		}
		p.Identity = append(p.Identity, compiled)
	}
	if text := c.param("ResourcePolicy"); text != "" {
		bucket := simulatedResource(resource, "").Bucket
		p.Bucket, err = compileSimulatedPolicy(text, policy.Rules{Kind: policy.Bucket, Name: bucket, Bucket: bucket, Account: c.account, Strict: true})
	}
	return &p, err
}

func compileSimulatedPolicy(text string, rules policy.Rules) (*policy.Policy, error) {
	p, err := policy.Compile([]byte(text), rules)
	if e, ok := policy.AsError(err); ok {
		return nil, apiError(access.CodeInvalidInput, "%s", e.ClientMessage())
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
