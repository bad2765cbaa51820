package s3

import (
	"encoding/base64"
	"net/http"
	"strings"

	"holdfast/api/s3/s3xml"
	"holdfast/internal/kind"
	"holdfast/object"
)

// parseListing parses the query parameters common to both versions of ListObjects.
func (c *call) parseListing() (s3xml.Listing, error) {
	l := s3xml.Listing{Bucket: c.bucket, Prefix: c.query.get("prefix"), Delimiter: c.query.get("delimiter")}
	var err error
	if l.MaxKeys, _, err = c.parsePageSize("max-keys", object.MaxListKeys); err != nil {
		return l, err
	}
	l.EncodeKeys, err = c.parseEncodingType()
	return l, err
}

func (c *call) parseEncodingType() (bool, error) {
	v := c.query.get("encoding-type")
	if v == "url" || !c.query.has("encoding-type") {
		return v == "url", nil
	}
	return false, invalidArgumentValue("encoding-type", v, "Invalid Encoding Method specified in Request")
}

// fetchPage loads one page of results into l. If l.MaxKeys is zero, it only checks that the bucket
// exists.
func (c *call) fetchPage(l *s3xml.Listing, after string, afterPrefix bool) (err error) {
	if l.MaxKeys == 0 {
		_, err = c.bucketInfo()
		return err
	}
	l.Page, err = c.s.cfg.Engine.List(c.ctx, object.ListRequest{Bucket: c.bucket, Prefix: l.Prefix, Delimiter: l.Delimiter,
		After: after, AfterPrefix: afterPrefix, Limit: l.MaxKeys})
	return err
}

// listObjects implements ListObjects (version 1). The marker may be a common prefix from the
// previous page.
func (c *call) listObjects() error {
	l, err := c.parseListing()
	if err != nil {
		return err
	}
	l.Owners = c.displayOwner
	marker := c.query.get("marker")
	after, isPrefix := positionAfterMarker(marker, l.Prefix, l.Delimiter)
	if err := c.fetchPage(&l, after, isPrefix); err != nil {
		return err
	}
	doc := s3xml.ListObjects{Listing: l, Marker: marker}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

// listObjectsV2 implements ListObjectsV2, which paginates with an opaque token.
func (c *call) listObjectsV2() error {
	l, err := c.parseListing()
	if err != nil {
		return err
	}
	if c.query.get("fetch-owner") == "true" {
		l.Owners = c.displayOwner
	}
	token, startAfter := c.query.get("continuation-token"), c.query.get("start-after")
	after, afterPrefix := startAfter, false
	// An empty token is rejected. Otherwise a client that lost its token would loop forever.
	if c.query.has("continuation-token") {
		if after, afterPrefix, err = parseToken(token); err != nil {
			return err
		}
	}
	if err := c.fetchPage(&l, after, afterPrefix); err != nil {
		return err
	}
	if l.Details, err = c.objectDetails(l.Page.Entries); err != nil {
		return err
	}
	doc := s3xml.ListObjectsV2{Listing: l, Token: token, StartAfter: startAfter}
	if n := len(l.Page.Entries); l.Page.More && n > 0 {
		doc.NextToken = formatToken(&l.Page.Entries[n-1])
	}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}

// positionAfterMarker returns the position at which a listing resumes. If the marker falls within a
// common prefix, it returns that prefix and true, which makes the listing skip all keys under the
// prefix.
func positionAfterMarker(marker, prefix, delimiter string) (after string, isPrefix bool) {
	rest, ok := strings.CutPrefix(marker, prefix)
	if !ok || delimiter == "" {
		return marker, false
	}
	i := strings.Index(rest, delimiter)
	if i < 0 {
		return marker, false
	}
	return marker[:len(prefix)+i+len(delimiter)], true
}

// formatToken returns the continuation token for e: the base64url encoding of a type byte ('k' for
// a key, 'p' for a common prefix) followed by the key.
func formatToken(e *object.ListEntry) string {
	entryType := "k"
	if e.CommonPrefix {
		entryType = "p"
	}
	return base64.RawURLEncoding.EncodeToString([]byte(entryType + e.Key))
}

func parseToken(s string) (after string, afterPrefix bool, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(raw) < 2 || raw[0] != 'k' && raw[0] != 'p' {
		return "", false, kind.WithDetails(invalidTokenError(), "ArgumentName", "continuation-token")
	}
	return string(raw[1:]), raw[0] == 'p', nil
}
