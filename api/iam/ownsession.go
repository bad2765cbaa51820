package iam

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// maxOwnSessionDuration is the maximum duration of a session created by an AssumeRole request that
// specifies no role. The value is the same as in MinIO. Package access applies a shorter limit to
// sessions of the root user.
const maxOwnSessionDuration = 7 * 24 * time.Hour

const (
	accountIDLen  = 12   // digits
	maxRoleARNLen = 2048 // bytes, as on AWS
)

// specifiesRole reports whether an AssumeRole request has a RoleArn that is not a placeholder.
//
// The caller's own session can have more permissions than a role, so a mistyped ARN must fail. A
// value is therefore not a placeholder if it contains the ID of an account, or ends with the name
// of a role in the caller's account.
func (c *call) specifiesRole() (bool, error) {
	if !c.s.cfg.PlaceholderRoles {
		return c.form.Has("RoleArn"), nil
	}
	arn := c.param("RoleArn")
	if len(arn) > maxRoleARNLen {
		return true, nil
	}
	for digits := range strings.FieldsFuncSeq(arn, func(r rune) bool { return r < '0' || r > '9' }) {
		if len(digits) == accountIDLen {
			if _, exists := c.s.cfg.Store.Account(digits); exists {
				return true, nil
			}
		}
	}
	name := arn[strings.LastIndexAny(arn, ":/")+1:]
	if name == "" {
		return false, nil
	}
	_, err := c.s.cfg.Store.Get(c.ctx, c.account, access.Role, name)
	if access.IsNotFound(err) {
		return false, nil
	}
	return true, err
}

// assumeWithoutRole handles an AssumeRole request without a role. MinIO clients send such
// requests. It creates a session for the caller, optionally restricted by a policy. The session is
// valid only while the caller's access key is valid.
func (c *call) assumeWithoutRole() error {
	if c.caller.Temporary {
		return newAPIError(codeAccessDenied, "RoleArn is required when AssumeRole is called with session credentials.")
	}
	for name := range c.form.Values {
		// Session tags affect authorization, so a trust policy must allow them. Only roles have
		// trust policies.
		if strings.HasPrefix(name, "Tags.") {
			return newAPIError(codeInvalidParameter, "Only role sessions can have tags. Remove the parameter %.40s.", name)
		}
	}
	t := access.SessionOptions{Presigned: c.r.Header.Get("Authorization") == ""}
	var err error
	if t.Policy, err = c.sessionPolicyParam(); err != nil {
		return err
	}
	if t.PolicyARNs, err = c.listParam("PolicyArns", ".arn"); err != nil {
		return err
	}
	if t.Duration, err = c.sessionDuration(defaultRoleDuration, maxOwnSessionDuration); err != nil {
		return err
	}
	s, err := c.s.cfg.Store.NewUserSession(c.ctx, c.caller, c.accessKey, t)
	if err == nil {
		c.writeCredentials(&s)
	}
	return err
}

// claimedService returns the service named in the request's signature, without verifying the
// signature. A signature in the query string is accepted for STS but not for IAM. The console's
// share links rely on presigned STS requests.
func claimedService(r *http.Request) string {
	if service := sigv4.ClaimedService(r); service != "" || r.Method != http.MethodPost {
		return service
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err == nil && strings.HasSuffix(query.Get("X-Amz-Credential"), "/"+ServiceSTS+"/aws4_request") {
		return ServiceSTS
	}
	return ""
}
