package bucketconfig

import (
	"context"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/acl"
	"holdfast/bucket/logging"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// onPutLogging checks the target bucket of a new logging configuration. As on AWS, the permission
// to write to that bucket is checked only at delivery, so it can be granted later.
func (s *Service) onPutLogging(ctx context.Context, r *Request, value xmlio.Writable, change *object.BucketChange) error {
	config := value.(*logging.Config)
	if config.Bucket == "" {
		change.Documents[settingLogging] = nil
		return nil
	}
	target, err := s.LogTarget(ctx, config, r.Bucket.Owner)
	if err != nil || len(config.Grants) == 0 {
		return err
	}
	for i := range config.Grants {
		if u := &config.Grants[i].User; u.ID != "" {
			known, ok := grantees{s}.ByID(u.ID)
			if !ok {
				return kind.WithDetails(s3err.BadArgument("Invalid id"), "ArgumentName", "CanonicalUser/ID", "ArgumentValue", u.ID)
			}
			*u = known
		}
	}
	change.Documents[settingLogging] = marshal(config)
	rules, targetAccess, now := s.Rules(target), s.AuthzBucket(target), s.cfg.Now()
	key := config.Key(s.LogSource(r.Bucket.Name, r.Bucket.Owner), now, now, r.Source.RequestId)
	sample := policy.Resource{Bucket: config.Bucket, Key: key, BucketOwner: rules.Account}
	// Any upload that sets ACL grants requires s3:PutObjectAcl.
	if err := s.cfg.Authorizer.AuthorizeResource(ctx, r.Access, policy.PutObjectAcl, sample, &targetAccess, false).Err; err != nil {
		return err
	}
	if err := rules.Ownership.CheckACLsEnabled(); err != nil {
		return err
	}
	return rules.Block.CheckACL(&acl.List{Grants: config.Grants})
}

// LogSource returns the description of a bucket that the keys of its log objects contain.
func (s *Service) LogSource(bucket, owner string) logging.Source {
	return logging.Source{Account: s.AccountID(owner), Region: s.cfg.Region, Bucket: bucket}
}

// LogTarget returns the bucket that receives the logs. It returns an error if that bucket does not
// exist or does not belong to owner.
func (s *Service) LogTarget(ctx context.Context, config *logging.Config, owner string) (_ *object.BucketInfo, err error) {
	var b object.BucketInfo
	valid := params.ValidBucketName(config.Bucket)
	if valid {
		b, err = s.cfg.Store.HeadBucket(ctx, config.Bucket)
	}
	switch {
	case !valid || kind.Is(err, kind.NoSuchBucket) || kind.Is(err, kind.InvalidBucketName):
		return nil, kind.New(kind.InvalidLogTarget, "The target bucket for logging does not exist")
	case err != nil:
		return nil, err
	case b.Owner != owner:
		return nil, kind.New(kind.InvalidLogTarget, "The owner for the bucket to be logged and the target bucket must be the same.")
	}
	return &b, nil
}

// LogObjectACL returns the ACL for a log object, or nil if the object is private to the bucket
// owner. If the bucket no longer allows the grants, they are dropped so that the log can still be
// delivered.
func (s *Service) LogObjectACL(b *object.BucketInfo, grants []acl.Grant) ([]byte, error) {
	r := s.Rules(b)
	if len(grants) == 0 || !r.ACLsEnabled() {
		return nil, nil
	}
	l, err := s.parseStoredACL(nil, b.Owner)
	if err != nil {
		return nil, err
	}
	if l.Add(grants...); r.Block.CheckACL(l) != nil {
		return nil, nil
	}
	return marshal(l), nil
}
