package s3

import (
	"bytes"
	"context"
	"crypto/tls"
	"net/http"
	"net/url"

	"holdfast/api/accesslog"
	"holdfast/bucket/acl"
	"holdfast/bucket/logging"
	"holdfast/bucket/notification"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/seal"
)

func defaultLogging(*object.BucketInfo) (xmlio.Writable, error) { return &logging.Config{}, nil }

// onPutLogging checks the target bucket of a new logging configuration. As on AWS, the permission
// to write to that bucket is checked only at delivery, so it can be granted later.
func onPutLogging(c *call, b *object.BucketInfo, setting xmlio.Writable, change *object.BucketChange) error {
	config := setting.(*logging.Config)
	if config.Bucket == "" {
		change.Documents[settingLogging] = nil
		return nil
	}
	source := c.s.logSource(b.Name, b.Owner)
	d, err := c.s.newLogDeliveryCall(c.ctx, config, source, b.Owner, config.Key(source, c.start, c.start, c.id))
	if err != nil || len(config.Grants) == 0 {
		return err
	}
	for i := range config.Grants {
		if u := &config.Grants[i].User; u.ID != "" {
			known, ok := grantees{c.s}.ByID(u.ID)
			if !ok {
				return kind.WithDetails(badArgument("Invalid id"), "ArgumentName", "CanonicalUser/ID", "ArgumentValue", u.ID)
			}
			*u = known
		}
	}
	change.Documents[settingLogging] = []byte(xmlio.Marshal(config))
	r, target := c.s.rulesFor(d.cachedBucket), c.s.authzBucket(d.cachedBucket)
	// Any upload that sets ACL grants requires s3:PutObjectAcl.
	if err := c.authorizeResource(policy.PutObjectAcl, policy.Resource{Bucket: config.Bucket, Key: d.key, BucketOwner: r.account}, &target, false); err != nil {
		return err
	}
	if err := r.ownership.CheckACLsEnabled(); err != nil {
		return err
	}
	return r.block.CheckACL(&acl.List{Grants: config.Grants})
}

func (s *Server) logSource(bucket, owner string) logging.Source {
	return logging.Source{Account: s.accountID(owner), Region: s.cfg.Region, Bucket: bucket}
}

// newLogDeliveryCall returns a synthetic PutObject call made on behalf of the log delivery service.
// It returns an error if the target bucket does not exist or has a different owner. The call never
// crosses the network, so policies treat it as a TLS request.
func (s *Server) newLogDeliveryCall(ctx context.Context, config *logging.Config, source logging.Source, owner, key string) (*call, error) {
	r := &http.Request{Method: put, URL: &url.URL{}, Header: http.Header{"Content-Type": {"text/plain"}}, TLS: &tls.ConnectionState{Version: tls.VersionTLS13}}
	c := &call{s: s, r: r, ctx: ctx, id: newRequestID(), route: &route{op: opPutObject}, target: target{levelObject, config.Bucket, key}, identity: sigv4.Identity{Anonymous: true}}
	b, err := c.bucketInfo()
	switch {
	case kind.Is(err, kind.NoSuchBucket) || kind.Is(err, kind.InvalidBucketName):
		return nil, kind.New(kind.InvalidLogTarget, "The target bucket for logging does not exist")
	case err != nil:
		return nil, err
	case b.Owner != owner:
		return nil, kind.New(kind.InvalidLogTarget, "The owner for the bucket to be logged and the target bucket must be the same.")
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
	own := c.s.authzBucket(c.cachedBucket)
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
	source := s.logSource(batch.Bucket, batch.Owner)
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
	a, err := c.parseAttributes()
	if err != nil {
		return err
	}
	if a.ACL, err = c.logObjectACL(batch.Config.Grants); err != nil {
		return err
	}
	conf, err := c.bucketEncryption()
	if err != nil {
		return err
	}
	sse := bucketSSE(conf)
	if sse.Method == seal.SSEKMS { // no KMS permission check: the owner chose this key for the whole bucket
		if sse.KeyID, err = s.cfg.KMSNames.ParseKeyID(sse.KeyID); err != nil {
			return err
		}
	}
	text := batch.Bytes()
	_, err = s.cfg.Engine.Put(ctx, object.PutRequest{
		Bucket: c.bucket, Key: c.key, Body: bytes.NewReader(text), Size: int64(len(text)), SSE: sse, Condition: object.Condition{IfNoneMatch: "*"}, Attributes: a,
		Events: c.eventsFunc(c.key, notification.ObjectCreatedPut, ""),
	})
	if kind.Is(err, kind.PreconditionFailed) { // an earlier attempt succeeded, but its response was lost
		return nil
	}
	return err
}

// logObjectACL returns the ACL for a log object, or nil if the object is private to the bucket
// owner. If the bucket no longer allows the grants, they are dropped so that the log can still be
// delivered.
func (c *call) logObjectACL(grants []acl.Grant) ([]byte, error) {
	b, err := c.bucketInfo()
	if err != nil {
		return nil, err
	}
	r := c.s.rulesFor(b)
	if len(grants) == 0 || !r.aclsEnabled() {
		return nil, nil
	}
	l, err := c.s.parseStoredACL(nil, b.Owner)
	if err != nil {
		return nil, err
	}
	if l.Add(grants...); r.block.CheckACL(l) != nil {
		return nil, nil
	}
	return []byte(xmlio.Marshal(l)), nil
}
