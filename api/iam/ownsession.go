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

// assumeWithoutRole handles an AssumeRole request that has no RoleArn. MinIO clients send such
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
	var t access.SessionOptions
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
