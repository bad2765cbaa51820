package importer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// userExportTTL is how long a source's user export is cached, because the source logs every export.
// A rejected policy is not re-evaluated against fresh data until the cache expires.
const peopleFor = 10 * time.Minute

// userExport is a cached, encrypted export of a source's users.
type people struct {
	key    *access.Importer
	sealed []byte
	read   time.Time
	last   bool // fetched for the final pass
}

// checkPrincipals rejects a bucket policy from a Holdfast source if it refers to a user or role
// whose name belongs to a different identity in this cluster. The policy is rewritten to use the
// local first account, so that identity would otherwise gain the permissions.
func (r *run) identify(ctx context.Context, bucket string, text []byte, last bool) error {
	c, err := r.from.cluster(ctx)
	if err != nil || c.first.ID == "" || r.i.cfg.Users == nil {
		return err
	}
	p, err := policy.Compile(text, policy.Rules{Kind: policy.Bucket, Bucket: bucket})
	if err != nil {
		return err
	}
	var named []policy.Named
	for _, who := range p.Principals() {
		if strings.Contains(who.Name, "/") { // a user, role or role session
			named = append(named, who)
		}
	}
	if len(named) == 0 {
		return nil
	}
	if r.people == nil || r.people.last != last || time.Since(r.people.read) > peopleFor {
		key, sealed, err := r.from.export(ctx)
		if err != nil {
			return fmt.Errorf("cannot verify that the policy's principals are the same in this cluster: %w", err)
		}
		r.people = &people{key, sealed, time.Now(), last}
	}
	strangers, err := r.i.cfg.Users.Strangers(ctx, r.people.key, r.people.sealed, named)
	if err == nil && len(strangers) > 0 {
		err = fmt.Errorf("%s is a different identity in this cluster and would gain these permissions: rename or delete one of the two and run \"holdfast admin import users\", or set your own policy after the switch", strings.Join(strangers, ", "))
	}
	return err
}
