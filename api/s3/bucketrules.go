package s3

import (
	"bytes"
	"log/slog"
	"sync"

	"holdfast/bucket/acl"
	"holdfast/bucket/cors"
	"holdfast/bucket/lifecycle"
	"holdfast/bucket/logging"
	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/identity/policy"
	"holdfast/object"
)

// bucketRules holds the parsed settings of a bucket, such as its policy, ACL and lifecycle rules.
// It is immutable.
type bucketRules struct {
	policy    *policy.Policy // nil if unset
	bindsRoot bool           // the policy also applies to the owner's root user
	acl       *acl.List      // nil if unreadable, which grants nothing
	ownership acl.Ownership
	block     acl.PublicAccessBlock
	events    *notification.Config // nil if unset or unreadable
	replicas  *replication.Config  // nil if unset or unreadable
	lifecycle *lifecycle.Config    // nil if unset or unreadable; the lifecycle worker reports errors
	logging   *logging.Config      // nil if unset or unreadable
	cors      *cors.Config         // nil if unset
	corsError error                // error from parsing the CORS rules
	author    *replicationAuthor   // author of the replication rules, or nil

	account   string // the owner's account ID at the time the rules were compiled
	documents [len(ruleDocuments)][]byte
}

// ruleDocuments lists the bucket documents that bucketRules is compiled from, in the order of
// bucketRules.documents.
var ruleDocuments = [...]string{settingPolicy, settingPolicyIDs, settingPolicyBindsRoot, settingACL, settingOwnership, settingPublicAccess, settingLifecycle, settingNotification, settingReplication, settingLogging, settingCORS, settingReplicationAuthor}

// aclsEnabled reports whether ACLs affect access to the bucket.
func (r *bucketRules) aclsEnabled() bool { return r.ownership != acl.Enforced }

// maxCachedRules is the maximum number of buckets in a ruleCache.
const maxCachedRules = 4096

// ruleCache caches compiled rules by bucket name. An entry is compared with the bucket's documents
// on every use, so stale rules are never returned.
type ruleCache struct {
	mu     sync.Mutex
	byName map[string]*bucketRules
}

// rulesFor returns the compiled rules of b, from the cache if possible.
func (s *Server) rulesFor(b *object.BucketInfo) *bucketRules {
	var from [len(ruleDocuments)][]byte
	for i, name := range ruleDocuments {
		from[i] = b.Documents[name]
	}
	account := s.accountID(b.Owner) // part of the cache key, because an earlier lookup may have failed
	s.rules.mu.Lock()
	r := s.rules.byName[b.Name]
	s.rules.mu.Unlock()
	if r != nil && r.account == account && sameDocuments(&r.documents, &from) {
		return r
	}
	r = s.compileRules(b, account)
	r.account, r.documents = account, from
	s.rules.mu.Lock()
	defer s.rules.mu.Unlock()
	if len(s.rules.byName) >= maxCachedRules || s.rules.byName == nil {
		s.rules.byName = map[string]*bucketRules{}
	}
	s.rules.byName[b.Name] = r
	return r
}

func sameDocuments(a, b *[len(ruleDocuments)][]byte) bool {
	for i := range a {
		if !bytes.Equal(a[i], b[i]) {
			return false
		}
	}
	return true
}

