package iam

import (
	"strings"
	"time"

	"holdfast/api/auditing"
	"holdfast/identity/access"
)

// actionLDAP is MinIO's STS operation for users of an LDAP directory.
const actionLDAP = "AssumeRoleWithLDAPIdentity"

// assumeRoleWithLDAPIdentity creates a session for a directory user who presents a password.
func (c *call) assumeRoleWithLDAPIdentity() (err error) {
	name, password := c.param("LDAPUsername"), c.param("LDAPPassword")
	if strings.TrimSpace(name) == "" || password == "" {
		return newAPIError(codeMissingParameter, "LDAPUsername and LDAPPassword must not be empty.")
	}
	// The session has no role. Ignoring these parameters would grant more than the caller expects.
	if err := c.rejectParams([]string{"RoleArn", "PolicyArns", "Tags"}); err != nil {
		return err
	}
	var opts access.SessionOptions
	if opts.Policy, err = c.sessionPolicyParam(); err != nil {
		return err
	}
	if opts.Duration, err = c.sessionDuration(defaultRoleDuration, maxDirectorySessionDuration); err != nil {
		return err
	}
	address, _ := c.s.cfg.ClientInfo(c.r)
	user, s, err := c.s.cfg.Store.NewDirectorySession(c.ctx, address, name, password, opts)
	if e := auditing.EntryFromContext(c.ctx); user != nil && user.Inactive != "" {
		e.Request = map[string]string{"LDAPUser": user.DN, "reason": user.Inactive}
	} else if user != nil {
		account := c.s.cfg.Store.FirstAccount().ID
		e.Account, e.User = account, access.ARN(account, access.User.String(), "/", access.DirectoryName(user.DN))
	}
	if err == nil {
		c.writeAssumedRole(&s, s.ARN, s.ID)
	}
	return err
}

// maxDirectorySessionDuration is the maximum duration of a directory user's session. The value is the
// same as in MinIO. The session ends earlier if the user is disabled.
const maxDirectorySessionDuration = 365 * 24 * time.Hour

// resolveDirectoryNames replaces the name of a directory user or group in an authorized change with
// the name of its record. It creates the record if the change grants something. It then authorizes
// the request again, because the ARN may have changed.
func (c *call) resolveDirectoryNames(op *operation) error {
	grants := strings.HasPrefix(c.action, "Attach") || strings.HasPrefix(c.action, "Put") || c.action == "CreateAccessKey"
	if !grants && !strings.HasPrefix(c.action, "Detach") {
		return nil
	}
	for _, k := range []access.Kind{access.User, access.Group} {
		param := kindTitle(k) + "Name"
		isTarget := strings.Contains(c.action, kindTitle(k)) || k == access.User && c.action == "CreateAccessKey"
		if isTarget && access.IsDirectoryName(c.param(param)) {
			e, err := c.s.cfg.Store.ResolveDirectoryEntity(c.ctx, c.account, k, c.param(param), grants)
			if err != nil {
				return err
			}
			c.form.Set(param, e.Name)
			return c.authorize(op)
		}
	}
	return nil
}
