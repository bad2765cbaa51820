package admin

import (
	"context"
	"time"

	"holdfast/identity/policy"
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

// MasterKeyList is the response of ListMasterKeys.
type MasterKeyList struct {
	MasterKeys []MasterKey `json:"master_keys"`
}

func masterKeyRoutes() []*route {
	return []*route{ListMasterKeys.route, CreateMasterKey.route, RotateMasterKey.route, DisableMasterKey.route, EnableMasterKey.route}
}

// ListMasterKeys returns all master keys.
var ListMasterKeys = declare("GET master-keys", policy.AdminKMSKeyStatus, listMasterKeys)

// CreateMasterKey creates a master key.
var CreateMasterKey = declare("POST master-keys/create", policy.AdminKMSCreateKey, changeMasterKey(MasterKeys.Create))

// RotateMasterKey creates a new version of a master key.
var RotateMasterKey = declare("POST master-keys/rotate", policy.AdminKMSRotateKey, changeMasterKey(MasterKeys.Rotate))

// DisableMasterKey disables a master key.
var DisableMasterKey = declare("POST master-keys/disable", policy.AdminKMSSetKeyStatus, changeMasterKey(MasterKeys.Disable))

// EnableMasterKey enables a master key.
var EnableMasterKey = declare("POST master-keys/enable", policy.AdminKMSSetKeyStatus, changeMasterKey(MasterKeys.Enable))

func listMasterKeys(ctx context.Context, c *call, _ None) (MasterKeyList, error) {
	all, err := c.cfg.MasterKeys.List(ctx)
	out := make([]MasterKey, 0, len(all))
	for _, k := range all {
		out = append(out, MasterKey(k))
	}
	return MasterKeyList{out}, err
}

// changeMasterKey returns a handler that applies change to a key and responds with the key's new state.
func changeMasterKey(change func(MasterKeys, context.Context, string) error) func(context.Context, *call, NameRef) (MasterKey, error) {
	return func(ctx context.Context, c *call, r NameRef) (MasterKey, error) {
		if err := change(c.cfg.MasterKeys, ctx, r.Name); err != nil {
			return MasterKey{}, err
		}
		all, err := listMasterKeys(ctx, c, None{})
		for _, k := range all.MasterKeys {
			if k.Name == r.Name {
				return k, nil
			}
		}
		return MasterKey{Name: r.Name}, err
	}
}
