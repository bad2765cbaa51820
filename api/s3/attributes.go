package s3

import (
	"net/http"
	"sort"
	"strconv"
	"strings"

	"holdfast/bucket/notification"
	"holdfast/identity/policy"
	"holdfast/internal/xmlio"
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
	plaintext := wanted["Checksum"] || wanted["ObjectParts"] // both reveal checksums of the plaintext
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
	x := xmlio.New(min(smallXMLWriter+256*min(limit, len(rd.PartList)), maxListWriter))
	defer x.Free()
	x.Root("GetObjectAttributesResponse")
	if wanted["ETag"] {
		x.Elem("ETag", rd.ETag) // unquoted, unlike in other responses
	}
	if wanted["Checksum"] && rd.Checksum != nil {
		x.Open("Checksum")
		sum := *rd.Checksum
		sum.Value, _, _ = strings.Cut(sum.Value, "-") // unlike other responses, omit the part count
		writeChecksum(x, &sum)
		x.Close("Checksum")
	}
	if len(rd.PartList) > 0 {
		writeParts(x, rd.PartList, limit, after)
	}
	if wanted["StorageClass"] {
		x.Elem("StorageClass", storageClass(rd.StorageClass))
	}
	if wanted["ObjectSize"] {
		x.Number("ObjectSize", rd.Size)
	}
	x.Close("GetObjectAttributesResponse")
	c.sendXML(http.StatusOK, x)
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

// writeParts writes one page of an object's parts to the XML response.
func writeParts(x *xmlio.Writer, parts []object.PartInfo, limit, after int) {
	x.Open("ObjectParts")
	x.Number("PartsCount", int64(len(parts)))
	from := sort.Search(len(parts), func(i int) bool { return parts[i].Number > after })
	page := parts[from:min(from+limit, len(parts))]
	x.Number("PartNumberMarker", int64(after))
	if n := len(page); n > 0 {
		x.Number("NextPartNumberMarker", int64(page[n-1].Number))
	}
	x.Number("MaxParts", int64(limit))
	x.Boolean("IsTruncated", from+len(page) < len(parts))
	for i := range page {
		p := &page[i]
		x.Open("Part")
		x.Number("PartNumber", int64(p.Number))
		x.Number("Size", p.Size)
		writePartChecksum(x, p.Checksum)
		x.Close("Part")
	}
	x.Close("ObjectParts")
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
