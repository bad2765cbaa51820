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
	minSessionDuration   = 15 * time.Minute
	defaultTokenDuration = 12 * time.Hour // for GetSessionToken
	maxTokenDuration     = 36 * time.Hour
	maxRootTokenDuration = time.Hour
	defaultRoleDuration  = time.Hour
	maxChainedDuration   = time.Hour // for a role assumed by a role session
	maxSessionName       = 64
	maxPaddedToken       = 4096 // bytes
	minSessionName       = 2
	sessionNameSymbols   = "_+=,.@-"
	actionAssumeRole     = "sts:AssumeRole"
	actionTagSession     = "sts:TagSession"
	parameterDuration    = "DurationSeconds"
)

func (c *call) getAccountSummary() error {
	counts, err := c.s.cfg.Store.AccountSummary(c.ctx, c.account)
	if err != nil {
		return err
	}
	c.out.writeElement("SummaryMap", func() {
		for _, n := range slices.Sorted(maps.Keys(counts)) {
			c.out.Open("entry")
			c.out.Elem("key", n)
			c.out.Number("value", int64(counts[n]))
			c.out.Close("entry")
		}
	})
	return nil
}

// listAccountAliases implements ListAccountAliases. An account's only alias is its name.
func (c *call) listAccountAliases() error {
	return writePage(c, "AccountAliases", []string{c.caller.Account.Name}, func(s string) string { return s }, c.out.Text)
}

func (c *call) getCallerIdentity() error {
	c.out.Elem("UserId", c.caller.ID)
	c.out.Elem("Account", c.account)
	c.out.Elem("Arn", c.caller.CallerARN())
	return nil
}

// sessionDuration parses and validates the DurationSeconds parameter.
func (c *call) sessionDuration(defaultDuration, maxDuration time.Duration) (time.Duration, error) {
	n, err := c.secondsParam(parameterDuration)
	d := time.Duration(min(n, 1<<30)) * time.Second
	switch {
	case err != nil:
		return 0, err
	case n == 0:
		return min(defaultDuration, maxDuration), nil
	case d < minSessionDuration:
		return 0, newAPIError(access.CodeValidation, "1 validation error detected: Value '%d' at 'durationSeconds' failed to satisfy constraint: Member must have value greater than or equal to %d", n, int(minSessionDuration/time.Second))
	case d > maxDuration:
		limit := "the maximum duration of this kind of session"
		if c.form.Has("RoleArn") && maxDuration != maxOwnSessionDuration {
			limit = "the MaxSessionDuration set for this role" // AWS's wording
		}
		return 0, newAPIError(access.CodeValidation, "The requested DurationSeconds exceeds %s. The limit for this session is %d seconds.", limit, int(maxDuration/time.Second))
	}
	return d, nil
}

func (c *call) writeCredentials(s *access.Session) {
	c.recordNewKey(s.AccessKey)
	c.out.writeElement("Credentials", func() {
		c.out.Elem("AccessKeyId", s.AccessKey)
		c.out.Elem("SecretAccessKey", s.SecretKey)
		c.out.Elem("SessionToken", s.SessionToken)
		c.out.writeDate("Expiration", s.Expires)
	})
}

// getSessionToken creates a session for the caller, who must use long-term credentials.
func (c *call) getSessionToken() error {
	if c.caller.Temporary {
		return newAPIError(codeAccessDenied, "Cannot call GetSessionToken with session credentials")
	}
	defaultDuration, longest := defaultTokenDuration, maxTokenDuration
	if c.caller.IsRoot() {
		defaultDuration, longest = maxRootTokenDuration, maxRootTokenDuration
	}
	d, err := c.sessionDuration(defaultDuration, longest)
	if err != nil {
		return err
	}
	minSize, err := c.minTokenSizeParam()
	if err != nil {
		return err
	}
	s, err := c.s.cfg.Store.NewUserSession(c.ctx, c.caller, c.accessKey, access.SessionOptions{Duration: d, MinTokenLen: minSize})
	if err == nil {
		c.writeCredentials(&s)
	}
	return err
}

