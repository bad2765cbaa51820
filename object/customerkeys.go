package object

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"holdfast/bucket/customerkey"
	"holdfast/internal/release"
	"holdfast/seal"
)

// DocumentCustomerKeys is the name of the bucket setting that holds the registered SSE-C keys.
const DocumentCustomerKeys = "customer-keys"

// CustomerKeyChange describes a change to the registered keys of a bucket. Set exactly one of
// Register, Retire, Reactivate, Remove and Enforce.
type CustomerKeyChange struct {
	Name                       string // not used with Enforce
	Register                   *seal.CustomerKey
	Retire, Reactivate, Remove bool
	Force                      bool // see customerkey.Registry.Remove
	Enforce                    *bool
}

// ChangeCustomerKeys changes the registered keys of a bucket and returns the result. When it
// returns, the change is in effect on all nodes.
func (e *Engine) ChangeCustomerKeys(ctx context.Context, bucket string, change CustomerKeyChange) (customerkey.List, error) {
	if err := e.catalog.requireLevelForKeys(ctx, release.RegisteredKeys); err != nil {
		return customerkey.List{}, err
	}
	return retryConflicts(func() (customerkey.List, error) { return e.tryChangeCustomerKeys(ctx, bucket, change) })
}

func (e *Engine) tryChangeCustomerKeys(ctx context.Context, bucket string, change CustomerKeyChange) (customerkey.List, error) {
	e.catalog.invalidate(bucket)
	b, err := e.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return customerkey.List{}, err
	}
	r, err := customerkey.Decode(b.Documents[DocumentCustomerKeys])
	if err != nil {
		return customerkey.List{}, err
	}
	switch {
	case change.Enforce != nil:
		err = r.SetEnforced(*change.Enforce)
	case change.Retire:
		err = r.Retire(change.Name, e.cfg.Now())
	case change.Reactivate:
		err = r.Reactivate(change.Name)
	case change.Remove:
		if err = r.Remove(change.Name, change.Force); err == nil {
			// The update below fails if the key is reactivated in the meantime.
			err = e.checkKeyNameUnused(ctx, b, change.Name)
		}
	default:
		err = e.registerKey(r, change.Name, change.Register)
	}
	if err != nil || r.Salt == nil { // without a salt, the bucket has never had a registry
		return r.List, err
	}
	doc, err := r.Encode()
	if err == nil {
		_, err = e.catalog.updateBucket(ctx, bucket, BucketChange{Documents: map[string][]byte{DocumentCustomerKeys: doc}, IfRevision: b.Revision})
	}
	return r.List, err
}

func (e *Engine) registerKey(r *customerkey.Registry, name string, key *seal.CustomerKey) error {
	if r.Salt == nil {
		r.Salt = make([]byte, seal.FingerprintSize)
		if _, err := io.ReadFull(e.cfg.Rand, r.Salt); err != nil {
			return fmt.Errorf("object: generate salt: %w", err)
		}
	}
	fingerprint, err := key.Fingerprint(r.Salt)
	if err != nil {
		return err
	}
	if r.Find(name) == nil { // release 0.4.0 accepted any name
		if err := checkNameIsNoKey(r, name, key); err != nil {
			return err
		}
	}
	return r.Register(name, fingerprint, e.cfg.Now())
}

// checkNameIsNoKey returns an error if name reveals key, or contains another key of r.
func checkNameIsNoKey(r *customerkey.Registry, name string, key *seal.CustomerKey) error {
	if err := customerkey.CheckNameHidesKey(name, key.ExportHeaders); err != nil {
		return err
	}
	for encoded, digest := range customerkey.KeysInName(name) {
		other, err := seal.ParseCustomerKey(seal.Algorithm, encoded, digest)
		if err != nil {
			return err
		}
		known, err := registeredName(r, other)
		other.Zero()
		if err != nil || known != "" {
			return cmp.Or(err, customerkey.ErrNameRevealsKey())
		}
	}
	return nil
}

// registeredName returns the name of key in r, or "" if key is nil or not registered.
func registeredName(r *customerkey.Registry, key *seal.CustomerKey) (string, error) {
	if key == nil || len(r.Keys) == 0 {
		return "", nil
	}
	fingerprint, err := key.Fingerprint(r.Salt)
	return r.NameOf(fingerprint), err
}

// lookupKeyName returns the name under which the bucket of t has registered key, or "".
func (bc *bucketCatalog) lookupKeyName(ctx context.Context, t target, key *seal.CustomerKey) (string, error) {
	b, err := bc.lookupBucket(ctx, t.bucketName)
	if err != nil {
		return "", err
	}
	r, err := customerkey.Decode(b.Documents[DocumentCustomerKeys])
	if err != nil {
		return "", err
	}
	return registeredName(r, key)
}
