package iam

import (
	"encoding/json"
	"strings"

	"holdfast/api/auditing"
	"holdfast/identity/access"
	"holdfast/internal/kind"
	"holdfast/internal/redact"
)

// runMutation runs a mutating operation and records it in the audit log and the server log.
func (c *call) runMutation(op *operation) error {
	if c.s.cfg.Audit.RejectsChanges() {
		return newAPIError(codeUnavailable, "Changes are rejected because the audit log cannot be written. Free disk space for the audit log.")
	}
	e := auditing.EntryFromContext(c.ctx)
	e.Changes = true
	err := c.resolveDirectoryNames(op)
	if err == nil {
		e.Before = c.entitySnapshot()
		err = op.handle(c)
		e.After = c.entitySnapshot()
	}
	c.logChange(err)
	return err
}

// entitySnapshot returns the current state of the user, group, role or policy specified in the
// request, or nil if there is none.
func (c *call) entitySnapshot() json.RawMessage {
	if !c.s.cfg.Audit.Enabled() {
		return nil
	}
	var entity any
	var err error
	if arn := c.form.Get("PolicyArn"); arn != "" && !strings.HasPrefix(c.action, "Attach") && !strings.HasPrefix(c.action, "Detach") {
		entity, err = c.s.cfg.Store.Policy(c.ctx, c.account, arn)
	} else {
		for _, k := range []access.Kind{access.User, access.Group, access.Role} {
			if name := c.form.Get(kindTitle(k) + "Name"); name != "" {
				entity, err = c.s.cfg.Store.Get(c.ctx, c.account, k, name)
				break
			}
		}
	}
	if err != nil || entity == nil {
		return nil
	}
	text, err := json.Marshal(entity)
	if err != nil {
		return nil
	}
	return text
}

// auditedParams lists the request parameters that are included in audit entries. None of them is a
// secret.
var auditedParams = []string{
	"UserName", "NewUserName", "GroupName", "NewGroupName", "RoleName", "PolicyName", "PolicyArn", "AccessKeyId", "Status", "VersionId", "Path", "NewPath",
	"RoleArn", "RoleSessionName", parameterPolicySource, "DurationSeconds", parameterProvider, "Url", "ClientID",
}

// parameterAccessKeyID is the name of the parameter that holds an access key ID. In a failed
// request, the parameter may hold a secret key that the client sent by mistake.
const parameterAccessKeyID = "AccessKeyId"

// maxAuditParamLen is the maximum length in bytes of a parameter in an audit entry. Longer values
// are truncated, so that they cannot cause the entry to be dropped.
const maxAuditParamLen = 1024

// fillAuditEntry adds the operation, caller and parameters to the request's audit entry.
func (c *call) fillAuditEntry(err error) {
	if !auditing.HasEntry(c.ctx) {
		return
	}
	e := auditing.EntryFromContext(c.ctx)
	e.RequestID = c.out.requestID
	if c.action != "" {
		e.API.Name = auditing.CallName(c.service, c.action)
	}
	if c.accessKey != "" {
		auditing.SetCaller(e, c.accessKey, c.caller)
	} else {
		auditing.SetClaimedKey(e, c.r, c.s.cfg.Store.Lookup)
	}
	for _, name := range auditedParams {
		if v := c.form.Get(name); v != "" {
			if name == "Url" {
				v = redact.URL(v)
			}
			if e.Request == nil {
				e.Request = map[string]string{}
			}
			e.Request[name] = kind.TruncateMessage(v, maxAuditParamLen)
		}
	}
	if given := c.form.Get(parameterAccessKeyID); err != nil && given != "" {
		e.Request[parameterAccessKeyID], _ = auditing.RedactKeyArgument(c.ctx, c.s.cfg.Store.Lookup, given, err)
	}
}

// recordBearer records in the audit entry the issuer and subject of a verified token from an
// identity provider.
func (c *call) recordBearer(b *access.Bearer) {
	e, from := auditing.EntryFromContext(c.ctx), b.Lineage()
	e.Issuer, e.Subject = from.Issuer, from.Subject
}

// recordNewKey adds the ID of a newly created access key or session to the audit entry.
func (c *call) recordNewKey(accessKey string) {
	auditing.EntryFromContext(c.ctx).NewAccessKey = accessKey
}
