package admin

import (
	"context"
	"time"

	"holdfast/cluster/operations"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
)

// createdKeyID returns the access key ID of a newly created key. It returns "" if err is not nil or
// no key was created.
func createdKeyID(key sigv4.Credentials, err error) string {
	if err != nil || key.SecretKey == "" {
		return ""
	}
	return key.AccessKey
}

// TimeRange selects entries by time. A zero time means no limit.
type TimeRange struct {
	Since time.Time `query:"since,blank"`
	Until time.Time `query:"until,blank"`
}

// AuditSearch is the request of SearchAudit. See audit.Filter for the meaning of the fields.
type AuditSearch struct {
	Bucket    string `query:"bucket"`
	Key       string `query:"key"`
	Whole     bool   `query:"whole"`
	User      string `query:"user"`
	Operation string `query:"operation"`
	Changes   bool   `query:"changes"`
	Limit     int64  `query:"limit,blank"`
	Status    string `query:"status"`
	RequestID string `query:"request_id"`
	TimeRange
}

// SearchAudit returns the newest matching entries from the audit logs of all nodes.
var SearchAudit = declare("GET audit", policy.AdminSearchAudit, func(ctx context.Context, c *call, r AuditSearch) (operations.AuditPage, error) {
	f := audit.Filter{
		Bucket: r.Bucket, Key: r.Key, Whole: r.Whole, User: r.User, Operation: r.Operation, RequestID: r.RequestID,
		Since: r.Since, Until: r.Until, Changes: r.Changes, Limit: int(min(r.Limit, audit.MaxResults)),
	}
	var err error
	if r.Status != "" {
		if f.Status, err = audit.ParseStatus(r.Status); err != nil {
			return operations.AuditPage{}, invalid("%s", err)
		}
	}
	page, err := c.cfg.AuditLogs.Audit(ctx, f)
	if err == nil && !c.root {
		err = redactAuditLines(page.Lines)
	}
	return page, err
})
