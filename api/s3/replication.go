package s3

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/bucket/lock"
	"holdfast/bucket/notification"
	"holdfast/bucket/replication"
	"holdfast/bucket/tagging"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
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
func (c *call) putReplica(b *object.BucketInfo) error {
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
		return s3err.Standard(kind.EntityTooLarge)
	}
	if err := c.applyUploadRulesToReplica(b, r); err != nil {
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
	c.w.sendTransferState(headerReplica, missing)
	return nil
}

// openTransferBody opens the request body of a version that is sent by another cluster. It returns
// nil if the request has no body.
func (c *call) openTransferBody() (io.Reader, error) {
	switch {
	case c.payload.DecodedLength > ciphertext.MaxBodySize:
		return nil, s3err.Standard(kind.EntityTooLarge)
	case c.payload.DecodedLength <= 0:
		return nil, nil
	}
	body, _, _, err := c.openContent()
	return body, err
}

// applyUploadRulesToReplica validates a replica and applies the bucket's defaults as for a normal
// upload. The replica keeps its version ID, modification time, ETag and locks. Its retention is
// extended if it is shorter than the bucket's default.
func (c *call) applyUploadRulesToReplica(b *object.BucketInfo, r *object.Replica) (err error) {
	r.LiftLocks = c.sourceCluster.LiftLocks
	if r.DeleteMarker {
		return nil
	}
	for name := range r.Metadata { // these names were not validated by net/http
		if !params.ValidHeaderName(name) {
			return s3err.BadArgument("The name of a metadata header contains invalid characters.")
		}
	}
	a := object.Attributes{Protection: r.Protection}
	if err := params.ParseObjectHeaders(&a, params.UploadHeaders(&r.Attributes)); err != nil {
		return err
	}
	// Keep the sender's order of the tags. Both clusters must compare the same text to agree on which
	// of two simultaneous changes wins.
	if tagging.EqualHeaders(r.Tags, a.Tags) {
		a.Tags = r.Tags
	}
	r.Attributes = a
	var byDefault seal.SSE
	if r.Sealed != nil { // SSE-C takes precedence over the default encryption
		err = c.s.buckets.ApplySSECBlock(b, r.Sealed)
	} else if byDefault, err = c.s.buckets.DefaultSSE(b); byDefault.Method != 0 {
		r.SSE = byDefault
	}
	if err != nil {
		return err
	}
	if err := c.s.buckets.ResolveKeyID(&r.SSE); err != nil || !b.ObjectLock {
		return err
	}
	least, err := c.s.buckets.DefaultRetention(b)
	if least.Mode != lock.NoMode {
		r.MinRetention = toStoredRetention(least)
	}
	return err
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

// CheckReplication checks that the author of the bucket's replication rules is currently allowed to
// read the given version and to replicate it to the destination bucket. If not, it returns a
// *replication.Denial. Any other error is temporary. If the rules have no recorded author, every
// version is allowed.
func (s *Server) CheckReplication(ctx context.Context, iam *access.Store, b *object.BucketInfo, version *object.Info, destination string) error {
	r := s.buckets.Rules(b)
	if r.Author == nil {
		return nil
	}
	return iam.CheckAs(ctx, &r.Author.Caller, func(who *access.Identity) error {
		if who == nil {
			return &replication.Denial{Code: replication.ReadDenied,
				Reason: "the author of the replication rules was deleted or disabled; put the rules again"}
		}
		c := &call{
			s: s, ctx: ctx, r: &http.Request{Method: get, URL: &url.URL{}}, route: &route{op: "GetObject"},
			target: target{levelObject, b.Name, version.Key}, cachedBucket: b, principal: who, recordedKeys: r.Author.Request,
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

// sendTransferState sends a 200 response in which the given header holds the number of the first
// missing part, or replicaDone if missing is 0.
func (r *response) sendTransferState(header string, missing int) {
	h := newHeaders(r.Header())
	h.set(header, replicaDone)
	if missing > 0 {
		h.set(header, strconv.Itoa(missing))
	}
	r.sendEmpty(http.StatusOK)
}
