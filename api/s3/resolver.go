package s3

import (
	"cmp"
	"log/slog"
	"time"

	"holdfast/api/s3/authz"
	"holdfast/bucket/acl"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// authzRequest returns the input for an authorization decision about the call.
func (c *call) authzRequest() authz.Request {
	return authz.Request{
		Operation: c.route.op, Principal: c.principal,
		Bucket: c.bucket, Key: c.key, Version: c.query.get("versionId"),
		Header: c.r.Header, CopiesTags: c.copiesTags(),
		Object: &c.objectLookup, Source: &c.sourceLookup,
		Cache: c.conditions, Resolver: resolver{c},
	}
}

// authzBucket returns the access settings of b.
func (s *Server) authzBucket(b *object.BucketInfo) authz.Bucket {
	r := s.rulesFor(b)
	return authz.Bucket{
		Name: b.Name, Owner: b.Owner, Account: r.account, Policy: r.policy, BindsRoot: r.bindsRoot,
		ACL: r.acl, ACLsEnabled: r.aclsEnabled(), Block: r.block, Versioned: b.Versioning != metapb.Versioning_UNVERSIONED,
	}
}

// resolver implements authz.Resolver for a call. It holds a single pointer, so converting it to the
// interface does not allocate.
type resolver struct{ c *call }

func (r resolver) Bucket() (authz.Bucket, error) {
	b, err := r.c.bucketInfo()
	if err != nil {
		return authz.Bucket{}, err
	}
	return r.c.s.authzBucket(b), nil
}

// CopySource parses the source in the same way as the handler, so both refer to the same object.
func (r resolver) CopySource() (authz.CopySource, error) {
	src, err := parseCopySource(r.c.header(headerCopySource))
	if err != nil {
		return authz.CopySource{}, err
	}
	b, err := r.c.s.cfg.Engine.HeadBucket(r.c.ctx, src.Bucket)
	if err != nil {
		return authz.CopySource{}, err
	}
	return authz.CopySource{Bucket: r.c.s.authzBucket(&b), Key: src.Key, Version: src.VersionID}, nil
}

func (r resolver) Stat(bucket, key, version string) (object.Info, error) {
	return r.c.s.cfg.Engine.Stat(r.c.ctx, bucket, key, version)
}

func (r resolver) ObjectACL(bucketOwner string, info *object.Info) *acl.List {
	return r.c.objectACL(bucketOwner, info)
}

func (r resolver) ConditionKey(key string, input authz.ConditionInput) []string {
	return r.c.conditionKey(key, input)
}

func (r resolver) AccountID(canonical string) string { return r.c.s.accountID(canonical) }
func (r resolver) Time() time.Time                   { return r.c.requestTime() }
func (r resolver) ComparesContent() bool             { return r.c.comparesContent() }
func (r resolver) GrantsToOthers() bool              { return r.c.grantsToOthers() }

// objectACL returns the ACL of an object. If the ACL is corrupt, it returns nil, which grants
// nothing.
func (c *call) objectACL(bucketOwner string, info *object.Info) *acl.List {
	l, err := c.s.parseStoredACL(info.ACL, cmp.Or(info.Owner, bucketOwner))
	if err != nil {
		c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelError, "object ACL is corrupt and grants no access; set it again",
			slog.String("bucket", c.bucket), slog.String("error", err.Error()))
		return nil
	}
	return l
}

// statCopySource returns the cached metadata of the copy source, looking it up if necessary. It
// returns a zero Info if the source does not exist.
func (c *call) statCopySource() *object.Info {
	if src, err := parseCopySource(c.header(headerCopySource)); err == nil {
		c.sourceLookup.Load(resolver{c}, src.Bucket, src.Key, src.VersionID)
	}
	return &c.sourceLookup.Info
}
