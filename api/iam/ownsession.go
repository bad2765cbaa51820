package iam

import (
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// maxOwn is how long a session lasts that AssumeRole makes without a role: as on MinIO, a week.
// The store shortens the sessions of a root.
const maxOwn = 7 * 24 * time.Hour

// ownSession is AssumeRole without a role, as programs for MinIO send it: a session of the caller, bounded by a policy. It ends with the
// caller's access key.
func (c *call) ownSession() error {
	if c.who.Temporary {
		return fail(codeAccessDenied, "Cannot call AssumeRole without RoleArn with session credentials")
	}
	for name := range c.form.Values {
		if strings.HasPrefix(name, "Tags.") { // policies decide by tags, so only a role can allow them
			return fail(codeInvalidParameter, "Only sessions of roles have tags. Remove the parameter %.40s.", name)
		}
	}
	var t access.Terms
	var err error
	if c.form.Has("Policy") { // one that is empty by mistake must not give all rights
		if t.Policy, err = c.document("Policy"); err != nil {
			return err
		}
	}
	if t.PolicyARNs, err = c.list("PolicyArns", ".arn"); err != nil {
		return err
	}
	if t.Duration, err = c.duration(defaultAssumed, maxOwn); err != nil {
		return err
	}
	s, err := c.s.cfg.Store.SessionOf(c.ctx, c.who, c.key, t)
	if err == nil {
		c.writeCredentials(&s)
	}
	return err
}

// claimedService is the service that a request says it is signed for. Forms for STS can be signed ahead of time, with the signature in the query:
// links of the console carry them. Those for IAM cannot.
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
