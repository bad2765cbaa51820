package s3

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"

	"holdfast/api/s3/authz"
	"holdfast/bucket/replication"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/object"
)

// settingReplicationAuthor is the name of the bucket document that stores the JSON encoding of
// replicationAuthor.
const settingReplicationAuthor = "replication-author"

// replicationAuthor records the caller that set the replication rules of a bucket.
type replicationAuthor struct {
	// RulesDigest is the SHA-256 of the rules. It detects a stale record, because releases up to
	// 0.3.0 replace the rules without updating their author. A stale record must not be applied to
	// the new rules.
	RulesDigest string           `json:"rules_sha256"`
	Caller      access.Reference `json:"caller"`
	// Request holds the values of authorRequestKeys in the PutBucketReplication request.
	Request map[string][]string `json:"request"`
}

// authorRequestKeys are the condition keys that describe how a client connects and signs its
// requests. Replication runs without a client, so it reuses the values from the
// PutBucketReplication request. Without these values, a policy that requires TLS or an address
// range would deny every version.
var authorRequestKeys = []string{
	"aws:sourceip", "aws:securetransport", "aws:useragent", "aws:referer", "s3:tlsversion",
	"s3:authtype", "s3:signatureversion", "s3:signatureage", "s3:x-amz-content-sha256",
}

func rulesDigest(rules []byte) string { return fmt.Sprintf("%x", sha256.Sum256(rules)) }

// recordAuthor adds a document to change that identifies the caller as the author of the new
// replication rules.
func (c *call) recordAuthor(change *object.BucketChange) (err error) {
	author := replicationAuthor{
		RulesDigest: rulesDigest(change.Documents[settingReplication]),
		Caller:      c.principal.Reference(),
		Request:     map[string][]string{},
	}
	for _, key := range authorRequestKeys {
		author.Request[key] = c.conditionKey(key, authz.ConditionInput{})
	}
	change.Documents[settingReplicationAuthor], err = json.Marshal(author)
	return err
}

// loadReplicationAuthor returns the author of a bucket's replication rules. It returns nil if the
// bucket has no rules, or if they were stored by a release that did not record authors.
func (s *Server) loadReplicationAuthor(b *object.BucketInfo) *replicationAuthor {
	rules, doc := b.Documents[settingReplication], b.Documents[settingReplicationAuthor]
	if len(rules) == 0 {
		return nil
	}
	author := new(replicationAuthor)
	if err := json.Unmarshal(doc, author); err != nil && len(doc) > 0 {
		s.cfg.Logger.Error("cannot replicate objects because the stored replication configuration is corrupt; save it again",
			"bucket", b.Name, "error", err)
		return new(replicationAuthor) // matches no account
	}
	if author.RulesDigest != rulesDigest(rules) {
		s.cfg.Logger.Info("permissions are not checked for replication rules saved by an earlier release; save the rules again",
			"bucket", b.Name)
		return nil
	}
	return author
}

// CheckReplication checks that the author of the bucket's replication rules is currently allowed to
// read the given version and to replicate it to the destination bucket. If not, it returns a
// *replication.Denial. Any other error is temporary. If the rules have no recorded author, every
// version is allowed.
func (s *Server) CheckReplication(ctx context.Context, iam *access.Store, b *object.BucketInfo, version *object.Info, destination string) error {
	r := s.rulesFor(b)
	if r.author == nil {
		return nil
	}
	return iam.CheckAs(ctx, &r.author.Caller, func(who *access.Identity) error {
		if who == nil {
			return &replication.Denial{Code: replication.ReadDenied,
				Reason: "the author of the replication rules was deleted or disabled; put the rules again"}
		}
		c := &call{
			s: s, ctx: ctx, r: &http.Request{Method: get, URL: &url.URL{}}, route: &route{op: "GetObject"},
			target: target{levelObject, b.Name, version.Key}, cachedBucket: b, principal: who, recordedKeys: r.author.Request,
		}
		c.objectLookup = authz.Lookup{Done: true, Info: *version}
		read := c.authzRequest()
		read.Version = cmp.Or(version.VersionID, "null")
		if s.authorizer.Authorize(ctx, read).Err != nil {
			return newAuthorDenial(replication.ReadDenied, policy.GetObjectVersion, "this version")
		}
		action, code := policy.ReplicateObject, replication.WriteDenied
		if version.DeleteMarker {
			action, code = policy.ReplicateDelete, replication.DeleteDenied
		}
		replica := policy.Resource{Bucket: destination, Key: version.Key, BucketOwner: who.Account.ID}
		if c.authorizeResource(action, replica, nil, false) != nil {
			return newAuthorDenial(code, action, "this key in the destination bucket")
		}
		return nil
	})
}

// newAuthorDenial returns the error for a permission that the author of the rules lacks. The error
// omits the author's name, because anyone who can read the version can see the message.
func newAuthorDenial(code, action, resource string) error {
	reason := fmt.Sprintf("the author of the replication rules is not allowed %s on %s", action, resource)
	return &replication.Denial{Code: code, Reason: reason}
}
