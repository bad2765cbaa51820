package s3

import (
	"net/http"
	"strconv"
	"strings"

	"holdfast/api/s3/s3xml"
	"holdfast/bucket/notification"
	"holdfast/identity/policy"
	"holdfast/object"
)

// getObjectAttributes implements GetObjectAttributes.
func (c *call) getObjectAttributes() error {
	wanted, err := c.requestedAttributes()
	if err != nil {
		return err
	}
	req := object.GetRequest{Bucket: c.bucket, Key: c.key}
	if req.VersionID, err = c.versionID(); err != nil {
		return err
	}
	if err := c.parseReadEncryption(); err != nil {
		return err
	}
	plaintext := wanted["Checksum"] || wanted["ObjectParts"] // both attributes reveal checksums of the plaintext
	req.Customer, req.WithParts, req.Checksums = c.customer, wanted["ObjectParts"], plaintext
	limit, after, err := c.parsePartsPage()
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
	if rd.VersionID != "" {
		h.set("x-amz-version-id", rd.VersionID)
	}
	doc := s3xml.ObjectAttributes{Wanted: wanted, Object: &rd.Info, Checksum: rd.Checksum, Parts: rd.PartList, Marker: after, MaxParts: limit}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

// parsePartsPage returns the maximum number of parts to list and the part number to start after.
func (c *call) parsePartsPage() (limit, after int, err error) {
	limit = object.MaxListKeys
	if v := c.header("X-Amz-Max-Parts"); v != "" {
		if limit, err = strconv.Atoi(v); err != nil || limit < 0 {
			return 0, 0, invalidArgumentValue("x-amz-max-parts", v, "Argument x-amz-max-parts must be an integer between 0 and 2147483647")
		}
		limit = min(limit, object.MaxListKeys)
	}
	if v := c.header("X-Amz-Part-Number-Marker"); v != "" {
		if after, err = strconv.Atoi(v); err != nil || after < 0 {
			return 0, 0, invalidArgumentValue("x-amz-part-number-marker", v, "Argument x-amz-part-number-marker must be an integer between 0 and 2147483647")
		}
	}
	return limit, after, nil
}

func (c *call) requestedAttributes() (map[string]bool, error) {
	wanted := map[string]bool{}
	for _, v := range c.r.Header["X-Amz-Object-Attributes"] {
		for name := range strings.SplitSeq(v, ",") {
			switch name = strings.TrimSpace(name); name {
			case "ETag", "Checksum", "ObjectParts", "StorageClass", "ObjectSize":
				wanted[name] = true
			default:
				return nil, badArgument("Invalid attribute name specified.")
			}
		}
	}
	if len(wanted) == 0 {
		return nil, badRequest("The x-amz-object-attributes header specifying the attributes to be retrieved is either missing or empty")
	}
	return wanted, nil
}
