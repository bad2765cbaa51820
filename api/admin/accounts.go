package admin

import (
	"context"
	"encoding/base64"
	"net/http"
	"time"

	"holdfast/api/auditing"
	"holdfast/cluster/operations"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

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

// AccountList is the response of ListAccounts.
type AccountList struct {
	Accounts []Account `json:"accounts"`
}

// NameRef identifies an account, a bucket or a master key.
type NameRef struct {
	Name string `query:"name"`
}

// AccountSpec is the request of CreateAccount.
type AccountSpec struct {
	Name  string `query:"name"`
	Email string `query:"email"`
	ID    string `query:"id"`
}

// AccountUpdate is the request of UpdateAccount. Nil fields are not changed.
type AccountUpdate struct {
	Name     string  `query:"name"`
	Email    *string `query:"email"`
	Disabled *bool   `query:"disabled"`
}

// ExportRecipient is the request of ExportAccounts.
type ExportRecipient struct {
	PublicKey string `query:"to"` // unpadded base64url
}

func accountRoutes() []*route {
	return []*route{ListAccounts.route, CreateAccount.route, ExportAccounts.route, CreateRootKey.route, UpdateAccount.route, DeleteAccount.route}
}

// ListAccounts returns all accounts.
var ListAccounts = declare("GET accounts", policy.AdminListAccounts, func(ctx context.Context, c *call, _ None) (AccountList, error) {
	list, err := c.cfg.Accounts.Accounts(ctx)
	out := make([]Account, 0, len(list))
	for _, a := range list {
		out = append(out, toAccount(a))
	}
	return AccountList{out}, err
})

// CreateAccount creates an account and a key for its root user.
var CreateAccount = declare("POST accounts/create", policy.AdminManageAccounts, func(ctx context.Context, c *call, r AccountSpec) (NewAccount, error) {
	a, key, err := c.cfg.Accounts.CreateAccount(ctx, access.AccountSpec{Name: r.Name, Email: r.Email, ID: r.ID})
	auditing.EntryFromContext(ctx).NewAccessKey = createdKeyID(key, err)
	return NewAccount{toAccount(a), key.AccessKey, key.SecretKey}, err
}, returnsSecret)

// ExportAccounts returns the accounts, users and keys, sealed to another cluster's public key. It
// is the only endpoint that reveals existing secret keys.
var ExportAccounts = declare("POST accounts/export", policy.AdminExportIAM, func(ctx context.Context, c *call, r ExportRecipient) (Exported, error) {
	to, err := base64.RawURLEncoding.DecodeString(r.PublicKey)
	if err != nil {
		return Exported{}, invalid(`argument "to" must be a public key in unpadded base64url`)
	}
	sealed, err := c.cfg.Accounts.Export(ctx, to)
	return Exported{sealed}, err
}, returnsSecret)

// CreateRootKey creates another root key, for an account that has lost its credentials.
var CreateRootKey = declare("POST accounts/key", policy.AdminManageAccounts, func(ctx context.Context, c *call, r NameRef) (NewAccount, error) {
	a, err := c.cfg.Accounts.FindAccount(ctx, r.Name)
	if err != nil {
		return NewAccount{}, err
	}
	_, key, err := c.cfg.Accounts.CreateKey(ctx, a.ID, "", nil, time.Time{})
	auditing.EntryFromContext(ctx).NewAccessKey = createdKeyID(key, err)
	return NewAccount{toAccount(a), key.AccessKey, key.SecretKey}, err
}, returnsSecret)

// UpdateAccount sets an account's e-mail address, or disables or enables the account.
var UpdateAccount = declare("POST accounts/set", policy.AdminManageAccounts, func(ctx context.Context, c *call, r AccountUpdate) (Account, error) {
	if err := c.cfg.Accounts.UpdateAccount(ctx, r.Name, r.Email, r.Disabled); err != nil {
		return Account{}, err
	}
	a, err := c.cfg.Accounts.FindAccount(ctx, r.Name)
	return toAccount(a), err
})

// DeleteAccount deletes an empty account.
var DeleteAccount = declare("POST accounts/delete", policy.AdminManageAccounts, func(ctx context.Context, c *call, r NameRef) (Account, error) {
	a, err := c.cfg.Accounts.FindAccount(ctx, r.Name)
	if err != nil {
		return Account{}, err
	}
	if has, err := c.cfg.Buckets.OwnsBuckets(ctx, a.Canonical); err != nil {
		return Account{}, err
	} else if has {
		return Account{}, &operations.RejectedError{Code: access.CodeDeleteConflict, Reason: "The account still owns buckets."}
	}
	return toAccount(a), c.cfg.Accounts.DeleteAccount(ctx, a.ID)
})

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
