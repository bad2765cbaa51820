package s3

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"holdfast/api/s3/s3xml"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// getObject implements GetObject.
func (c *call) getObject() error { return c.serveObject(c.s.cfg.Engine.Get) }

// headObject implements HeadObject.
func (c *call) headObject() error { return c.serveObject(c.s.cfg.Engine.Head) }

// serveObject opens an object with the engine's Get or Head method and writes the response.
func (c *call) serveObject(open openFunc) error {
	req, err := c.parseGetRequest()
	if err != nil {
		return err
	}
	if c.header(ciphertext.Header) != "" {
		return c.serveCiphertext(req.VersionID)
	}
	over, err := c.parseResponseOverrides()
	if err != nil {
		return err
	}
	rd, err := c.openRange(open, req)
	if err != nil {
		return err
	}
	defer rd.Close()
	if err := c.reauthorizeObject(&rd.Info); err != nil {
		return err
	}
	if c.r.Method != head || c.wantsChecksum() { // a HEAD without a checksum reveals nothing about the plaintext
		if err := c.authorizeMasterKey(policy.KMSDecrypt, rd.SSE); err != nil {
			return err
		}
	}
	h := newHeaders(c.w.Header())
	c.setObjectHeaders(&h, rd, over)
	status := http.StatusOK
	if rd.Ranged {
		status = http.StatusPartialContent
	}
	c.w.status = status
	c.publishAccessEvent(&rd.Info, c.accessEventName())
	if c.r.Method == head {
		c.w.WriteHeader(status)
		return nil
	}
	n, err := rd.WriteTo(c.ctx, c.w)
	switch {
	case err != nil:
		return err
	case n != rd.Length:
		return fmt.Errorf("s3: short write of object data: wrote %d of %d bytes", n, rd.Length)
	case !c.w.started:
		c.w.WriteHeader(status)
	}
	return nil
}

// parseGetRequest builds the engine request for a GET or HEAD.
func (c *call) parseGetRequest() (object.GetRequest, error) {
	req := object.GetRequest{Bucket: c.bucket, Key: c.key}
	var err error
	if req.VersionID, err = c.versionID(); err != nil {
		return req, err
	}
	if err := c.parseReadEncryption(); err != nil {
		return req, err
	}
	req.Customer, req.Checksums = c.customer, c.wantsChecksum()
	req.Condition = c.parseReadCondition("")
	if v := c.r.Header["Range"]; len(v) == 1 {
		req.Range = parseRange(v[0])
	}
	if c.query.has("partNumber") {
		if req.PartNumber, err = s3xml.ParsePartNumber(c.query.get("partNumber")); err != nil {
			return req, err
		}
		if req.Range != nil {
			return req, badRequest("Cannot specify both Range header and partNumber query parameter")
		}
	}
	return req, nil
}

// versionID returns the versionId query parameter. As on AWS, it must not be empty if present.
func (c *call) versionID() (string, error) {
	v := c.query.get("versionId")
	if v == "" && c.query.has("versionId") {
		return "", invalidArgumentValue("versionId", "", "Version id cannot be the empty string")
	}
	if len(v) > maxVersionID {
		return "", invalidArgumentValue("versionId", v, "Invalid version id specified")
	}
	return v, nil
}

// headerOverride is a response header whose value replaces the default.
type headerOverride struct{ header, value string }

var overridable = []struct{ argument, header string }{
	{"response-content-type", "Content-Type"},
	{"response-content-language", "Content-Language"},
	{"response-expires", "Expires"},
	{"response-cache-control", "Cache-Control"},
	{"response-content-disposition", "Content-Disposition"},
	{"response-content-encoding", "Content-Encoding"},
}

// parseResponseOverrides parses the response-* query parameters. They require a signed request,
// because otherwise any link could change how browsers interpret a public object.
func (c *call) parseResponseOverrides() ([]headerOverride, error) {
	if len(c.query) == 0 {
		return nil, nil
	}
	var list []headerOverride
	for _, o := range overridable {
		if !c.query.has(o.argument) {
			continue
		}
		if c.identity.Anonymous {
			return nil, badRequest("Request specific response headers cannot be used for anonymous GET requests.")
		}
		v := c.query.get(o.argument)
		if !validHeaderValue(v) {
			return nil, badArgument("%s contains characters that are not valid in a header.", o.argument)
		}
		list = append(list, headerOverride{o.header, v})
	}
	return list, nil
}

