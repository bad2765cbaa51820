package admin

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"holdfast/internal/kind"
	"holdfast/seal/kms"
)

// MasterKeys manages the keys of the built-in KMS. It is implemented by *kms.Builtin. Another node
// sees a change the next time it refreshes its keys (see kms.Config).
type MasterKeys interface {
	List(ctx context.Context) ([]kms.KeyInfo, error)
	Create(ctx context.Context, name string) error
	Rotate(ctx context.Context, name string) error
	Disable(ctx context.Context, name string) error
	Enable(ctx context.Context, name string) error
}

// MasterKey is the API representation of a master key.
type MasterKey struct {
	Name     string    `json:"name"`
	Enabled  bool      `json:"enabled"`
	Damaged  string    `json:"damaged,omitempty"` // reason why the key is unusable
	Created  time.Time `json:"created,omitzero"`
	Rotated  time.Time `json:"rotated,omitzero"` // creation time of the newest version
	Versions int       `json:"versions"`
}

func masterKeyCalls(keys MasterKeys) map[string]call {
	list := func(ctx context.Context) ([]MasterKey, error) {
		all, err := keys.List(ctx)
		out := make([]MasterKey, 0, len(all))
		for _, k := range all {
			out = append(out, MasterKey(k))
		}
		return out, err
	}
	do := func(f func(context.Context, string) error) call {
		return mutatingCall([]string{"name"}, func(ctx context.Context, q url.Values) (any, error) {
			if err := f(ctx, q.Get("name")); err != nil {
				return nil, err
			}
			all, err := list(ctx)
			for _, k := range all {
				if k.Name == q.Get("name") {
					return k, nil
				}
			}
			return MasterKey{Name: q.Get("name")}, err
		})
	}
	return map[string]call{
		"GET master-keys": {handle: func(ctx context.Context, _ url.Values) (any, error) {
			all, err := list(ctx)
			return map[string][]MasterKey{"master_keys": all}, err
		}},
		"POST master-keys/create":  do(keys.Create),
		"POST master-keys/rotate":  do(keys.Rotate),
		"POST master-keys/disable": do(keys.Disable),
		"POST master-keys/enable":  do(keys.Enable),
	}
}

// kmsErrorResponse maps a KMS error to an HTTP status, error code and message. ok is false if err
// is not a KMS error.
func kmsErrorResponse(err error) (status int, code, message string, ok bool) {
	switch code := kms.CodeOf(err); code {
	case "":
	case kms.NotFound:
		return http.StatusNotFound, string(code), err.Error(), true
	default:
		return http.StatusConflict, string(code), err.Error(), true
	}
	if kind.Is(err, kind.Conflict) {
		return http.StatusConflict, "AlreadyExists", err.Error(), true
	}
	return 0, "", "", false
}
