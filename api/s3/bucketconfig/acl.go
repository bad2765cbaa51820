package bucketconfig

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/bucket/acl"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// parseStoredACL parses a stored ACL and fills in the current account names. If doc is empty, it
// returns a private ACL for the account with the canonical ID ownerID.
func (s *Service) parseStoredACL(doc []byte, ownerID string) (*acl.List, error) {
	if len(doc) > 0 {
		l, err := acl.Parse(string(doc), nil)
		if err != nil {
			return nil, err
		}
		l.Owner = s.ACLUser(l.Owner.ID)
		for i := range l.Grants {
			if u := &l.Grants[i].User; u.ID != "" {
				*u = s.ACLUser(u.ID)
			}
		}
		return l, nil
	}
	user := s.ACLUser(ownerID)
	return acl.Canned("private", acl.Object, user, user)
}

// ACLUser returns the ACL user for a canonical ID.
func (s *Service) ACLUser(canonicalID string) acl.User {
	if a, ok := s.cfg.Directory.Account(canonicalID); ok {
		return acl.User{ID: a.Canonical, Name: a.Name}
	}
	return acl.User{ID: canonicalID, Name: canonicalID}
}

// AccountID returns the account ID for a canonical ID. For an unknown account it returns a
// placeholder that matches no account, because "" would mean the caller's own account.
func (s *Service) AccountID(canonicalID string) string {
	if a, ok := s.cfg.Directory.Account(canonicalID); ok {
		return a.ID
	}
	return "unknown:" + canonicalID
}

// grantees adapts the account directory to the lookup interface of package acl.
type grantees struct{ s *Service }

func (g grantees) ByID(id string) (acl.User, bool) {
	a, ok := g.s.cfg.Directory.Account(id)
	return acl.User{ID: a.Canonical, Name: a.Name}, ok && a.Canonical == id
}

func (g grantees) ByEmail(email string) (acl.User, bool) {
	a, ok := g.s.cfg.Directory.AccountByEmail(email)
	return acl.User{ID: a.Canonical, Name: a.Name}, ok
}

// Owners returns a function that maps a canonical ID to the user to show in a listing of b. The
// function returns the bucket owner if the ID is empty or ACLs are disabled.
func (s *Service) Owners(b *object.BucketInfo) func(canonicalID string) acl.User {
	enabled := s.Rules(b).ACLsEnabled()
	return func(canonicalID string) acl.User {
		if canonicalID == "" || !enabled {
			canonicalID = b.Owner
		}
		return s.ACLUser(canonicalID)
	}
}

// ObjectACL returns the ACL of an object. If the ACL is corrupt, it returns nil, which grants
// nothing.
func (s *Service) ObjectACL(ctx context.Context, bucket, bucketOwner string, info *object.Info) *acl.List {
	l, err := s.parseStoredACL(info.ACL, cmp.Or(info.Owner, bucketOwner))
	if err != nil {
		s.cfg.Logger.LogAttrs(ctx, slog.LevelError, "object ACL is corrupt and grants no access; set it again",
			slog.String("bucket", bucket), slog.String("error", err.Error()))
		return nil
	}
	return l
}

// IgnoresACLs reports whether ACLs in requests to b are accepted and discarded. They must not be
// stored, because they would take effect if ACLs were enabled later.
func (s *Service) IgnoresACLs(b *object.BucketInfo) bool {
	return s.cfg.IgnoreACLs && !s.Rules(b).ACLsEnabled()
}

// IgnoresNewBucketACL is like IgnoresACLs, but for a CreateBucket request with the headers h.
func (s *Service) IgnoresNewBucketACL(h http.Header) bool {
	return s.cfg.IgnoreACLs && cmp.Or(acl.Ownership(h.Get(authz.HeaderOwnership)), s.cfg.DefaultOwnership) == acl.Enforced
}

// NewObjectACL returns the ACL, including the owner, for an object that is written to b.
func (s *Service) NewObjectACL(b *object.BucketInfo, h acl.Headers, writer acl.User) (*acl.List, error) {
	r := s.Rules(b)
	if h == (acl.Headers{Canned: "private"}) && !r.ACLsEnabled() && writer.ID == b.Owner {
		h = acl.Headers{} // "private" is a no-op for the bucket owner, and some clients always send it
	}
	if s.IgnoresACLs(b) {
		h = acl.Headers{}
	}
	l, err := r.Ownership.NewObjectACL(h, writer, s.ACLUser(b.Owner), grantees{s})
	switch off := r.Ownership.CheckACLsEnabled(); {
	case err != nil && off != nil: // report that ACLs are disabled, which matters more than the invalid ACL
		return nil, off
	case err != nil:
		return nil, err
	}
	return l, r.Block.CheckACL(l)
}

// ParseACL parses and validates the ACL in the request's headers or body. It returns nil if the
// ACL is valid but must be discarded; see IgnoresACLs.
func (s *Service) ParseACL(b *object.BucketInfo, h acl.Headers, body string, target acl.Target, ownerID string) (list *acl.List, err error) {
	r, owner := s.Rules(b), s.ACLUser(ownerID)
	if err := h.CheckHeadersOrBody(body != ""); err != nil {
		return nil, err
	}
	if body != "" {
		if list, err = acl.Parse(body, grantees{s}); err == nil {
			err = list.CheckOwner(owner)
		}
	} else {
		list, err = h.ToACL(target, owner, s.ACLUser(b.Owner), grantees{s})
	}
	if err != nil {
		return nil, err
	}
	if s.IgnoresACLs(b) {
		return nil, nil
	}
	if err := r.Ownership.CheckACLsEnabled(); err != nil { // AWS reports errors in the ACL itself first
		return nil, err
	}
	return list, r.Block.CheckACL(list)
}

// getACL returns the bucket's ACL. If ACLs are disabled, it returns the private ACL.
func (s *Service) getACL(_ context.Context, r *Request) ([]byte, error) {
	rules := s.Rules(r.Bucket)
	switch {
	case rules.ACL == nil:
		return nil, kind.New(kind.Corrupt, "the ACL of bucket %q is corrupt; set it again", r.Bucket.Name)
	case rules.ACLsEnabled():
		return marshal(rules.ACL), nil
	}
	private, err := s.parseStoredACL(nil, r.Bucket.Owner)
	if err != nil {
		return nil, err
	}
	return marshal(private), nil
}

func (s *Service) onPutACL(_ context.Context, r *Request, _ xmlio.Writable, change *object.BucketChange) error {
	l, err := s.ParseACL(r.Bucket, params.ACL(r.Header), r.Body, acl.Bucket, r.Bucket.Owner)
	if err == nil && l != nil {
		change.Documents[SettingACL] = marshal(l)
	}
	return err
}

// checkOwnership returns an error if the new ownership setting would disable ACLs while the bucket
// ACL grants access to other accounts.
func (s *Service) checkOwnership(_ context.Context, r *Request, value xmlio.Writable, _ *object.BucketChange) error {
	return value.(acl.Ownership).CheckBucketACL(s.Rules(r.Bucket).ACL)
}