// setObjectHeaders sets the response headers for an opened object.
func (c *call) setObjectHeaders(h *headers, rd *object.Reader, overrides []headerOverride) {
	h.set("Content-Length", itoa(rd.Length))
	h.set("Accept-Ranges", "bytes")
	if rd.Ranged && rd.Length > 0 {
		h.set("Content-Range", formatContentRange(rd.First, rd.Length, rd.Size))
	}
	if c.wantsChecksum() && (rd.Length == rd.Size || c.query.has("partNumber")) {
		setChecksumHeaders(h, rd.Checksum) // clients verify the checksum, so it must cover exactly the bytes sent
	}
	if rd.Parts > 0 && c.query.has("partNumber") {
		h.set("x-amz-mp-parts-count", strconv.Itoa(rd.Parts))
	}
	c.setValidatorHeaders(h, &rd.Info)
	if !c.query.has("versionId") {
		c.setExpirationHeader(h, &object.PutResult{Size: rd.Size, Tags: rd.Tags, Modified: rd.Modified})
	}
	if _, typed := rd.Headers["Content-Type"]; !typed {
		h.set("Content-Type", "binary/octet-stream")
	}
	for name, v := range rd.Headers {
		h.set(name, v)
	}
	for _, o := range overrides {
		h.set(o.header, o.value)
	}
	for name, v := range rd.Metadata {
		h.set("x-amz-meta-"+name, v)
	}
	if n := countTags(rd.Tags); n > 0 {
		h.set("x-amz-tagging-count", strconv.Itoa(n))
	}
	if rd.StorageClass != "" && rd.StorageClass != "STANDARD" {
		h.set("x-amz-storage-class", rd.StorageClass)
	}
	// Clients do not download an object in an archive storage class unless it is marked as
	// restored.
	if rd.StorageClass == "GLACIER" || rd.StorageClass == "DEEP_ARCHIVE" {
		h.set("x-amz-restore", `ongoing-request="false"`)
	}
	if rd.Replication != "" {
		h.set("x-amz-replication-status", rd.Replication)
	}
	if rd.ReplicationError != "" {
		h.set("x-holdfast-replication-error", rd.ReplicationError)
	}
	setLockHeaders(h, &rd.Protection)
	c.setEncryptionHeaders(h, rd.SSE)
	c.setSandboxHeader()
}

// wantsChecksum reports whether a GET or HEAD requests the checksum of the plaintext.
func (c *call) wantsChecksum() bool {
	return strings.EqualFold(c.header(headerChecksumMode), "ENABLED")
}

// setValidatorHeaders sets the headers that identify a version, such as ETag and Last-Modified.
// They are also sent with a 304 response.
func (c *call) setValidatorHeaders(h *headers, info *object.Info) {
	h.set("ETag", quoteETag(info.ETag))
	h.set("Last-Modified", info.Modified.UTC().Format(http.TimeFormat))
	if info.VersionID != "" {
		h.set("x-amz-version-id", info.VersionID)
	}
	if info.DeleteMarker {
		h.set("x-amz-delete-marker", "true")
	}
}

// openRange opens the object and evaluates If-Range, which the engine does not support. The engine
// returns the object's metadata even with some errors, such as InvalidRange and NotModified.
// openRange uses that metadata to evaluate If-Range and to set the response headers.
func (c *call) openRange(open openFunc, req object.GetRequest) (*object.Reader, error) {
	rd, err := open(c.ctx, req)
	ifRange := c.r.Header["If-Range"]
	switch {
	case err == nil && (req.Range == nil || len(ifRange) == 0 || ifRangeMatches(firstValue(ifRange), &rd.Info)):
		return rd, nil
	case err == nil:
		rd.Close()
		req.Range = nil
		return open(c.ctx, req)
	case rd == nil:
	case kind.Is(err, kind.NotModified):
		h := newHeaders(c.w.Header())
		c.setValidatorHeaders(&h, &rd.Info)
		for _, name := range []string{"Cache-Control", "Expires"} {
			if v := rd.Headers[name]; v != "" {
				h.set(name, v)
			}
		}
	case kind.Is(err, kind.InvalidRange):
		if isSuffixOfEmptyObject(req.Range, rd.Size) || len(ifRange) > 0 && !ifRangeMatches(firstValue(ifRange), &rd.Info) {
			req.Range = nil
			return open(c.ctx, req)
		}
		c.errorHeaders = append(c.errorHeaders, headerOverride{"Content-Range", "bytes */" + itoa(rd.Size)})
		err = kind.WithDetails(err, "ActualObjectSize", itoa(rd.Size))
	case kind.Is(err, kind.InvalidPartNumber):
		err = kind.WithDetails(err, "ActualPartCount", strconv.Itoa(max(rd.Parts, 1)))
	default:
		c.addDeleteMarkerHeaders(&rd.Info)
	}
	return nil, err
}

// ifRangeMatches reports whether an If-Range value matches the object (RFC 9110, section 13.1.5).
// The value is either a strong ETag or the exact modification time.
func ifRangeMatches(value string, info *object.Info) bool {
	if t, err := http.ParseTime(value); err == nil {
		return info.Modified.Unix() == t.Unix()
	}
	return s3xml.UnquoteETag(value) == info.ETag
}
