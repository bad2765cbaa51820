package s3

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/bucket/lock"
	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/bucket/versioning"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// headerReplica is sent by clusters that replicate to this one. It has two uses.
//
// In a PUT request, it describes a version (see object.EncodeReplica). The response header is
// replicaDone if the version is stored. Otherwise it is the number of the first missing part.
//
// In other requests, it queries whether this cluster accepts replicas from the caller. The response
// header is replicaDone if it does, and replicaRefused if the caller used a user's credentials.
const (
	headerReplica  = "X-Holdfast-Replica"
	replicaDone    = "done"
	replicaRefused = "refused"
)

// putReplica stores a version from another cluster. The sender can omit the body to find out
// whether it needs to send the data.
func (c *call) putReplica() error {
	if c.sourceCluster == nil {
		return c.rejectUserReplica()
	}
	data, err := c.openTransferBody()
	if err != nil {
		return err
	}
	r, err := object.ParseReplica(c.bucket, c.key, c.header(headerReplica), data)
	if err != nil {
		return err
	}
	if r.Sealed == nil && c.payload.DecodedLength > object.MaxPutSize {
		return standardError(kind.EntityTooLarge)
	}
	if err := c.applyUploadRulesToReplica(r); err != nil {
		return err
	}
	event, marker := notification.ObjectCreatedPut, ""
	if r.DeleteMarker {
		event, marker = "", notification.ObjectRemovedMarker
	}
	r.Events = func(b *object.BucketInfo) *metapb.Outgoing { return c.notificationSubscribers(b, c.key, event, marker) }
	missing, err := c.s.cfg.Engine.AcceptReplica(c.ctx, r)
	if err != nil {
		return err
	}
	c.sendTransferState(headerReplica, missing)
	return nil
}

// openTransferBody opens the request body of a version that is sent by another cluster. It returns
// nil if the request has no body.
func (c *call) openTransferBody() (io.Reader, error) {
	switch {
	case c.payload.DecodedLength > ciphertext.MaxBodySize:
		return nil, standardError(kind.EntityTooLarge)
	case c.payload.DecodedLength <= 0:
		return nil, nil
	}
	body, _, _, err := c.openContent()
	return body, err
}

// sendTransferState sends a 200 response in which the given header holds the number of the first
// missing part, or replicaDone if missing is 0.
func (c *call) sendTransferState(header string, missing int) {
	h := newHeaders(c.w.Header())
	h.set(header, replicaDone)
	if missing > 0 {
		h.set(header, strconv.Itoa(missing))
	}
	c.sendEmpty(http.StatusOK)
}

// applyUploadRulesToReplica validates a replica and applies the bucket's defaults as for a normal
// upload. The replica keeps its version ID, modification time, ETag and locks. Its retention is
// extended if it is shorter than the bucket's default.
func (c *call) applyUploadRulesToReplica(r *object.Replica) error {
	r.LiftLocks = c.sourceCluster.LiftLocks
	if r.DeleteMarker {
		return nil
	}
	for name := range r.Metadata { // these names were not validated by net/http
		if !validHeaderName(name) {
			return badArgument("The name of a metadata header contains invalid characters.")
		}
	}
	a := object.Attributes{Protection: r.Protection}
	if err := parseObjectHeaders(&a, uploadHeaders(&r.Attributes)); err != nil {
		return err
	}
	r.Attributes = a
	conf, err := c.bucketEncryption()
	if err != nil {
		return err
	}
	if r.Sealed != nil { // SSE-C takes precedence over the default encryption
		c.applySSECBlock(r.Sealed, conf)
	} else if byDefault := bucketSSE(conf); byDefault.Method != 0 {
		r.SSE = byDefault
	}
	if r.SSE.Method == seal.SSEKMS {
		if r.SSE.KeyID, err = c.s.cfg.KMSNames.ParseKeyID(r.SSE.KeyID); err != nil {
			return err
		}
	}
	b, err := c.bucketInfo()
	if err != nil || !b.ObjectLock {
		return err
	}
	least, err := defaultRetention(b, c)
	if least.Mode != lock.NoMode {
		r.MinRetention = toStoredRetention(least)
	}
	return err
}

// uploadHeaders returns the request headers that an upload would need in order to produce the given
// attributes.
func uploadHeaders(attrs *object.Attributes) http.Header {
	h := http.Header{headerStorageClass: {attrs.StorageClass}, headerTagging: {attrs.Tags}}
	for _, name := range storedHeaders {
		h[name] = []string{attrs.Headers[name]}
	}
	for name, v := range attrs.Metadata {
		h[prefixMeta+name] = []string{v}
	}
	return h
}

