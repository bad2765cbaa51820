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

// rules are what the settings of a bucket say of who may do what, and of how long what is in it lives, compiled. They are not changed.
type rules struct {
	policy    *policy.Policy // nil for none
	bindsRoot bool           // the policy binds the root of the bucket's owner too
	list      *acl.List      // nil where it cannot be read: it grants nothing
	ownership acl.Ownership
	block     acl.PublicAccessBlock
	events    *notification.Config // nil for none, or where they cannot be read
	replicas  *replication.Config  // likewise
	lifecycle *lifecycle.Config    // nil for none, or where it cannot be read: its runner says so
	logging   *logging.Config      // likewise, or where it cannot be read
	cors      *cors.Config         // nil for none
	corsError error                // why they cannot be read
	author    *replicationAuthor   // of the replication rules; nil if none is recorded

	account string // the owner's, and the documents: what they were compiled of
	from    [len(ruleDocuments)][]byte
}

// ruleDocuments are the documents that rules are compiled of, in the order of rules.from.
var ruleDocuments = [...]string{settingPolicy, settingPolicyIDs, settingPolicyBindsRoot, settingACL, settingOwnership, settingPublicAccess, settingLifecycle, settingNotification, settingReplication, settingLogging, settingCORS, settingReplicationAuthor}

// listsCount reports whether access control lists say anything in the bucket.
func (r *rules) listsCount() bool { return r.ownership != acl.Enforced }

// maxRules is how many buckets' rules are kept compiled.
const maxRules = 4096

// ruleCache keeps the rules of buckets that have any. What it holds is compared with the bucket's documents at each
// use, so that it can be out of date for nobody.
type ruleCache struct {
	mu     sync.Mutex
	byName map[string]*rules
}

// of gives the rules of a bucket.
func (s *Server) rulesOf(b *object.BucketInfo) *rules {
	var from [len(ruleDocuments)][]byte
	for i, name := range ruleDocuments {
		from[i] = b.Documents[name]
	}
	account := s.account(b.Owner) // an owner who could not be looked up then may be known now
	s.rules.mu.Lock()
	r := s.rules.byName[b.Name]
	s.rules.mu.Unlock()
	if r != nil && r.account == account && sameDocuments(&r.from, &from) {
		return r
	}
	r = s.compile(b, account)
	r.account, r.from = account, from
	s.rules.mu.Lock()
	defer s.rules.mu.Unlock()
	if len(s.rules.byName) >= maxRules || s.rules.byName == nil {
		s.rules.byName = map[string]*rules{}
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

// compile reads the documents of a bucket of an account. One that cannot be read denies what it might deny, and allows nothing.
func (s *Server) compile(b *object.BucketInfo, account string) *rules {
	r := &rules{ownership: s.cfg.DefaultOwnership, bindsRoot: len(b.Documents[settingPolicyBindsRoot]) > 0}
	unreadable := func(name string, err error) {
		s.cfg.Logger.LogAttrs(nil, slog.LevelError, "a setting of a bucket cannot be read, and denies all that it may: put it anew", //nolint:staticcheck // no request's: it concerns all
			slog.String("bucket", b.Name), slog.String("setting", name), slog.String("error", err.Error()))
	}
	var err error
	if doc := b.Documents[settingPolicy]; len(doc) > 0 {
		how := bucketPolicyRules(b.Name, account, false)
		if how.IDs, err = idsOfPolicy(b); err == nil {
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
			s.cfg.Logger.LogAttrs(nil, slog.LevelError, "the logging status of a bucket cannot be read, and its requests are not logged: put it again", //nolint:staticcheck // no request's: it concerns all
				slog.String("bucket", b.Name), slog.String("error", err.Error()))
		}
	}
	if doc := b.Documents[settingReplication]; len(doc) > 0 {
		if r.replicas, err = replication.Parse(string(doc)); err != nil {
			s.cfg.Logger.LogAttrs(nil, slog.LevelError, "the replication rules of a bucket cannot be read, and nothing is replicated: put them again", //nolint:staticcheck // no request's: it concerns all
				slog.String("bucket", b.Name), slog.String("error", err.Error()))
		}
	}
	r.author = s.authorOf(b)
	if doc := b.Documents[settingNotification]; len(doc) > 0 {
		if r.events, err = notification.Parse(string(doc)); err != nil {
			s.cfg.Logger.LogAttrs(nil, slog.LevelError, "the event notifications of a bucket cannot be read, and nobody gets its events: put them again", //nolint:staticcheck // no request's: it concerns all
				slog.String("bucket", b.Name), slog.String("error", err.Error()))
		}
	}
	if r.list, err = s.readList(b.Documents[settingACL], b.Owner); err != nil {
		unreadable(settingACL, err)
		r.list = nil
	}
	return r
}

// readList reads a stored list, with the names that accounts have now; none is the private one of the owner, a canonical ID.
func (s *Server) readList(doc []byte, owner string) (*acl.List, error) {
	if len(doc) > 0 {
		l, err := acl.Parse(string(doc), nil)
		if err != nil {
			return nil, err
		}
		l.Owner = s.user(l.Owner.ID)
		for i := range l.Grants {
			if u := &l.Grants[i].User; u.ID != "" {
				*u = s.user(u.ID)
			}
		}
		return l, nil
	}
	user := s.user(owner)
	return acl.Canned("private", acl.Object, user, user)
}

// user is an account as lists name it.
func (s *Server) user(canonical string) acl.User {
	if a, ok := s.cfg.Directory.Account(canonical); ok {
		return acl.User{ID: a.Canonical, Name: a.Name}
	}
	return acl.User{ID: canonical, Name: canonical}
}

// account is the ID of an account by its canonical ID. One that nobody knows is nobody's: it must not be "", which
// stands for the caller's own.
func (s *Server) account(canonical string) string {
	if a, ok := s.cfg.Directory.Account(canonical); ok {
		return a.ID
	}
	return "unknown:" + canonical
}

// grantees is the accounts as package acl asks for them.
type grantees struct{ s *Server }

func (g grantees) ByID(id string) (acl.User, bool) {
	a, ok := g.s.cfg.Directory.Account(id)
	return acl.User{ID: a.Canonical, Name: a.Name}, ok && a.Canonical == id
}

func (g grantees) ByEmail(email string) (acl.User, bool) {
	a, ok := g.s.cfg.Directory.AccountByEmail(email)
	return acl.User{ID: a.Canonical, Name: a.Name}, ok
}
