package s3

import (
	"context"

	"holdfast/api/permissions"
	"holdfast/api/s3/bucketconfig"
	"holdfast/identity/access"
	"holdfast/identity/policy"
)

// PrincipalLister lists the users and roles of an account. *access.Store implements it.
type PrincipalLister interface {
	UsersAndRoles(ctx context.Context, account string) ([]access.NamedIdentity, error)
}

// ListBucketUsers returns the users and roles in the owner's account that can read or write objects
// in a bucket. The root user always has access.
func (s *Server) ListBucketUsers(ctx context.Context, lister PrincipalLister, bucket string) (permissions.BucketUsers, error) {
	found := permissions.BucketUsers{Users: []permissions.BucketUser{}}
	b, err := s.cfg.Engine.HeadBucket(ctx, bucket)
	if err != nil {
		return found, err
	}
	r := s.buckets.Rules(&b)
	people, err := lister.UsersAndRoles(ctx, r.Account)
	if err != nil {
		return found, err
	}
	accessFor := func(who *access.Identity) []policy.Access {
		p := policy.Policies{Identity: who.Policies, Bucket: r.Policy, RestrictPublicBuckets: r.Block.RestrictPublicBuckets, RootAccessRemoved: r.BindsRoot}
		return policy.ListAccess(&policy.Request{Principal: who.Principal, Keys: who.Tags, Time: s.cfg.Now(), Resource: policy.Resource{BucketOwner: r.Account}}, &p, bucket)
	}
	found.Everyone = accessFor(access.Anonymous())
	found.Others = len(b.Documents[bucketconfig.SettingPolicy]) > 0 || r.ACLsEnabled() && len(b.Documents[bucketconfig.SettingACL]) > 0
	for i := range people {
		if ctx.Err() != nil {
			return found, ctx.Err()
		}
		if list := accessFor(people[i].Identity); len(list) > 0 {
			found.Users = append(found.Users, permissions.BucketUser{Kind: people[i].Kind, Name: people[i].Name, Access: list})
		}
	}
	return found, nil
}
