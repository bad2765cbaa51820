package bucketconfig

import (
	"context"
	"encoding/json"
	"slices"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/replication"
	"holdfast/bucket/versioning"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// Replicas provides access to the replication targets that the operator has defined.
type Replicas interface {
	// Find returns the name of the matching target, or "" if there is none. An empty name matches
	// if exactly one target is defined.
	Find(ctx context.Context, name string) (string, error)
	// Begin is called when a bucket gets new replication rules. If includeExisting is set, it
	// starts replicating the objects that are already in the bucket.
	Begin(ctx context.Context, bucket string, includeExisting bool) error
	// Permit returns an error if the account with the given ID is not allowed to replicate to the
	// given bucket on the named target.
	Permit(ctx context.Context, name, account, bucket string) error
	// Release removes the named target if it was created together with a replication rule and no
	// rule uses it anymore.
	Release(ctx context.Context, name string) error
}

// onPutReplication validates and authorizes new replication rules and records their author.
func (s *Service) onPutReplication(ctx context.Context, r *Request, value xmlio.Writable, change *object.BucketChange) error {
	if versioningState(r.Bucket) != versioning.Enabled {
		return s3err.BadRequest("Versioning must be 'Enabled' on the bucket to apply a replication configuration")
	}
	change.IfRevision = r.Bucket.Revision // fail if versioning changes concurrently
	config, used, existing, encrypted := value.(*replication.Config), false, false, false
	for i := range config.Rules {
		if !config.Rules[i].Enabled {
			continue
		}
		used, existing = true, existing || config.Rules[i].ExistingObjects == replication.On
		encrypted = encrypted || config.Rules[i].KMSEncrypted == replication.On
		name, found := config.Rules[i].Destination.TargetName(), ""
		if s.cfg.Replicas != nil {
			var err error
			if found, err = s.cfg.Replicas.Find(ctx, name); err != nil {
				return err
			}
		}
		switch {
		case found == "" && name == "":
			return s3err.BadRequest("Destination bucket must exist. This server has either no replication target or several. If it has several, select one in the ARN: arn:aws:s3::TARGET:BUCKET. An operator can define targets with: holdfast admin target add NAME --kind s3")
		case found == "":
			return s3err.BadRequest("Destination bucket must exist. This server has no target %q for replication. An operator can define it with: holdfast admin target add %s --kind s3", name, plaintext.ShellWord(name, "NAME"))
		case name == "":
			change.Documents[object.DocumentReplicaStore] = []byte(found)
		}
		if err := s.authorizeTarget(ctx, r, s.cfg.Replicas.Permit, found, config.Rules[i].Destination.BucketName()); err != nil {
			return err
		}
		if err := s.authorizeReplicationRule(ctx, r, &config.Rules[i]); err != nil {
			return err
		}
	}
	defaultTarget := string(change.Documents[object.DocumentReplicaStore])
	if err := config.CheckFanOut(defaultTarget); err != nil {
		return err
	}
	if events := s.Rules(r.Bucket).Events; events != nil {
		targets, _ := config.FanOut(defaultTarget)
		if err := events.CheckFanOut(targets); err != nil {
			return s3err.BadRequest("%s", err)
		}
	}
	if err := recordAuthor(r, change); err != nil {
		return err
	}
	change.Documents[object.DocumentReplicaBy] = nil
	if encrypted {
		if err := s.recordKMSPrincipal(r, change); err != nil {
			return err
		}
	}
	if !used {
		return nil
	}
	return s.cfg.Replicas.Begin(ctx, r.Bucket.Name, existing)
}

// authorizeReplicationRule checks that the author of a rule can read the source objects and write
// to the destination bucket. The destination is evaluated as if it were a local bucket. On AWS, the
// rule's role needs these permissions and the author needs iam:PassRole.
//
// Only sample keys are checked here, in order to report mistakes early. s3.Server.CheckReplication
// enforces the permissions for each version.
func (s *Service) authorizeReplicationRule(ctx context.Context, r *Request, rule *replication.Rule) error {
	p := policy.Policies{Identity: r.Principal.Policies, Session: r.Principal.Session, Bucket: s.Rules(r.Bucket).Policy}
	req := policy.Request{Principal: r.Principal.Principal, Time: s.cfg.Now()}
	keys := slices.Concat([]string{rule.Filter.Prefix + "*"},
		policy.DeniedKeyCandidates(&req, &p, r.Bucket.Name, rule.Filter.Prefix),
		policy.DeniedKeyCandidates(&req, &p, rule.Destination.BucketName(), rule.Filter.Prefix))
	for _, key := range keys {
		if err := s.authorizeReplicationKey(ctx, r.Access, rule, key); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) authorizeReplicationKey(ctx context.Context, caller authz.Request, rule *replication.Rule, key string) error {
	source := caller
	source.Key, source.Version = key, ""
	destination := policy.Resource{Bucket: rule.Destination.BucketName(), Key: key, BucketOwner: caller.Principal.Account.ID}
	err := s.cfg.Authorizer.AuthorizeAction(ctx, source, policy.GetObjectVersion, authz.ScopeKey).Err
	if err == nil {
		err = s.cfg.Authorizer.AuthorizeResource(ctx, caller, policy.ReplicateObject, destination, nil, false).Err
	}
	if err == nil && (rule.DeleteMarkers == replication.On || rule.Legacy) {
		err = s.cfg.Authorizer.AuthorizeResource(ctx, caller, policy.ReplicateDelete, destination, nil, false).Err
	}
	return err
}

// recordKMSPrincipal stores the caller as the principal that replicates SSE-KMS objects. The
// principal's kms:Decrypt permission is checked for each master key at replication time. The caller
// is therefore rejected if its permissions cannot be looked up later.
func (s *Service) recordKMSPrincipal(r *Request, change *object.BucketChange) error {
	if !r.Principal.IsSessionIndependent() {
		return kind.New(kind.AccessDenied, "Replication rules for SSE-KMS objects cannot be set with a session or access key that has its own policies or tags. Use IAM user credentials.")
	}
	sse, err := s.DefaultSSE(r.Bucket)
	if err != nil {
		return err
	}
	if sse.KeyID, err = s.cfg.KMSNames.ParseKeyID(sse.KeyID); err != nil {
		return err
	}
	change.Documents[object.DocumentReplicaBy] = []byte(r.Principal.ID)
	return s.cfg.Authorizer.AuthorizeMasterKey(r.Access, policy.KMSDecrypt, sse).Err
}

// releaseReplicationTargets removes the targets that were used only by this bucket's rules. It logs
// failures instead of returning them, because the rules have already been deleted.
func (s *Service) releaseReplicationTargets(ctx context.Context, b *object.BucketInfo) {
	config := s.Rules(b).Replicas
	if config == nil || s.cfg.Replicas == nil {
		return
	}
	for i := range config.Rules {
		if err := s.cfg.Replicas.Release(ctx, object.ReplicationTarget(b, &config.Rules[i])); err != nil {
			s.cfg.Logger.Warn("cannot remove the target of a deleted replication rule", "bucket", b.Name, "error", err)
		}
	}
}

// settingReplicationAuthor is the name of the bucket document that stores the JSON encoding of
// ReplicationAuthor.
const settingReplicationAuthor = "replication-author"

// ReplicationAuthor records the caller that set the replication rules of a bucket.
type ReplicationAuthor struct {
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

// recordAuthor adds a document to change that identifies the caller as the author of the new
// replication rules.
func recordAuthor(r *Request, change *object.BucketChange) (err error) {
	author := ReplicationAuthor{
		RulesDigest: sha256Hex(change.Documents[settingReplication]),
		Caller:      r.Principal.Reference(),
		Request:     map[string][]string{},
	}
	for _, key := range authorRequestKeys {
		author.Request[key] = r.Access.Resolver.ConditionKey(key, authz.ConditionInput{})
	}
	change.Documents[settingReplicationAuthor], err = json.Marshal(author)
	return err
}

// loadReplicationAuthor returns the author of a bucket's replication rules. It returns nil if the
// bucket has no rules, or if they were stored by a release that did not record authors.
func (s *Service) loadReplicationAuthor(b *object.BucketInfo) *ReplicationAuthor {
	rules, doc := b.Documents[settingReplication], b.Documents[settingReplicationAuthor]
	if len(rules) == 0 {
		return nil
	}
	author := new(ReplicationAuthor)
	if err := json.Unmarshal(doc, author); err != nil && len(doc) > 0 {
		s.cfg.Logger.Error("cannot replicate objects because the stored replication configuration is corrupt; save it again",
			"bucket", b.Name, "error", err)
		return new(ReplicationAuthor) // matches no account
	}
	if author.RulesDigest != sha256Hex(rules) {
		s.cfg.Logger.Info("permissions are not checked for replication rules saved by an earlier release; save the rules again",
			"bucket", b.Name)
		return nil
	}
	return author
}
