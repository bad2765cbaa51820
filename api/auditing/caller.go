package auditing

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
)

const (
	// lookupTimeout limits how long a failed request spends checking whether an access key exists.
	lookupTimeout = 200 * time.Millisecond
	// maxCallName is the longest call name that is logged, in bytes. Real names are shorter.
	maxCallName = 64
	// redacted replaces text that may be a secret key.
	redacted = "REDACTED"
)

// SetCaller records a caller whose signature was verified. It ignores anonymous callers.
func SetCaller(e *audit.Entry, accessKey string, caller *access.Identity) {
	if caller.Type == policy.Anonymous {
		return
	}
	e.AccessKey, e.User, e.Account = accessKey, caller.CallerARN(), caller.Account.ID
	e.ParentKeys, e.Issuer, e.Subject = caller.Lineage.Keys, caller.Lineage.Issuer, caller.Lineage.Subject
}

// SetClaimedKey records the access key specified in a request whose signature was not verified.
func SetClaimedKey(e *audit.Entry, r *http.Request, lookup sigv4.Lookup) {
	e.ClaimedAccessKey = redactKeyID(r.Context(), lookup, sigv4.ClaimedKey(r))
}

// SetAdminCall records the call name and the caller in the audit entry of an admin API request,
// even if the request will be rejected. id is the zero value if authentication failed.
func SetAdminCall(r *http.Request, name string, id sigv4.Identity, isOperator bool, lookup sigv4.Lookup) {
	e, on := r.Context().Value(contextKey{}).(*audit.Entry)
	if !on {
		return
	}
	e.API.Name = name
	switch {
	case isOperator:
		e.SetOperator(id.AccessKey)
	case id.AccessKey != "":
		SetCaller(e, id.AccessKey, access.From(id))
	default:
		SetClaimedKey(e, r, lookup)
	}
}

// redactKeyID returns text if it is empty or recognized as an access key ID, and "REDACTED"
// otherwise. This protects clients that send their secret key in place of the ID by mistake.
func redactKeyID(ctx context.Context, lookup sigv4.Lookup, text string) string {
	if text == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookupTimeout)
	defer cancel()
	if access.IsKeyID(ctx, lookup, text) {
		return text
	}
	return redacted
}

// RedactKeyArgument prepares the access key argument of a failed call for logging. It returns text
// and err unchanged if text is recognized as an access key ID. Otherwise text may be a secret key,
// and it is redacted in both results.
func RedactKeyArgument(ctx context.Context, lookup sigv4.Lookup, text string, err error) (string, error) {
	id := redactKeyID(ctx, lookup, text)
	if id != text {
		err = errors.New(strings.ReplaceAll(err.Error(), text, id))
	}
	return id, err
}

// CallName returns the name of a call for the audit log, in the form "api:call". Because the call
// argument comes from the client, an invalid value is replaced by "Unknown".
func CallName(api, call string) string {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/-_?"
	if call == "" || len(call) > maxCallName || strings.Trim(call, allowed) != "" {
		call = "Unknown"
	}
	return api + ":" + call
}

// SetError records the error code of a response in its audit entry. It does nothing unless w is the
// writer that Serve passed to the handler.
func SetError(w http.ResponseWriter, code string) {
	if out, ok := w.(*responseRecorder); ok {
		out.entry.Error = code
	}
}
