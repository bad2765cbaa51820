package bucketconfig

import (
	"bytes"
	"log/slog"
	"slices"
	"sync"

	"holdfast/api/s3/authz"
	"holdfast/bucket/acl"
	"holdfast/bucket/cors"
	"holdfast/bucket/lifecycle"
	"holdfast/bucket/logging"
	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// Rules holds the parsed settings of a bucket, such as its policy, ACL and lifecycle rules.
// It is immutable.
type Rules struct {
	Policy    *policy.Policy // nil if unset
	BindsRoot bool           // the policy also applies to the owner's root user
	ACL       *acl.List      // nil if unreadable, which grants nothing
	Ownership acl.Ownership
	Block     acl.PublicAccessBlock
	Events    *notification.Config // nil if unset or unreadable
	Replicas  *replication.Config  // nil if unset or unreadable
	Lifecycle *lifecycle.Config    // nil if unset or unreadable; the lifecycle worker reports errors
	Logging   *logging.Config      // nil if unset or unreadable
	CORS      *cors.Config         // nil if unset
	CORSError error                // error from parsing the CORS rules
	Author    *ReplicationAuthor   // author of the replication rules, or nil

	Account   string // the owner's account ID at the time the rules were compiled
	documents [len(ruleDocuments)][]byte
}

// ruleDocuments lists the bucket documents that Rules is compiled from, in the order of
// Rules.documents.
var ruleDocuments = [...]string{
	SettingPolicy, SettingPolicyIDs, settingPolicyBindsRoot, SettingACL, SettingOwnership, SettingPublicAccess,
	SettingLifecycle, settingNotification, settingReplication, settingLogging, SettingCORS, settingReplicationAuthor,
}

// ACLsEnabled reports whether ACLs affect access to the bucket.
func (r *Rules) ACLsEnabled() bool { return r.Ownership != acl.Enforced }

// maxCachedRules is the maximum number of buckets in a ruleCache.
const maxCachedRules = 4096

// ruleCache caches compiled rules by bucket name. An entry is compared with the bucket's documents
// on every use, so stale rules are never returned.
type ruleCache struct {
	mu     sync.Mutex
	byName map[string]*Rules
}

// Rules returns the compiled rules of b, from the cache if possible.
func (s *Service) Rules(b *object.BucketInfo) *Rules {
	var from [len(ruleDocuments)][]byte
	for i, name := range ruleDocuments {
		from[i] = b.Documents[name]
	}
	account := s.AccountID(b.Owner) // part of the cache key, because an earlier lookup may have failed
	s.rules.mu.Lock()
	r := s.rules.byName[b.Name]
	s.rules.mu.Unlock()
	if r != nil && r.Account == account && slices.EqualFunc(r.documents[:], from[:], bytes.Equal) {
		return r
	}
	r = s.compileRules(b, account)
	r.Account, r.documents = account, from
	s.rules.mu.Lock()
	defer s.rules.mu.Unlock()
	if len(s.rules.byName) >= maxCachedRules || s.rules.byName == nil {
		s.rules.byName = map[string]*Rules{}
	}
	s.rules.byName[b.Name] = r
	return r
}

// compileRules parses the documents of a bucket owned by account. An unreadable access setting is
// replaced by its most restrictive value.
func (s *Service) compileRules(b *object.BucketInfo, account string) *Rules {
	r := &Rules{Ownership: s.cfg.DefaultOwnership, BindsRoot: len(b.Documents[settingPolicyBindsRoot]) > 0}
	unreadable := func(name string, err error) {
		s.cfg.Logger.LogAttrs(nil, slog.LevelError, "bucket setting is unreadable, using the most restrictive value; set it again", //nolint:staticcheck // no request's: it concerns all
			slog.String("bucket", b.Name), slog.String("setting", name), slog.String("error", err.Error()))
	}
	var err error
	if doc := b.Documents[SettingPolicy]; len(doc) > 0 {
		how := bucketPolicyRules(b.Name, account)
		var stored policyIDs
		if stored, err = storedPolicyIDs(b); err == nil {
			how.IDs = stored.IDs
			r.Policy, err = s.cfg.MinIOMode.Compile(miniopolicy.Stored{Document: string(doc), Dialect: stored.Dialect, Origin: miniopolicy.FromS3}, how)
		}
		if err != nil {
			unreadable(SettingPolicy, err)
			r.Policy = policy.DenyAll(policy.Bucket, b.Name)
		}
	}
	if doc := b.Documents[SettingOwnership]; len(doc) > 0 {
		if r.Ownership, err = acl.ParseOwnership(string(doc)); err != nil {
			unreadable(SettingOwnership, err)
			r.Ownership = acl.Enforced
		}
	}
	if doc := b.Documents[SettingPublicAccess]; len(doc) > 0 {
		if r.Block, err = acl.ParsePublicAccessBlock(string(doc)); err != nil {
			unreadable(SettingPublicAccess, err)
			r.Block = acl.PublicAccessBlock{BlockPublicACLs: true, IgnorePublicACLs: true, BlockPublicPolicy: true, RestrictPublicBuckets: true}
		}
	}
	if doc := b.Documents[SettingLifecycle]; len(doc) > 0 {
		r.Lifecycle, _ = lifecycle.Parse(string(doc))
	}
	if doc := b.Documents[SettingCORS]; len(doc) > 0 {
		r.CORS, r.CORSError = cors.Parse(string(doc))
	}
	if doc := b.Documents[settingLogging]; len(doc) > 0 {
		if r.Logging, err = logging.Parse(string(doc)); err != nil {
			s.cfg.Logger.Error("requests are not logged because the bucket logging configuration is unreadable; set it again",
				"bucket", b.Name, "error", err)
		}
	}
	if doc := b.Documents[settingReplication]; len(doc) > 0 {
		if r.Replicas, err = replication.Parse(string(doc)); err != nil {
			s.cfg.Logger.Error("nothing is replicated because the bucket replication rules are unreadable; set them again",
				"bucket", b.Name, "error", err)
		}
	}
	r.Author = s.loadReplicationAuthor(b)
	if doc := b.Documents[settingNotification]; len(doc) > 0 {
		if r.Events, err = notification.Parse(string(doc)); err != nil {
			s.cfg.Logger.Error("no events are sent because the bucket notification configuration is unreadable; set it again",
				"bucket", b.Name, "error", err)
		}
	}
	if r.ACL, err = s.parseStoredACL(b.Documents[SettingACL], b.Owner); err != nil {
		unreadable(SettingACL, err)
		r.ACL = nil
	}
	return r
}

// AuthzBucket returns the access settings of b.
func (s *Service) AuthzBucket(b *object.BucketInfo) authz.Bucket {
	r := s.Rules(b)
	return authz.Bucket{
		Name: b.Name, Owner: b.Owner, Account: r.Account, Policy: r.Policy, BindsRoot: r.BindsRoot,
		ACL: r.ACL, ACLsEnabled: r.ACLsEnabled(), Block: r.Block, Versioned: b.Versioning != metapb.Versioning_UNVERSIONED,
	}
}
