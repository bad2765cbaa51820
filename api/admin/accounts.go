package admin

import (
	"context"
	"encoding/base64"
	"net/http"
	"net/url"
	"time"

	"holdfast/api/auditing"
	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
)

// Accounts manages accounts. It is implemented by *access.Store.
type Accounts interface {
	Accounts(ctx context.Context) ([]access.Account, error)
	FindAccount(ctx context.Context, name string) (access.Account, error)
	CreateAccount(ctx context.Context, a access.AccountSpec) (access.Account, sigv4.Credentials, error)
	UpdateAccount(ctx context.Context, name string, email *string, disabled *bool) error
	DeleteAccount(ctx context.Context, name string) error
	CreateKey(ctx context.Context, account, user string, spec *access.KeySpec, expires time.Time) (*access.Key, sigv4.Credentials, error)
	Export(ctx context.Context, recipientKey []byte) ([]byte, error)
	// PrincipalName returns the ARN of the user or role with the given unique ID, and whether it
	// exists.
	PrincipalName(ctx context.Context, id string) (string, bool, error)
}

// Exported is the response to accounts/export.
type Exported struct {
	Sealed []byte `json:"sealed"` // encrypted to the caller's public key
}

// Account is the API representation of an account.
type Account struct {
	ID        string    `json:"id"`           // twelve digits, as in ARNs
	Canonical string    `json:"canonical_id"` // 64 hex digits, as in ACLs
	Name      string    `json:"name"`
	Email     string    `json:"email,omitempty"`
	Created   time.Time `json:"created,omitzero"`
	Disabled  bool      `json:"disabled,omitempty"`
}

// NewAccount is an account together with a newly created root key. The secret key is returned only
// once.
type NewAccount struct {
	Account
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
}

func toAccount(a access.Account) Account {
	return Account{ID: a.ID, Canonical: a.Canonical, Name: a.Name, Email: a.Email, Created: a.Created, Disabled: a.Disabled}
}

// accountCalls returns the endpoints that manage accounts. The ownsBuckets callback reports whether
// the account with the given canonical ID owns any buckets.
func accountCalls(accounts Accounts, ownsBuckets func(ctx context.Context, account string) (bool, error)) map[string]call {
	return map[string]call{
		"GET accounts": {handle: func(ctx context.Context, _ url.Values) (any, error) {
			list, err := accounts.Accounts(ctx)
			out := make([]Account, 0, len(list))
			for _, a := range list {
				out = append(out, toAccount(a))
			}
			return map[string][]Account{"accounts": out}, err
		}},
		"POST accounts/create": withSecretResponse(mutatingCall([]string{"name", "email", "id"}, func(ctx context.Context, q url.Values) (any, error) {
			a, key, err := accounts.CreateAccount(ctx, access.AccountSpec{Name: q.Get("name"), Email: q.Get("email"), ID: q.Get("id")})
			auditing.EntryFromContext(ctx).NewAccessKey = createdKeyID(key, err)
			return NewAccount{toAccount(a), key.AccessKey, key.SecretKey}, err
		})),
		// The export contains all current secret keys, so that another cluster can import them.
		// This is the only endpoint that reveals existing secret keys. The other endpoints only let
		// the root user create new keys.
		"POST accounts/export": withSecretResponse(mutatingCall([]string{"to"}, func(ctx context.Context, q url.Values) (any, error) {
			to, err := base64.RawURLEncoding.DecodeString(q.Get("to"))
			if err != nil {
				return nil, &operations.RejectedError{Code: operations.CodeInvalid, Reason: "argument \"to\" must be a public key in unpadded base64url"}
			}
			sealed, err := accounts.Export(ctx, to)
			return Exported{sealed}, err
		})),
		// This endpoint creates an additional root key for an account that has lost its
		// credentials.
		"POST accounts/key": withSecretResponse(mutatingCall([]string{"name"}, func(ctx context.Context, q url.Values) (any, error) {
			a, err := accounts.FindAccount(ctx, q.Get("name"))
			if err != nil {
				return nil, err
			}
			_, key, err := accounts.CreateKey(ctx, a.ID, "", nil, time.Time{})
			auditing.EntryFromContext(ctx).NewAccessKey = createdKeyID(key, err)
			return NewAccount{toAccount(a), key.AccessKey, key.SecretKey}, err
		})),
		"POST accounts/set": mutatingCall([]string{"name", "email", "disabled"}, func(ctx context.Context, q url.Values) (any, error) {
			var email *string
			var disabled *bool
			if q.Has("email") {
				text := q.Get("email")
				email = &text
			}
			if q.Has("disabled") {
				off, err := boolParam(q, "disabled")
				if err != nil {
					return nil, err
				}
				disabled = &off
			}
			if err := accounts.UpdateAccount(ctx, q.Get("name"), email, disabled); err != nil {
				return nil, err
			}
			a, err := accounts.FindAccount(ctx, q.Get("name"))
			return toAccount(a), err
		}),
		"POST accounts/delete": mutatingCall([]string{"name"}, func(ctx context.Context, q url.Values) (any, error) {
			a, err := accounts.FindAccount(ctx, q.Get("name"))
			if err != nil {
				return nil, err
			}
			if has, err := ownsBuckets(ctx, a.Canonical); err != nil || has {
				if err == nil {
					err = &operations.RejectedError{Code: access.CodeDeleteConflict, Reason: "The account still owns buckets."}
				}
				return nil, err
			}
			return toAccount(a), accounts.DeleteAccount(ctx, a.ID)
		}),
	}
}

// accessErrorResponse maps an access.Error to an HTTP status, error code and message.
func accessErrorResponse(e *access.Error) (status int, code, message string) {
	switch e.Code {
	case access.CodeAccessDenied:
		status = http.StatusForbidden
	case access.CodeNoSuchEntity:
		status = http.StatusNotFound
	case access.CodeAlreadyExists, access.CodeDeleteConflict, access.CodeLimitExceeded, access.CodeConcurrent:
		status = http.StatusConflict
	default:
		status = http.StatusBadRequest
	}
	return status, e.Code, e.Message
}
