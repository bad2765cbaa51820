package importer

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// userExportTTL is how long the users exported from a source are cached. The source logs every
// export, so caching keeps its log small. The drawback is that a rejected policy is not rechecked
// against current users until the cache expires.
const userExportTTL = 10 * time.Minute

// userExport is a cached, encrypted export of a source's users.
type userExport struct {
	key       *access.Importer
	sealed    []byte
	fetched   time.Time
	finalPass bool // fetched for the final pass
}

// checkPrincipals checks the users and roles named in a bucket policy from a Holdfast source. It
// returns an error if one of the names belongs to an unrelated identity in this cluster. That
// identity would gain the policy's permissions, because the import rewrites the policy to refer to
// this cluster's first account.
func (r *jobRunner) checkPrincipals(ctx context.Context, bucket string, f *convertedSetting, finalPass bool) error {
	c, err := r.from.detectCluster(ctx)
	if err != nil || c.firstAccount.ID == "" || r.i.cfg.Users == nil {
		return err
	}
	p, err := policy.Compile(f.text, policy.Rules{Kind: policy.Bucket, Bucket: bucket, Dialect: f.dialect})
	if err != nil {
		return err
	}
	var named []policy.PrincipalRef
	for _, principal := range p.Principals() {
		if strings.Contains(principal.Name, "/") { // a user, role or role session
			named = append(named, principal)
		}
	}
	if len(named) == 0 {
		return nil
	}
	if r.userExport == nil || r.userExport.finalPass != finalPass || time.Since(r.userExport.fetched) > userExportTTL {
		key, sealed, err := r.from.s3.exportUsers(ctx)
		if err != nil {
			return fmt.Errorf("cannot verify the policy's principals: %w", err)
		}
		r.userExport = &userExport{key, sealed, time.Now(), finalPass}
	}
	conflicts, err := r.i.cfg.Users.ConflictingPrincipals(ctx, r.userExport.key, r.userExport.sealed, named)
	if err == nil && len(conflicts) > 0 {
		err = fmt.Errorf("principal names refer to different identities in the source and this cluster: %s; rename them in either cluster and run \"holdfast admin import users\"", strings.Join(conflicts, ", "))
	}
	return err
}
