package admin

import (
	"encoding/json"
	"maps"
	"net/url"
	"slices"
	"strings"

	"holdfast/api/permissions"
	"holdfast/identity/policy"
	"holdfast/internal/audit"
	"holdfast/internal/redact"
)

// redacted replaces text that only root may see. Administrators can read logs and the audit log.
const redacted = "REDACTED"

// loggableParams returns the query parameters without the X-Amz-* signature parameters, and without
// the values that may be secret.
func loggableParams(q url.Values) map[string]string {
	all := map[string]string{}
	for name, values := range q {
		if !strings.HasPrefix(name, "X-Amz-") {
			all[name] = values[0]
		}
	}
	redactParams(all)
	return all
}

// redactParams removes the credentials from addresses. It also removes the object key and the
// condition values of a simulation, because a bucket policy may use them as passwords.
func redactParams(params map[string]string) {
	for name, value := range params {
		switch {
		case name == "context":
			params[name] = redacted
		case name == "resource" && (!strings.HasPrefix(value, "arn:") || strings.HasPrefix(value, "arn:aws:s3:")):
			if bucket, key, _ := strings.Cut(strings.TrimPrefix(value, "s3://"), "/"); key != "" {
				params[name] = bucket + "/" + redacted
			}
		case strings.EqualFold(name, "url"):
			params[name] = redact.URL(value)
		}
	}
}

// redactAuditLines applies redactParams to audit entries, which releases up to 0.4.0 stored
// without redaction. Entries that need no change stay identical.
func redactAuditLines(lines []json.RawMessage) (err error) {
	for i, line := range lines {
		var e audit.Entry
		if json.Unmarshal(line, &e) != nil {
			continue
		}
		stored := maps.Clone(e.Request)
		if redactParams(e.Request); maps.Equal(stored, e.Request) {
			continue
		}
		if lines[i], err = json.Marshal(&e); err != nil {
			return err
		}
	}
	return nil
}

// redactBucketUsers hides the key patterns that appear only in the bucket policy, because a policy
// may use an unguessable prefix as a password.
func redactBucketUsers(users *permissions.BucketUsers) {
	hide := func(list []policy.Access) []policy.Access {
		for i := range list {
			if list[i].FromBucketPolicy {
				list[i].Keys = redacted
			}
		}
		return slices.Compact(list)
	}
	users.Everyone = hide(users.Everyone)
	for i := range users.Users {
		users.Users[i].Access = hide(users.Users[i].Access)
	}
}