// assumeRole creates a role session if both the role's trust policy and the caller's policies allow
// it. If the role does not exist, the caller gets the same AccessDenied error as for a role that it
// may not assume.
func (c *call) assumeRole() error {
	switch named, err := c.specifiesRole(); {
	case err != nil:
		return err
	case !named:
		return c.assumeWithoutRole()
	}
	arn, err := c.requiredParam("RoleArn")
	if err != nil {
		return err
	}
	terms, err := c.parseSessionOptions()
	if err != nil {
		return err
	}
	if len(c.caller.Session) > 0 {
		return c.restrictedCredentialsError()
	}
	role, err := c.authorizeRole(arn, actionAssumeRole)
	if err != nil {
		return err
	}
	if len(terms.Tags) > 0 {
		if _, err := c.authorizeRole(arn, actionTagSession); err != nil {
			return err
		}
	}
	longest := time.Duration(role.MaxSession) * time.Second
	if c.caller.Type == policy.AssumedRole || c.caller.Type == policy.Federated || c.caller.IsDirectorySignIn() {
		longest = min(longest, maxChainedDuration)
	}
	if terms.Duration, err = c.sessionDuration(defaultRoleDuration, longest); err != nil {
		return err
	}
	terms.KeyExpires, terms.NotAfter = c.maxKeyExpiry(), c.caller.Expires
	terms.Lineage, terms.Caller = c.caller.Lineage.Extend(c.accessKey), c.caller
	s, err := c.s.cfg.Store.NewRoleSession(c.ctx, role, terms)
	// The store reports an invalid tag using an IAM error code. Translate that code to its STS
	// equivalent.
	if e, refused := access.AsError(err); refused && e.Code == access.CodeInvalidInput {
		return newAPIError(codeInvalidParameter, "%s", e.Message)
	}
	if err != nil {
		return err
	}
	c.writeAssumedRole(&s, "arn:aws:sts::"+role.Account+":assumed-role/"+role.Name+"/"+terms.Name, role.ID+":"+terms.Name)
	if terms.Policy != "" || len(terms.PolicyARNs)+len(terms.Tags) > 0 {
		c.out.Number("PackedPolicySize", int64(s.Packed))
	}
	return nil
}

// parseSessionOptions parses the name, policies, tags and token size of the requested session.
func (c *call) parseSessionOptions() (opts access.SessionOptions, err error) {
	if opts.Name, err = c.requiredParam("RoleSessionName"); err != nil {
		return opts, err
	}
	violation := ""
	switch {
	case strings.ContainsFunc(opts.Name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune(sessionNameSymbols, r)
	}):
		violation = `Member must satisfy regular expression pattern: [\w+=,.@-]*`
	case len(opts.Name) < minSessionName:
		violation = "Member must have length greater than or equal to " + strconv.Itoa(minSessionName)
	case len(opts.Name) > maxSessionName:
		violation = "Member must have length less than or equal to " + strconv.Itoa(maxSessionName)
	}
	if violation != "" {
		return opts, newAPIError(access.CodeValidation, "1 validation error detected: Value '%s' at 'roleSessionName' failed to satisfy constraint: %s", opts.Name, violation)
	}
	if opts.Policy, err = c.sessionPolicyParam(); err != nil {
		return opts, err
	}
	if opts.PolicyARNs, err = c.listParam("PolicyArns", ".arn"); err != nil {
		return opts, err
	}
	if opts.MinTokenLen, err = c.minTokenSizeParam(); err != nil {
		return opts, err
	}
	opts.Tags, err = c.tagsParam()
	return opts, err
}

// minTokenSizeParam parses MinimumSessionTokenSize, which clients use to test that they can handle
// long session tokens.
func (c *call) minTokenSizeParam() (int, error) {
	v := c.param("MinimumSessionTokenSize")
	if v == "" {
		return 0, nil
	}
	n, err := strconv.Atoi(v)
	if err != nil || n < 0 || n > maxPaddedToken {
		return 0, newAPIError(access.CodeValidation, "Value '%s' at 'minimumSessionTokenSize' failed to satisfy constraint: Member must have value between 0 and %d", v, maxPaddedToken)
	}
	return n, nil
}

// authorizeRole returns the role with the given ARN if the caller may perform action on it.
func (c *call) authorizeRole(arn, action string) (*access.Entity, error) {
	account, kind, name, ok := access.ParseARN(arn)
	if !ok || kind != "role" {
		return nil, newAPIError(access.CodeValidation, "%s is invalid", arn)
	}
	refused := newAPIError(codeAccessDenied, "User: %s is not authorized to perform: %s on resource: %s", c.caller.ARN, action, arn)
	role, err := c.s.cfg.Store.Get(c.ctx, account, access.Role, name)
	if err != nil && !access.IsNotFound(err) {
		return nil, err
	}
	if err != nil || role.ARN() != arn {
		return nil, refused
	}
	keys := c.conditionKeys(role.Tags)
	if v := c.param("ExternalId"); v != "" {
		keys["sts:externalid"] = []string{v}
	}
	keys["sts:rolesessionname"] = []string{c.param("RoleSessionName")}
	req := policy.Request{Action: action, Resource: policy.Resource{ARN: arn, BucketOwner: account}, Principal: c.caller.Principal, Keys: keys, Time: c.s.cfg.Now()}
	if !policy.EvaluateAssumeRole(&req, role.TrustPolicy(), c.caller.Policies, c.caller.Session).Allowed() {
		return nil, refused
	}
	return role, nil
}

// sessionPolicyParam returns the inline session policy, or "" if there is none. It rejects an empty
// parameter, because an accidentally empty policy must not grant full access.
func (c *call) sessionPolicyParam() (string, error) {
	if !c.form.Has("Policy") {
		return "", nil
	}
	return c.policyParam("Policy")
}

// writeAssumedRole writes the credentials and the identity of a role session or federated session.
func (c *call) writeAssumedRole(s *access.Session, arn, id string) {
	c.writeCredentials(s)
	c.out.writeElement("AssumedRoleUser", func() {
		c.out.Elem("AssumedRoleId", id)
		c.out.Elem("Arn", arn)
	})
}
