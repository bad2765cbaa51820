package s3

import (
	"net/http"

	"holdfast/api/s3/bucketconfig"
	"holdfast/object"
)

// settingRequest returns the request for the bucket setting that the route's sub-resource selects.
func (c *call) settingRequest(b *object.BucketInfo, body string) *bucketconfig.Request {
	return &bucketconfig.Request{
		Setting: c.route.query, Bucket: b, Header: c.r.Header, Body: body, Principal: c.principal,
		Access: c.authzRequest(), Source: c.eventSource(b), ResponseHeader: c.w.Header(),
	}
}

func (c *call) getSetting(b *object.BucketInfo) error {
	doc, contentType, err := c.s.buckets.Get(c.ctx, c.settingRequest(b, ""))
	if err == nil {
		c.send(http.StatusOK, []string{contentType}, doc)
	}
	return err
}

func (c *call) putSetting() error {
	limit, needsChecksum, err := bucketconfig.BodyLimit(c.route.query, c.payload.DecodedLength)
	if err != nil {
		return err
	}
	mode := checksumOptional
	if needsChecksum {
		mode = checksumRequired
	}
	body, err := c.readBody(limit, mode)
	if err != nil {
		return err
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	status, err := c.s.buckets.Put(c.ctx, c.settingRequest(b, body))
	if err != nil {
		return c.rewordSchemaError(err)
	}
	c.w.sendEmpty(status)
	return nil
}

func (c *call) deleteSetting(b *object.BucketInfo) error {
	status, err := c.s.buckets.Delete(c.ctx, c.settingRequest(b, ""))
	if err == nil {
		c.w.sendEmpty(status)
	}
	return err
}
