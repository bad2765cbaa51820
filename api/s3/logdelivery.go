package s3

import (
	"bytes"
	"context"
	"crypto/tls"
	"net/http"
	"net/url"

	"holdfast/api/accesslog"
	"holdfast/bucket/logging"
	"holdfast/bucket/notification"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/object"
)

// newLogDeliveryCall returns a synthetic PutObject call made on behalf of the log delivery service.
// It returns an error if the target bucket does not exist or has a different owner. The call never
// crosses the network, so policies treat it as a TLS request.
func (s *Server) newLogDeliveryCall(ctx context.Context, config *logging.Config, source logging.Source, owner, key string) (*call, error) {
	r := &http.Request{Method: put, URL: &url.URL{}, Header: http.Header{"Content-Type": {"text/plain"}}, TLS: &tls.ConnectionState{Version: tls.VersionTLS13}}
	c := &call{
		s: s, r: r, ctx: ctx, id: newRequestID(), route: &route{op: opPutObject},
		target: target{levelObject, config.Bucket, key}, identity: sigv4.Identity{Anonymous: true},
	}
	var err error
	if c.cachedBucket, err = s.buckets.LogTarget(ctx, config, owner); err != nil {
		return nil, err
	}
	account, _ := s.cfg.Directory.Account(owner)
	c.principal = &access.Identity{
		// Use the bucket owner's account, so that it owns the log objects.
		Principal: policy.Principal{Type: policy.Service, Name: policy.LogDelivery, ID: policy.LogDelivery}, Account: account,
		Tags: map[string][]string{"aws:sourcearn": {"arn:aws:s3:::" + source.Bucket}, "aws:sourceaccount": {source.Account}},
	}
	return c, nil
}

// authorizeLogDelivery checks that the target bucket allows a call from newLogDeliveryCall.
func (c *call) authorizeLogDelivery() error {
	own := c.s.buckets.AuthzBucket(c.cachedBucket)
	granted := own.ACLsEnabled && own.ACL.AllowsLogDelivery()
	if c.authorizeResource(policy.PutObject, policy.Resource{Bucket: c.bucket, Key: c.key, BucketOwner: own.Account}, &own, granted) != nil {
		return kind.New(kind.InvalidLogTarget, "You must either provide the necessary permissions to the logging service using a bucket policy or give the log-delivery group WRITE and READ_ACP permissions to the target bucket")
	}
	return nil
}

// StoreLog writes a batch of access log records as an object. The target bucket's default
// encryption, retention, quota, events and replication apply as for any upload. The write itself is
// not logged, so a bucket can be its own log target.
func (s *Server) StoreLog(ctx context.Context, batch *accesslog.Batch) error {
	source := s.buckets.LogSource(batch.Bucket, batch.Owner)
	if batch.Key == "" {
		batch.Key = batch.Config.Key(source, batch.Day, s.cfg.Now(), newRequestID())
	}
	c, err := s.newLogDeliveryCall(ctx, batch.Config, source, batch.Owner, batch.Key)
	if err != nil {
		return err
	}
	if err := c.authorizeLogDelivery(); err != nil {
		return err
	}
	if err := c.rejectIfImporting(); err != nil {
		return err
	}
	a, err := c.parseAttributes(c.cachedBucket)
	if err != nil {
		return err
	}
	if a.ACL, err = s.buckets.LogObjectACL(c.cachedBucket, batch.Config.Grants); err != nil {
		return err
	}
	sse, err := c.s.buckets.DefaultSSE(c.cachedBucket)
	if err != nil {
		return err
	}
	// No KMS permission is checked, because the owner chose this key for the whole bucket.
	if err := s.buckets.ResolveKeyID(&sse); err != nil {
		return err
	}
	text := batch.Bytes()
	_, err = s.cfg.Engine.Put(ctx, object.PutRequest{
		Bucket: c.bucket, Key: c.key, Body: bytes.NewReader(text), Size: int64(len(text)), SSE: sse,
		Condition: object.Condition{IfNoneMatch: "*"}, Attributes: a,
		Events: c.eventsFunc(c.key, notification.ObjectCreatedPut, ""),
	})
	if kind.Is(err, kind.PreconditionFailed) { // an earlier attempt succeeded, but its response was lost
		return nil
	}
	return err
}
