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
	// lookupTimeout limits the time spent checking whether the access key in a failed request
	// exists.
	lookupTimeout = 200 * time.Millisecond
	// maxCallName is the maximum length in bytes of an operation name in the audit log. All valid
	// names are shorter.
	maxCallName = 64
	// redacted is logged in place of text that may be a secret key.
	redacted = "REDACTED"
)

// SetCaller records in e the identity of a caller whose signature has been verified. It does
// nothing if the caller is anonymous.
func SetCaller(e *audit.Entry, accessKey string, caller *access.Identity) {
	if caller.Type == policy.Anonymous {
		return
	}
	e.AccessKey, e.User, e.Account = accessKey, caller.CallerARN(), caller.Account.ID
	e.ParentKeys, e.Issuer, e.Subject = caller.Lineage.Keys, caller.Lineage.Issuer, caller.Lineage.Subject
}

// SetClaimedKey records in e the access key that r claims to be signed with. It is used for
// requests whose signature has not been verified.
func SetClaimedKey(e *audit.Entry, r *http.Request, lookup sigv4.Lookup) {
	e.ClaimedAccessKey = redactKeyID(r.Context(), lookup, sigv4.ClaimedKey(r))
}

// SetCachedClaimedKey is like SetClaimedKey, but does not block. If the key is not in the cache
// used by lookup, it is redacted.
func SetCachedClaimedKey(e *audit.Entry, r *http.Request, lookup sigv4.Lookup) {
	SetClaimedKey(e, r, func(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		cancel()
		return lookup(ctx, accessKey)
	})
}

// SetAdminCall records the operation name and the caller in the audit entry of an admin API
// request. It does so even if the request will be rejected. If authentication failed, id is the
// zero value.
func SetAdminCall(r *http.Request, name string, id sigv4.Identity, isRoot bool, lookup sigv4.Lookup) {
	e, on := r.Context().Value(contextKey{}).(*audit.Entry)
	if !on {
		return
	}
	e.API.Name = name
	switch {
	case isRoot:
		e.SetRootCaller(id.AccessKey)
	case id.AccessKey != "":
		SetCaller(e, id.AccessKey, access.From(id))
	default:
		SetClaimedKey(e, r, lookup)
	}
}

// redactKeyID returns text if it is empty or is recognized as an access key ID. Otherwise it
// returns "REDACTED", because a client may have sent its secret key in place of the ID by mistake.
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

// RedactKeyArgument makes the access key argument of a failed request safe to log. If text is
// recognized as an access key ID, it returns text and err unchanged. Otherwise text may be a secret
// key, so it is redacted from both the returned string and the returned error.
func RedactKeyArgument(ctx context.Context, lookup sigv4.Lookup, text string, err error) (string, error) {
	id := redactKeyID(ctx, lookup, text)
	if id != text {
		err = errors.New(strings.ReplaceAll(err.Error(), text, id))
	}
	return id, err
}

// CallName returns the name of an operation for the audit log, in the form "api:call". The value of
// call comes from the client, so it is replaced with "Unknown" if it is invalid.
func CallName(api, call string) string {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/-_?"
	if call == "" || len(call) > maxCallName || strings.Trim(call, allowed) != "" {
		call = "Unknown"
	}
	return api + ":" + call
}

// SetError records a response's error code in the request's audit entry. It does nothing unless w
// is the writer that Serve passed to the handler.
func SetError(w http.ResponseWriter, code string) {
	if out, ok := w.(*responseRecorder); ok {
		out.entry.Error = code
	}
}
