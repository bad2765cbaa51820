package iam

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// Session limits and STS names.
const (
	minSession        = 15 * time.Minute
	defaultToken      = 12 * time.Hour // for GetSessionToken
	maxToken          = 36 * time.Hour
	maxRootToken      = time.Hour
	defaultAssumed    = time.Hour
	maxChained        = time.Hour // for a role assumed by a role session
	maxSessionName    = 64
	maxPaddedToken    = 4096 // bytes
	minSessionName    = 2
	sessionNameMarks  = "_+=,.@-"
	actionAssumeRole  = "sts:AssumeRole"
	actionTagSession  = "sts:TagSession"
	parameterDuration = "DurationSeconds"
)

func (c *call) getAccountSummary() error {
	counts, err := c.s.cfg.Store.Counts(c.ctx, c.account)
	if err != nil {
		return err
	}
	names := slices.Sorted(maps.Keys(counts))
	c.out.in("SummaryMap", func() {
		for _, n := range names {
			c.out.Open("entry")
			c.out.Elem("key", n)
			c.out.Number("value", int64(counts[n]))
			c.out.Close("entry")
		}
	})
	return nil
}

// listAccountAliases returns the account's name as its only alias.
func (c *call) listAccountAliases() error {
	return page(c, "AccountAliases", []string{c.who.Account.Name}, func(s string) string { return s }, func(s string) { c.out.Elem("member", s) })
}

func (c *call) getCallerIdentity() error {
	arn := c.who.ARN
	if c.who.SessionARN != "" {
		arn = c.who.SessionARN
	}
	c.out.result = true
	c.out.Elem("UserId", c.who.ID)
	c.out.Elem("Account", c.account)
	c.out.Elem("Arn", arn)
	return nil
}

// sessionDuration parses and validates the DurationSeconds parameter.
func (c *call) duration(usual, longest time.Duration) (time.Duration, error) {
	n, err := c.seconds(parameterDuration)
	d := time.Duration(min(n, 1<<30)) * time.Second
	switch {
	case err != nil:
		return 0, err
	case n == 0:
		return min(usual, longest), nil
	case d < minSession:
		return 0, fail(access.CodeValidation, "1 validation error detected: Value '%d' at 'durationSeconds' failed to satisfy constraint: Member must have value greater than or equal to %d", n, int(minSession/time.Second))
	case d > longest:
		limit := "the maximum duration of this kind of session"
		if c.form.Has("RoleArn") {
			limit = "the MaxSessionDuration set for this role" // AWS's wording
		}
		return 0, fail(access.CodeValidation, "The requested DurationSeconds exceeds %s. The limit for this session is %d seconds.", limit, int(longest/time.Second))
	}
	return d, nil
}

func (c *call) writeCredentials(s *access.Session) {
	c.noteNewKey(s.AccessKey)
	c.out.in("Credentials", func() {
		c.out.Elem("AccessKeyId", s.AccessKey)
		c.out.Elem("SecretAccessKey", s.SecretKey)
		c.out.Elem("SessionToken", s.SessionToken)
		c.out.date("Expiration", s.Expires)
	})
}

// getSessionToken creates a session for the caller, who must use long-term credentials.
func (c *call) getSessionToken() error {
	if c.who.Temporary {
		return fail(codeAccessDenied, "Cannot call GetSessionToken with session credentials")
	}
	usual, longest := defaultToken, maxToken
	if c.who.IsRoot() {
		usual, longest = maxRootToken, maxRootToken
	}
	d, err := c.duration(usual, longest)
	if err != nil {
		return err
	}
	least, err := c.tokenSize()
	if err != nil {
		return err
	}
	s, err := c.s.cfg.Store.SessionOf(c.ctx, c.who, c.key, access.Terms{Duration: d, MinToken: least})
	if err == nil {
		c.writeCredentials(&s)
	}
	return err
}

