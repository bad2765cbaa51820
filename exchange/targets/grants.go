package targets

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/cluster/outbox"
	"holdfast/identity/access"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// maxGrants is the maximum number of accounts that can be granted access to one target. It is also
// the maximum number of buckets per grant.
const maxGrants = 1000

// Accounts looks up accounts. It is implemented by *access.Store.
type Accounts interface {
	// Account returns the account with the given ID or canonical ID.
	Account(id string) (access.Account, bool)
	FindAccount(ctx context.Context, name string) (access.Account, error)
}

// Grant allows an account to use a target in the rules of its buckets.
type Grant struct {
	Account string `json:"account"` // 12-digit account ID
	// Buckets lists the allowed destination buckets. An empty list allows all buckets. The field is
	// ignored for event targets.
	Buckets []string `json:"buckets,omitempty"`
}

func (g *Grant) allows(account, bucket string) bool {
	return g.Account == account && (len(g.Buckets) == 0 || bucket == "" || slices.Contains(g.Buckets, bucket))
}

func isGranted(grants []Grant, account, bucket string) bool {
	return slices.ContainsFunc(grants, func(g Grant) bool { return g.allows(account, bucket) })
}

// Permit returns an error unless the account may use the target and the destination bucket. This
// check is needed because deliveries use the target's credentials instead of the account's. For
// event targets, bucket is empty.
func (t *Targets) Permit(ctx context.Context, name, account, bucket string) error {
	if err := t.refresh(ctx, refreshInterval); err != nil {
		return err
	}
	t.mu.Lock()
	e := t.entries[name]
	t.mu.Unlock()
	if e == nil {
		return notFound(name)
	}
	if len(e.Allow) == 0 && account == t.firstAccountID {
		return nil
	}
	all, err := t.effectiveGrants(ctx, &e.Target)
	if err == nil && !isGranted(all, account, bucket) {
		err = kind.New(kind.AccessDenied, "%s", denialMessage(name, account, bucket))
	}
	return err
}

func denialMessage(target, account, bucket string) string {
	command := "holdfast admin target allow " + plaintext.ShellWord(target, "TARGET") + " " + plaintext.ShellWord(account, "ACCOUNT")
	if bucket != "" {
		command += " " + plaintext.ShellWord(bucket, "BUCKET")
	}
	return "Account " + account + " is not allowed to use the target " + target + " for this purpose. An operator can allow it with: " + command
}

// checkOwnerAccess is like Permit, but runs at delivery time and takes the bucket owner's canonical
// ID. If it denies access, the events stay queued. It does not check targets stored by release
// 0.2.0, because their grants are inferred from existing rules.
func (t *Targets) checkOwnerAccess(target *Target, owner, bucket string) error {
	if len(target.Allow) == 0 {
		return nil
	}
	a, _ := t.cfg.Accounts.Account(owner)
	if !isGranted(target.Allow, a.ID, bucket) {
		return fmt.Errorf("%w: %s", outbox.ErrBucketRejected, denialMessage(target.Name, a.ID, bucket))
	}
	return nil
}

// effectiveGrants returns the grants of a target. Release 0.2.0 stored targets without grants. For
// such a target, effectiveGrants grants access to the first account and to every account whose
// buckets already use the target.
func (t *Targets) effectiveGrants(ctx context.Context, target *Target) ([]Grant, error) {
	if len(target.Allow) > 0 {
		return target.Allow, nil
	}
	all := []Grant{{Account: t.firstAccountID}}
	err := t.forEachBucket(ctx, func(b *object.BucketInfo) {
		a, known := t.cfg.Accounts.Account(b.Owner)
		if !known || a.ID == t.firstAccountID {
			return
		}
		to, used := targetUsage(b, target)
		at := slices.IndexFunc(all, func(g Grant) bool { return g.Account == a.ID })
		switch {
		case !used:
		case at < 0:
			all = append(all, Grant{Account: a.ID, Buckets: to})
		default:
			all[at].Buckets = append(all[at].Buckets, to...)
		}
	})
	for i := range all {
		slices.Sort(all[i].Buckets)
		all[i].Buckets = slices.Compact(all[i].Buckets)
	}
	return all, err
}

