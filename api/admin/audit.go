package admin

import (
	"context"
	"net/url"

	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
)

// Audit searches the audit logs of all nodes. It is implemented by *operations.Operator.
type Audit interface {
	Audit(ctx context.Context, f audit.Filter) (operations.AuditPage, error)
}

// createdKeyID returns the access key ID of a newly created key. It returns "" if err is not nil or
// no key was created.
func createdKeyID(key sigv4.Credentials, err error) string {
	if err != nil || key.SecretKey == "" {
		return ""
	}
	return key.AccessKey
}

func auditCalls(a Audit) map[string]call {
	return map[string]call{
		"GET audit": {params: []string{"bucket", "key", "whole", "user", "operation", "since", "until", "changes", "limit", "status", "request_id"}, handle: func(ctx context.Context, q url.Values) (any, error) {
			f := audit.Filter{Bucket: q.Get("bucket"), Key: q.Get("key"), User: q.Get("user"), Operation: q.Get("operation"), RequestID: q.Get("request_id")}
			var err error
			if text := q.Get("status"); text != "" {
				if f.Status, err = audit.ParseStatus(text); err != nil {
					return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: err.Error()}
				}
			}
			if f.Whole, err = boolParam(q, "whole"); err != nil {
				return nil, err
			}
			if f.Changes, err = boolParam(q, "changes"); err != nil {
				return nil, err
			}
			if q.Get("limit") != "" {
				n, err := nonNegativeParam(q, "limit")
				if err != nil {
					return nil, err
				}
				f.Limit = int(min(n, audit.MaxResults))
			}
			if err := parseTimeRange(q, &f.Since, &f.Until); err != nil {
				return nil, err
			}
			page, err := a.Audit(ctx, f)
			if err == nil && !callerFromContext(ctx).root {
				err = redactAuditLines(page.Lines)
			}
			return page, err
		}},
	}
}