// Event names used for replication.
const (
	replicaPut     = object.ReplicaEvent + "Put"
	replicaChanged = object.ReplicaEvent + "Changed"
	replicaMarker  = object.ReplicaEvent + "DeleteMarker"
	// eventLock is the event for a change of retention or legal hold. S3 defines no notification
	// for such changes.
	eventLock = "ObjectLock:Put"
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
func onPutReplication(c *call, b *object.BucketInfo, setting xmlio.Writable, change *object.BucketChange) error {
	if versioningState(b) != versioning.Enabled {
		return badRequest("Versioning must be 'Enabled' on the bucket to apply a replication configuration")
	}
	change.IfRevision = b.Revision // fail if versioning changes concurrently
	config, used, existing, encrypted := setting.(*replication.Config), false, false, false
	for i := range config.Rules {
		if !config.Rules[i].Enabled {
			continue
		}
		used, existing = true, existing || config.Rules[i].ExistingObjects == replication.On
		encrypted = encrypted || config.Rules[i].KMSEncrypted == replication.On
		name, found := config.Rules[i].Destination.TargetName(), ""
		if c.s.cfg.Replicas != nil {
			var err error
			if found, err = c.s.cfg.Replicas.Find(c.ctx, name); err != nil {
				return err
			}
		}
		switch {
		case found == "" && name == "":
			return badRequest("Destination bucket must exist. This server has either no replication target or several. If it has several, select one in the ARN: arn:aws:s3::TARGET:BUCKET. An operator can define targets with: holdfast admin target add NAME --kind s3")
		case found == "":
			return badRequest("Destination bucket must exist. This server has no target %q for replication. An operator can define it with: holdfast admin target add %s --kind s3", name, plaintext.ShellWord(name, "NAME"))
		case name == "":
			change.Documents[object.DocumentReplicaStore] = []byte(found)
		}
		if err := c.authorizeTarget(c.s.cfg.Replicas, b, found, config.Rules[i].Destination.BucketName()); err != nil {
			return err
		}
		if err := c.authorizeReplicationRule(b, &config.Rules[i]); err != nil {
			return err
		}
	}
	if err := c.recordAuthor(change); err != nil {
		return err
	}
	change.Documents[object.DocumentReplicaBy] = nil
	if encrypted {
		if err := c.recordKMSPrincipal(b, change); err != nil {
			return err
		}
	}
	if !used {
		return nil
	}
	return c.s.cfg.Replicas.Begin(c.ctx, c.bucket, existing)
}

// authorizeTarget checks that both the caller's account and the bucket owner may use a target. The
// check is needed because rules run with the target's credentials. For replication, destBucket is
// the destination bucket. For events, it is empty.
func (c *call) authorizeTarget(targets interface {
	Permit(ctx context.Context, name, account, destBucket string) error
}, b *object.BucketInfo, target, destBucket string) error {
	if err := targets.Permit(c.ctx, target, c.principal.Account.ID, destBucket); err != nil {
		return err
	}
	return targets.Permit(c.ctx, target, c.s.accountID(b.Owner), destBucket)
}

// authorizeReplicationRule checks that the author of a rule can read the source objects and write
// to the destination bucket. The destination is evaluated as if it were a local bucket. On AWS, the
// rule's role needs these permissions and the author needs iam:PassRole.
//
// Only sample keys are checked here, in order to report mistakes early. CheckReplication enforces
// the permissions for each version.
func (c *call) authorizeReplicationRule(b *object.BucketInfo, r *replication.Rule) error {
	p := policy.Policies{Identity: c.principal.Policies, Session: c.principal.Session, Bucket: c.s.rulesFor(b).policy}
	req := policy.Request{Principal: c.principal.Principal, Time: c.s.cfg.Now()}
	keys := slices.Concat([]string{r.Filter.Prefix + "*"}, policy.DeniedKeyCandidates(&req, &p, b.Name, r.Filter.Prefix), policy.DeniedKeyCandidates(&req, &p, r.Destination.BucketName(), r.Filter.Prefix))
	for _, key := range keys {
		if err := c.authorizeReplicationKey(r, key); err != nil {
			return err
		}
	}
	return nil
}

func (c *call) authorizeReplicationKey(r *replication.Rule, key string) error {
	destination := policy.Resource{Bucket: r.Destination.BucketName(), Key: key, BucketOwner: c.principal.Account.ID}
	err := c.authorizeKeyAction(policy.GetObjectVersion, authz.ScopeKey, key)
	if err == nil {
		err = c.authorizeResource(policy.ReplicateObject, destination, nil, false)
	}
	if err == nil && (r.DeleteMarkers == replication.On || r.Legacy) {
		err = c.authorizeResource(policy.ReplicateDelete, destination, nil, false)
	}
	return err
}

// recordKMSPrincipal stores the caller as the principal that replicates SSE-KMS objects. The
// principal's kms:Decrypt permission is checked for each master key at replication time. The caller
// is therefore rejected if its permissions cannot be looked up later.
func (c *call) recordKMSPrincipal(b *object.BucketInfo, change *object.BucketChange) error {
	if !c.principal.IsSessionIndependent() {
		return kind.New(kind.AccessDenied, "Replication rules for SSE-KMS objects cannot be set with a session or access key that has its own policies or tags. Use IAM user credentials.")
	}
	conf, err := defaultEncryption(b)
	if err != nil {
		return err
	}
	sse := bucketSSE(conf)
	if sse.KeyID, err = c.s.cfg.KMSNames.ParseKeyID(sse.KeyID); err != nil {
		return err
	}
	change.Documents[object.DocumentReplicaBy] = []byte(c.principal.ID)
	return c.authorizeMasterKey(policy.KMSDecrypt, sse)
}

// deleteReplication implements DeleteBucketReplication.
func (c *call) deleteReplication() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: map[string][]byte{settingReplication: nil, settingReplicationAuthor: nil}}); err != nil {
		return err
	}
	c.releaseReplicationTargets(b)
	if strings.Contains(c.header("User-Agent"), "minio-go/") { // minio-go treats the standard 204 as an error
		c.sendEmpty(http.StatusOK)
		return nil
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}

// releaseReplicationTargets removes the targets that were used only by this bucket's rules. It logs
// failures instead of returning them, because the rules have already been deleted.
func (c *call) releaseReplicationTargets(b *object.BucketInfo) {
	config := c.s.rulesFor(b).replicas
	if config == nil || c.s.cfg.Replicas == nil {
		return
	}
	for i := range config.Rules {
		if err := c.s.cfg.Replicas.Release(c.ctx, object.ReplicationTarget(b, &config.Rules[i])); err != nil {
			c.s.cfg.Logger.Warn("cannot remove the target of a deleted replication rule", "bucket", c.bucket, "error", err)
		}
	}
}
