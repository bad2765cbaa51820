package iam

import (
	"encoding/json"
	"strings"

	"holdfast/api/audited"
	"holdfast/identity/access"
	"holdfast/internal/kind"
)

// runMutation runs a mutating operation and records it in the audit log and the server log.
func (c *call) change(op *operation) error {
	if c.s.cfg.Audit.Refuses() {
		return fail(codeUnavailable, "Changes are rejected because the audit log cannot be written. Free disk space for it.")
	}
	e := audited.Of(c.ctx)
	e.Changes, e.Before = true, c.state()
	err := op.do(c)
	e.After = c.state()
	c.log(err)
	return err
}

// entitySnapshot returns the current state of the user, group, role or policy specified in the
// request, or nil if there is none.
func (c *call) state() json.RawMessage {
	if !c.s.cfg.Audit.On() {
		return nil
	}
	var what any
	var err error
	if arn := c.form.Get("PolicyArn"); arn != "" && !strings.HasPrefix(c.action, "Attach") && !strings.HasPrefix(c.action, "Detach") {
		what, err = c.s.cfg.Store.Policy(c.ctx, c.account, arn)
	} else {
		for _, k := range []access.Kind{access.User, access.Group, access.Role} {
			if name := c.form.Get(title(k) + "Name"); name != "" {
				what, err = c.s.cfg.Store.Get(c.ctx, c.account, k, name)
				break
			}
		}
	}
	if err != nil || what == nil {
		return nil
	}
	text, err := json.Marshal(what)
	if err != nil {
		return nil
	}
	return text
}

// auditedParams lists the request parameters that are included in audit entries. None of them is a
// secret.
var arguments = []string{
	"UserName", "NewUserName", "GroupName", "NewGroupName", "RoleName", "PolicyName", "PolicyArn", "AccessKeyId", "Status", "VersionId", "Path", "NewPath",
	"RoleArn", "RoleSessionName", "DurationSeconds", parameterProvider, "Url", "ClientID",
}

// parameterKey is the parameter that holds an access key ID. In a failed call, it may hold a secret
// key by mistake.
const parameterKey = "AccessKeyId"

// maxAuditParamLen is the length in bytes to which audited parameters are truncated, so that an
// oversized value cannot cause the entry to be dropped.
const maxArgument = 1024

// fillAuditEntry adds the operation, caller and parameters to the request's audit entry.
func (c *call) note(err error) {
	if !c.s.cfg.Audit.On() {
		return
	}
	e := audited.Of(c.ctx)
	e.RequestID = c.out.request
	if c.action != "" {
		e.API.Name = audited.CallName(c.service, c.action)
	}
	if c.key != "" {
		audited.SetCaller(e, c.key, c.who)
	} else {
		audited.SetClaim(e, c.r, c.s.cfg.Store.Lookup)
	}
	for _, name := range arguments {
		if v := c.form.Get(name); v != "" {
			if e.Request == nil {
				e.Request = map[string]string{}
			}
			e.Request[name] = kind.Clip(v, maxArgument)
		}
	}
	if given := c.form.Get(parameterKey); err != nil && given != "" {
		e.Request[parameterKey], _ = audited.KeyArgument(c.ctx, c.s.cfg.Store.Lookup, given, err)
	}
}

// recordBearer adds the issuer and subject of a verified identity provider token to the audit
// entry.
func (c *call) noteBearer(b *access.Bearer) {
	e, from := audited.Of(c.ctx), b.Lineage()
	e.Issuer, e.Subject = from.Issuer, from.Subject
}

// recordNewKey adds the ID of a newly created access key or session to the audit entry.
func (c *call) noteNewKey(accessKey string) { audited.Of(c.ctx).NewAccessKey = accessKey }
