package s3

import (
	"context"
	"slices"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/s3err"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/plaintext"
	"holdfast/object"
)

// Sources provides the clusters that are allowed to replicate to this one. *access.Store implements
// it.
type Sources interface {
	// LookupSource is a sigv4.Lookup for replication sources. The Who field of its result is an
	// *access.Source.
	LookupSource(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error)
	// Sources returns all replication sources.
	Sources(ctx context.Context) ([]*access.Source, error)
	// RecordRejectedSource records that a cluster tried to replicate with a user's access key, so
	// that the operator can be warned.
	RecordRejectedSource(ctx context.Context, bucket, accessKey string)
}

// authenticateSourceCluster verifies a request from a replication source. A source is not a user,
// so only authorizeSourceCluster determines its permissions.
func (c *call) authenticateSourceCluster() (err error) {
	if c.identity, c.payload, err = c.s.sourceVerifier.Verify(c.r); err != nil {
		return err
	}
	c.sourceCluster, _ = c.identity.Who.(*access.Source)
	if c.sourceCluster == nil {
		return s3err.Standard(kind.AccessDenied)
	}
	return nil
}

// sourceOperations lists the operations that a replication source may call.
var sourceOperations = []string{opListBuckets, "HeadBucket", "GetBucketVersioning", opPutObject}

// authorizeSourceCluster authorizes a request from a replication source. A source may write
// replicas to the buckets assigned to it, and make the read-only calls needed to check those
// buckets. The replica header must be signed. Presigned URLs are rejected because third parties may
// hold them.
func (c *call) authorizeSourceCluster() error {
	describes := c.header(headerReplica) != "" && c.identity.IsHeaderSigned(strings.ToLower(headerReplica))
	if c.identity.Presigned || !slices.Contains(sourceOperations, c.route.op) || c.route.op == opPutObject && !describes {
		return kind.New(kind.AccessDenied, "The credentials of replication source %s are valid only for replication requests. These requests must include a signed replica header and must not use a presigned URL.",
			c.sourceCluster.Name)
	}
	if c.route.op == opListBuckets { // the listing is filtered to the source's buckets
		return nil
	}
	b, err := c.bucketInfo()
	if err != nil && !kind.Is(err, kind.NoSuchBucket) {
		return err
	}
	if err != nil || !c.sourceCluster.CanReplicateTo(b.Name, b.Owner) {
		return kind.New(kind.AccessDenied, "The replication source %s is not authorized to replicate to this bucket. To authorize it, run on the destination cluster: holdfast admin replication source add %s --buckets %s",
			c.sourceCluster.Name, plaintext.ShellWord(c.sourceCluster.Name, "NAME"), plaintext.ShellWord(c.bucket, "BUCKET"))
	}
	return c.rejectIfImporting()
}

// rejectUserReplica rejects a replica that was sent with a user's access key, which is how release
// 0.2.0 sends replicas. The error explains what the operators of both clusters need to change.
func (c *call) rejectUserReplica() error {
	if allowed := c.authorizeKeyAction(policy.ReplicateObject, authz.ScopeKey, c.key) == nil; allowed && c.s.cfg.Sources != nil {
		c.s.cfg.Sources.RecordRejectedSource(c.ctx, c.bucket, c.identity.AccessKey)
	}
	return kind.New(kind.AccessDenied, "Replicas are accepted only from replication sources, but this access key belongs to a user. "+
		"Run on the receiving cluster: holdfast admin replication source add NAME --buckets %s. "+
		"Then run on the sending cluster, with the printed credentials: holdfast admin replication target add TARGET --url URL --target-credentials FILE", plaintext.ShellWord(c.bucket, "BUCKET"))
}

// setReplicaSupportHeader sets headerReplica in the response if the request has that header. The
// response header identifies the server as Holdfast and indicates whether the caller's credentials
// can deliver replicas.
func (c *call) setReplicaSupportHeader(h *headers) {
	switch {
	case c.header(headerReplica) == "":
	case c.sourceCluster != nil:
		h.set(headerReplica, replicaDone)
	default:
		h.set(headerReplica, replicaRefused)
	}
}

// isBucketVisible reports whether ListBuckets shows b to the caller.
func (c *call) isBucketVisible(b *object.BucketInfo) bool {
	if c.sourceCluster != nil {
		return c.sourceCluster.CanReplicateTo(b.Name, b.Owner)
	}
	return b.Owner == c.principal.Account.Canonical && c.bucketFilter.Includes(b.Name)
}
