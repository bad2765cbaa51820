package bucketconfig

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/acl"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// isReservedBucketName reports whether name has a prefix or suffix that AWS reserves. Such names
// are rejected for new buckets, so that a bucket can later move to AWS under the same name.
func isReservedBucketName(name string) bool {
	prefixes := []string{"xn--", "sthree-", "amzn-s3-demo-"}
	suffixes := []string{"-s3alias", "--ol-s3", ".mrap", "--x-s3", "--table-s3", "-an"}
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(name, p) }) ||
		slices.ContainsFunc(suffixes, func(s string) bool { return strings.HasSuffix(name, s) })
}

// NewBucket returns the bucket that the headers of a CreateBucket request describe.
func (s *Service) NewBucket(name string, h http.Header, owner acl.User) (*object.CreateBucketRequest, error) {
	if isReservedBucketName(name) {
		return nil, s3err.Standard(kind.InvalidBucketName)
	}
	req := &object.CreateBucketRequest{Name: name, Owner: owner.ID, Region: s.cfg.Region, Documents: map[string][]byte{}}
	if v := h.Get("X-Amz-Bucket-Namespace"); v != "" && v != "global" {
		return nil, s3err.NotImplemented("An account-level bucket namespace (x-amz-bucket-namespace)")
	}
	if err := s.applyBucketACL(req, h, owner); err != nil {
		return nil, err
	}
	switch v := h.Get(authz.HeaderLockEnabled); strings.ToLower(v) {
	case "true":
		req.ObjectLock = true
	case "", "false":
	default:
		return nil, s3err.BadArgument("The value of x-amz-bucket-object-lock-enabled must be true or false.")
	}
	return req, nil
}

// applyBucketACL copies the ACL and the object ownership setting from the headers into req.
func (s *Service) applyBucketACL(req *object.CreateBucketRequest, h http.Header, owner acl.User) error {
	ownership, err := acl.ParseOwnershipHeader(h[authz.HeaderOwnership])
	if err != nil {
		return err
	}
	effective := s.cfg.DefaultOwnership
	if ownership != "" {
		req.Documents[SettingOwnership], effective = marshal(ownership), ownership
	}
	if s.IgnoresNewBucketACL(h) {
		return nil
	}
	l, err := params.ACL(h).ToACL(acl.Bucket, owner, owner, grantees{s})
	switch {
	case err != nil && effective == acl.Enforced:
		return s3err.Standard(kind.BucketACLNotAllowed)
	case err != nil:
		return err
	}
	if params.ACL(h).IsSet() && h.Get(authz.HeaderACL) != "private" {
		if err := effective.CheckBucketACL(l); err != nil {
			return err
		}
		req.Documents[SettingACL] = marshal(l)
	}
	return nil
}

// CreateBucket creates the bucket from NewBucket. The argument doc is the request body, or nil.
func (s *Service) CreateBucket(ctx context.Context, req *object.CreateBucketRequest, doc xmlio.Doc) error {
	if doc != nil {
		if err := s.applyConfiguration(req, doc); err != nil {
			return err
		}
	}
	err := s.cfg.Store.CreateBucket(ctx, *req)
	if kind.Is(err, kind.BucketOwnedByYou) && s.cfg.Region == DefaultRegion {
		return s.checkRecreate(ctx, req)
	}
	return err
}

// acceptsRegion reports whether a document may specify region. An empty region is always accepted.
func (s *Service) acceptsRegion(region string) bool {
	return s.cfg.AnyRegion || region == "" || region == s.cfg.Region
}

// applyConfiguration parses the CreateBucket body into req. A location constraint is checked, but
// does not affect the bucket's region.
func (s *Service) applyConfiguration(req *object.CreateBucketRequest, doc xmlio.Doc) error {
	for i, n := range doc.Children(0) {
		switch n.Name {
		case "LocationConstraint":
			if !s.acceptsRegion(n.Text) && (n.Text != "EU" || s.cfg.Region != "eu-west-1") {
				return kind.WithDetails(s3err.Standard(kind.InvalidLocation), "LocationConstraint", n.Text)
			}
		case "Location", "Bucket":
			return s3err.NotImplemented("A directory bucket")
		case "Tags":
			set, err := s3xml.ParseBucketTags(doc, i)
			if err != nil {
				return err
			}
			if len(set) > 0 {
				req.Documents[SettingTagging] = marshal(set)
			}
		}
	}
	return nil
}

// checkRecreate handles a CreateBucket request for a bucket that the caller already owns. It
// returns nil if the bucket matches the request, because AWS returns 200 in us-east-1 for
// compatibility with old clients. If the bucket differs, it returns an error, whereas AWS silently
// replaces the ACL and ignores other differences.
func (s *Service) checkRecreate(ctx context.Context, req *object.CreateBucketRequest) error {
	b, err := s.cfg.Store.HeadBucket(ctx, req.Name)
	if err != nil {
		return err
	}
	ownership := req.Documents[SettingOwnership]
	switch {
	case !bytes.Equal(b.Documents[SettingACL], req.Documents[SettingACL]):
		return s3err.Standard(kind.BucketExists)
	case req.ObjectLock && !b.ObjectLock,
		ownership != nil && string(ownership) != xmlio.Marshal(s.Rules(&b).Ownership),
		req.Documents[SettingTagging] != nil: // AWS rejects even identical tags
		return s3err.Standard(kind.BucketOwnedByYou)
	}
	return nil
}

// DeleteBucket deletes an empty bucket, and the replication targets that only this bucket used.
func (s *Service) DeleteBucket(ctx context.Context, b *object.BucketInfo) error {
	err := s.cfg.Store.DeleteBucket(ctx, b.Name)
	if err == nil {
		s.releaseReplicationTargets(ctx, b)
	}
	return err
}

// getLocation returns the bucket's region. The region us-east-1 is reported as an empty element.
func (s *Service) getLocation(_ context.Context, r *Request) ([]byte, error) {
	if r.Bucket.Region == DefaultRegion {
		return s3xml.BucketLocation("").B, nil
	}
	return s3xml.BucketLocation(r.Bucket.Region).B, nil
}