// compileRules parses the documents of a bucket owned by account. An unreadable access setting is
// replaced by its most restrictive value.
func (s *Server) compileRules(b *object.BucketInfo, account string) *bucketRules {
	r := &bucketRules{ownership: s.cfg.DefaultOwnership, bindsRoot: len(b.Documents[settingPolicyBindsRoot]) > 0}
	unreadable := func(name string, err error) {
		s.cfg.Logger.LogAttrs(nil, slog.LevelError, "bucket setting is unreadable, using the most restrictive value; set it again", //nolint:staticcheck // no request's: it concerns all
			slog.String("bucket", b.Name), slog.String("setting", name), slog.String("error", err.Error()))
	}
	var err error
	if doc := b.Documents[settingPolicy]; len(doc) > 0 {
		how := bucketPolicyRules(b.Name, account, false)
		if how.IDs, err = storedPrincipalIDs(b); err == nil {
			r.policy, err = policy.Compile(doc, how)
		}
		if err != nil {
			unreadable(settingPolicy, err)
			r.policy = policy.DenyAll(policy.Bucket, b.Name)
		}
	}
	if doc := b.Documents[settingOwnership]; len(doc) > 0 {
		if r.ownership, err = acl.ParseOwnership(string(doc)); err != nil {
			unreadable(settingOwnership, err)
			r.ownership = acl.Enforced
		}
	}
	if doc := b.Documents[settingPublicAccess]; len(doc) > 0 {
		if r.block, err = acl.ParsePublicAccessBlock(string(doc)); err != nil {
			unreadable(settingPublicAccess, err)
			r.block = acl.PublicAccessBlock{BlockPublicACLs: true, IgnorePublicACLs: true, BlockPublicPolicy: true, RestrictPublicBuckets: true}
		}
	}
	if doc := b.Documents[settingLifecycle]; len(doc) > 0 {
		r.lifecycle, _ = lifecycle.Parse(string(doc))
	}
	if doc := b.Documents[settingCORS]; len(doc) > 0 {
		r.cors, r.corsError = cors.Parse(string(doc))
	}
	if doc := b.Documents[settingLogging]; len(doc) > 0 {
		if r.logging, err = logging.Parse(string(doc)); err != nil {
			s.cfg.Logger.LogAttrs(nil, slog.LevelError, "requests are not logged because the bucket logging configuration is unreadable; set it again", //nolint:staticcheck // no request's: it concerns all
				slog.String("bucket", b.Name), slog.String("error", err.Error()))
		}
	}
	if doc := b.Documents[settingReplication]; len(doc) > 0 {
		if r.replicas, err = replication.Parse(string(doc)); err != nil {
			s.cfg.Logger.LogAttrs(nil, slog.LevelError, "nothing is replicated because the bucket replication rules are unreadable; set them again", //nolint:staticcheck // no request's: it concerns all
				slog.String("bucket", b.Name), slog.String("error", err.Error()))
		}
	}
	r.author = s.loadReplicationAuthor(b)
	if doc := b.Documents[settingNotification]; len(doc) > 0 {
		if r.events, err = notification.Parse(string(doc)); err != nil {
			s.cfg.Logger.LogAttrs(nil, slog.LevelError, "no events are sent because the bucket notification configuration is unreadable; set it again", //nolint:staticcheck // no request's: it concerns all
				slog.String("bucket", b.Name), slog.String("error", err.Error()))
		}
	}
	if r.acl, err = s.parseStoredACL(b.Documents[settingACL], b.Owner); err != nil {
		unreadable(settingACL, err)
		r.acl = nil
	}
	return r
}

// parseStoredACL parses a stored ACL and fills in the current account names. If doc is empty, it
// returns a private ACL for the account with the canonical ID ownerID.
func (s *Server) parseStoredACL(doc []byte, ownerID string) (*acl.List, error) {
	if len(doc) > 0 {
		l, err := acl.Parse(string(doc), nil)
		if err != nil {
			return nil, err
		}
		l.Owner = s.aclUser(l.Owner.ID)
		for i := range l.Grants {
			if u := &l.Grants[i].User; u.ID != "" {
				*u = s.aclUser(u.ID)
			}
		}
		return l, nil
	}
	user := s.aclUser(ownerID)
	return acl.Canned("private", acl.Object, user, user)
}

// aclUser returns the ACL user for a canonical ID.
func (s *Server) aclUser(canonicalID string) acl.User {
	if a, ok := s.cfg.Directory.Account(canonicalID); ok {
		return acl.User{ID: a.Canonical, Name: a.Name}
	}
	return acl.User{ID: canonicalID, Name: canonicalID}
}

// accountID returns the account ID for a canonical ID. For an unknown account it returns a
// placeholder that matches no account, because "" would mean the caller's own account.
func (s *Server) accountID(canonicalID string) string {
	if a, ok := s.cfg.Directory.Account(canonicalID); ok {
		return a.ID
	}
	return "unknown:" + canonicalID
}

// grantees adapts the account directory to the lookup interface of package acl.
type grantees struct{ s *Server }

func (g grantees) ByID(id string) (acl.User, bool) {
	a, ok := g.s.cfg.Directory.Account(id)
	return acl.User{ID: a.Canonical, Name: a.Name}, ok && a.Canonical == id
}

func (g grantees) ByEmail(email string) (acl.User, bool) {
	a, ok := g.s.cfg.Directory.AccountByEmail(email)
	return acl.User{ID: a.Canonical, Name: a.Name}, ok
}