// targetUsage returns the destination buckets that a bucket's rules specify for a target, and
// reports whether the rules use the target at all.
func targetUsage(b *object.BucketInfo, target *Target) (destBuckets []string, used bool) {
	if target.Kind != S3 {
		config, err := notification.Parse(string(b.Documents[object.DocumentEvents]))
		return nil, len(b.Documents[object.DocumentEvents]) > 0 && err == nil &&
			slices.ContainsFunc(config.Rules, func(r notification.Rule) bool { return r.Target == target.Name })
	}
	doc := b.Documents[object.DocumentReplication]
	if len(doc) == 0 {
		return nil, false
	}
	config, err := replication.Parse(string(doc))
	if err != nil {
		return nil, false
	}
	for i := range config.Rules {
		d := &config.Rules[i].Destination
		if !config.Rules[i].Enabled { // storing a disabled rule requires no grant
			continue
		}
		if cmp.Or(d.TargetName(), string(b.Documents[object.DocumentReplicaStore])) == target.Name {
			destBuckets = append(destBuckets, d.BucketName())
		}
	}
	return destBuckets, len(destBuckets) > 0
}

// Allow grants an account access to a target and adds the given destination buckets to the grant.
// If buckets is empty, all destination buckets are allowed.
func (t *Targets) Allow(ctx context.Context, name, account string, buckets []string) (*Status, error) {
	return t.updateGrant(ctx, name, account, func(old []string) *Grant {
		if len(buckets) > 0 {
			buckets = slices.Concat(old, buckets)
			slices.Sort(buckets)
		}
		return &Grant{Buckets: slices.Compact(buckets)}
	})
}

// Deny revokes an account's access to a target. The account's rules are kept, and their events stay
// queued.
func (t *Targets) Deny(ctx context.Context, name, account string) (*Status, error) {
	return t.updateGrant(ctx, name, account, func([]string) *Grant { return nil })
}

// updateGrant replaces an account's grant for a target. It calls update with the currently granted
// buckets. The update function returns the new grant, or nil to revoke access.
func (t *Targets) updateGrant(ctx context.Context, name, account string, update func(old []string) *Grant) (*Status, error) {
	if err := t.refresh(ctx, 0); err != nil {
		return nil, err
	}
	a, err := t.cfg.Accounts.FindAccount(ctx, account)
	if err != nil {
		return nil, err
	}
	t.mu.Lock()
	e := t.entries[name]
	t.mu.Unlock()
	if e == nil {
		return nil, notFound(name)
	}
	target := e.Target
	all, err := t.effectiveGrants(ctx, &target)
	if err != nil {
		return nil, err
	}
	var old []string
	target.Allow = nil
	for _, g := range all {
		if g.Account == a.ID {
			old = g.Buckets
			continue
		}
		target.Allow = append(target.Allow, g)
	}
	if g := update(old); g != nil {
		g.Account = a.ID
		target.Allow = append(target.Allow, *g)
	}
	if err := target.validateGrants(); err != nil {
		return nil, err
	}
	value, err := json.Marshal(target)
	if err == nil {
		err = t.changeDocument(ctx, &metapb.DocumentChange{Name: name, Value: value, IfRevision: e.revision})
	}
	if kind.Is(err, kind.Conflict) {
		return nil, invalidArgument("The target %q was modified concurrently. Run the command again.", name)
	}
	if err != nil {
		return nil, err
	}
	return t.newStatus(target), nil
}

func (t *Target) validateGrants() error {
	if len(t.Allow) == 0 {
		return invalidArgument("No account would be left with access to the target %q. Allow another account first, or remove the target.", t.Name)
	}
	if len(t.Allow) > maxGrants {
		return invalidArgument("A target can be granted to at most %d accounts.", maxGrants)
	}
	for _, g := range t.Allow {
		if len(g.Buckets) > maxGrants {
			return invalidArgument("A grant can list at most %d buckets. Specify no buckets to allow all of them.", maxGrants)
		}
		if len(g.Buckets) > 0 && t.Kind != S3 {
			return invalidArgument("The target %q receives events and has no buckets. Specify only the account.", t.Name)
		}
	}
	return nil
}
