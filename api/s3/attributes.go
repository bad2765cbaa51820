package s3

import (
	"net/http"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3xml"
	"holdfast/bucket/notification"
	"holdfast/identity/policy"
	"holdfast/object"
)

// getObjectAttributes implements GetObjectAttributes.
func (c *call) getObjectAttributes() error {
	wanted, err := params.RequestedAttributes(c.r.Header)
	if err != nil {
		return err
	}
	req := object.GetRequest{Bucket: c.bucket, Key: c.key}
	if req.VersionID, err = c.query.VersionID(); err != nil {
		return err
	}
	if err := c.keys.ParseRead(c.r.Header); err != nil {
		return err
	}
	plaintext := wanted["Checksum"] || wanted["ObjectParts"] // both attributes reveal checksums of the plaintext
	req.Customer, req.WithParts, req.Checksums = c.keys.Customer, wanted["ObjectParts"], plaintext
	limit, after, err := params.PartsPage(c.r.Header)
	if err != nil {
		return err
	}
	rd, err := c.s.cfg.Engine.Head(c.ctx, req)
	if err != nil {
		return err
	}
	defer rd.Close()
	if err := c.reauthorizeObject(&rd.Info); err != nil {
		return err
	}
	if plaintext {
		if err := c.authorizeMasterKey(policy.KMSDecrypt, rd.SSE); err != nil {
			return err
		}
	}
	c.publishAccessEvent(&rd.Info, notification.ObjectAccessedAttributes)
	h := newHeaders(c.w.Header())
	h.set("Last-Modified", rd.Modified.UTC().Format(http.TimeFormat))
	c.w.setVersionHeader(rd.VersionID)
	doc := s3xml.ObjectAttributes{Wanted: wanted, Object: &rd.Info, Checksum: rd.Checksum, Parts: rd.PartList, Marker: after, MaxParts: limit}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}