// assumeRole creates a role session if the role's trust policy and the caller's policies allow it.
// A nonexistent role results in the same AccessDenied error as a forbidden one.
func (c *call) assumeRole() error {
	if !c.form.Has("RoleArn") {
		return c.ownSession()
	}
	arn, err := c.must("RoleArn")
	if err != nil {
		return err
	}
	terms, err := c.terms()
	if err != nil {
		return err
	}
	if len(c.who.Session) > 0 {
		return c.limitedByPolicy()
	}
	role, err := c.mayAssume(arn, actionAssumeRole)
	if err != nil {
		return err
	}
	if len(terms.Tags) > 0 {
		if _, err := c.mayAssume(arn, actionTagSession); err != nil {
			return err
		}
	}
	longest := time.Duration(role.MaxSession) * time.Second
	if c.who.Type == policy.AssumedRole || c.who.Type == policy.Federated {
		longest = min(longest, maxChained)
	}
	if terms.Duration, err = c.duration(defaultAssumed, longest); err != nil {
		return err
	}
	terms.Ends, terms.NotAfter = c.keyDeadline(), c.who.Expires
	terms.Lineage = c.who.Lineage.Extend(c.key)
	s, err := c.s.cfg.Store.SessionFor(c.ctx, role, terms)
	// IAM's code for an invalid tag; STS uses a different one
	if e, refused := access.AsError(err); refused && e.Code == access.CodeInvalidInput {
		return fail(codeInvalidParameter, "%s", e.Message)
	}
	if err != nil {
		return err
	}
	c.writeCredentials(&s)
	c.out.in("AssumedRoleUser", func() {
		c.out.Elem("AssumedRoleId", role.ID+":"+terms.Name)
		c.out.Elem("Arn", "arn:aws:sts::"+role.Account+":assumed-role/"+role.Name+"/"+terms.Name)
	})
	if terms.Policy != "" || len(terms.PolicyARNs)+len(terms.Tags) > 0 {
		c.out.Number("PackedPolicySize", int64(s.Packed))
	}
	return nil
}

// parseSessionTerms parses the name, policies, tags and token size of the requested session.
func (c *call) terms() (t access.Terms, err error) {
	if t.Name, err = c.must("RoleSessionName"); err != nil {
		return t, err
	}
	wrong := ""
	switch {
	case strings.ContainsFunc(t.Name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(sessionNameMarks, r)
	}):
		wrong = `Member must satisfy regular expression pattern: [\w+=,.@-]*`
	case len(t.Name) < minSessionName:
		wrong = "Member must have length greater than or equal to " + strconv.Itoa(minSessionName)
	case len(t.Name) > maxSessionName:
		wrong = "Member must have length less than or equal to " + strconv.Itoa(maxSessionName)
	}
	if wrong != "" {
		return t, fail(access.CodeValidation, "1 validation error detected: Value '%s' at 'roleSessionName' failed to satisfy constraint: %s", t.Name, wrong)
	}
	if c.form.Has("Policy") { // an accidentally empty policy must not grant full access
		if t.Policy, err = c.document("Policy"); err != nil {
			return t, err
		}
	}
	if t.PolicyARNs, err = c.list("PolicyArns", ".arn"); err != nil {
		return t, err
	}
	if t.MinToken, err = c.tokenSize(); err != nil {
		return t, err
	}
	t.Tags, err = c.tags()
	return t, err
}

// minTokenSizeParam parses MinimumSessionTokenSize, which clients use to test that they can handle
// long session tokens.
func (c *call) tokenSize() (int, error) {
	v := c.get("MinimumSessionTokenSize")
	if v == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 || n > maxPaddedToken {
		return 0, fail(access.CodeValidation, "Value '%s' at 'minimumSessionTokenSize' failed to satisfy constraint: Member must have value between 0 and %d", v, maxPaddedToken)
	}
	return n, nil
}

// authorizeRole returns the role with the given ARN if the caller may perform action on it.
func (c *call) mayAssume(arn, action string) (*access.Entity, error) {
	account, kind, name, ok := access.CutARN(arn)
	if !ok || kind != "role" {
		return nil, fail(access.CodeValidation, "%s is invalid", arn)
	}
	refused := fail(codeAccessDenied, "User: %s is not authorized to perform: %s on resource: %s", c.who.ARN, action, arn)
	role, err := c.s.cfg.Store.Get(c.ctx, account, access.Role, name)
	if err != nil {
		if access.IsAbsent(err) {
			return nil, refused
		}
		return nil, err
	}
	if role.ARN() != arn {
		return nil, refused
	}
	keys := c.keys(role.Tags)
	if v := c.get("ExternalId"); v != "" {
		keys["sts:externalid"] = []string{v}
	}
	keys["sts:rolesessionname"] = []string{c.get("RoleSessionName")}
	req := policy.Request{Action: action, Resource: policy.Resource{ARN: arn, BucketOwner: account}, Principal: c.who.Principal, Keys: keys, Time: c.s.cfg.Now()}
	if !policy.MayAssume(&req, role.TrustPolicy(), c.who.Policies, c.who.Session).Allowed() {
		return nil, refused
	}
	return role, nil
}
