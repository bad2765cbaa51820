package s3

import (
	"encoding/base64"
	"net/http"
	"strings"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// listing holds the parameters and the result that both versions of ListObjects share.
type listing struct {
	prefix, delimiter string
	encode            bool // percent-encode keys and prefixes
	owner             bool // include the owner of each key
	limit             int
	page              object.ListPage
}

// parseListing parses the query parameters common to both versions of ListObjects.
func (c *call) parseListing() (listing, error) {
	l := listing{prefix: c.query.get("prefix"), delimiter: c.query.get("delimiter")}
	var err error
	if l.limit, _, err = c.parsePageSize("max-keys", object.MaxListKeys); err != nil {
		return l, err
	}
	l.encode, err = c.parseEncodingType()
	return l, err
}

func (c *call) parseEncodingType() (bool, error) {
	v := c.query.get("encoding-type")
	if v == "url" || !c.query.has("encoding-type") {
		return v == "url", nil
	}
	return false, invalidArgumentValue("encoding-type", v, "Invalid Encoding Method specified in Request")
}

// fetchPage loads one page into l. With a limit of zero, it only checks that the bucket exists.
func (c *call) fetchPage(l *listing, after string, afterPrefix bool) (err error) {
	if l.limit == 0 {
		_, err = c.bucketInfo()
		return err
	}
	l.page, err = c.s.cfg.Engine.List(c.ctx, object.ListRequest{Bucket: c.bucket, Prefix: l.prefix, Delimiter: l.delimiter,
		After: after, AfterPrefix: afterPrefix, Limit: l.limit})
	return err
}

// listObjects implements ListObjects (version 1). The marker may be a common prefix from the
// previous page.
func (c *call) listObjects() error {
	l, err := c.parseListing()
	if err != nil {
		return err
	}
	l.owner = true
	marker := c.query.get("marker")
	after, rolled := positionAfterMarker(marker, l.prefix, l.delimiter)
	if err := c.fetchPage(&l, after, rolled); err != nil {
		return err
	}
	x := xmlio.New(l.sizeHint())
	defer x.Free()
	x.Root("ListBucketResult")
	x.Elem("Name", c.bucket)
	x.Key("Prefix", l.prefix, l.encode)
	x.Key("Marker", marker, l.encode)
	x.Number("MaxKeys", int64(l.limit))
	l.writeDelimiter(x)
	x.Boolean("IsTruncated", l.page.More)
	if n := len(l.page.Entries); l.page.More && l.delimiter != "" && n > 0 {
		x.Key("NextMarker", l.page.Entries[n-1].Key, l.encode)
	}
	c.writeEntries(x, &l)
	x.Close("ListBucketResult")
	c.sendXML(http.StatusOK, x)
	return nil
}

// listObjectsV2 implements ListObjectsV2, which paginates with an opaque token.
func (c *call) listObjectsV2() error {
	l, err := c.parseListing()
	if err != nil {
		return err
	}
	l.owner = c.query.get("fetch-owner") == "true"
	token, startAfter := c.query.get("continuation-token"), c.query.get("start-after")
	after, afterPrefix := startAfter, false
	given := c.query.has("continuation-token")
	if given { // reject an empty token, or a client that lost its token would loop forever
		if after, afterPrefix, err = parseToken(token); err != nil {
			return err
		}
	}
	if err := c.fetchPage(&l, after, afterPrefix); err != nil {
		return err
	}
	x := xmlio.New(l.sizeHint())
	defer x.Free()
	x.Root("ListBucketResult")
	x.Elem("Name", c.bucket)
	x.Key("Prefix", l.prefix, l.encode)
	switch {
	case given:
		x.Elem("ContinuationToken", token)
	case startAfter != "":
		x.Key("StartAfter", startAfter, l.encode)
	}
	x.Number("KeyCount", int64(len(l.page.Entries)))
	x.Number("MaxKeys", int64(l.limit))
	l.writeDelimiter(x)
	x.Boolean("IsTruncated", l.page.More)
	if n := len(l.page.Entries); l.page.More && n > 0 {
		x.Elem("NextContinuationToken", formatToken(&l.page.Entries[n-1]))
	}
	c.writeEntries(x, &l)
	x.Close("ListBucketResult")
	c.sendXML(http.StatusOK, x)
	return nil
}

// sizeHint estimates the size of the response, so that the buffer grows at most once.
func (l *listing) sizeHint() int { return min(smallXMLWriter+400*len(l.page.Entries), maxListWriter) }

func (l *listing) writeDelimiter(x *xmlio.Writer) {
	if l.delimiter != "" {
		x.Key("Delimiter", l.delimiter, l.encode)
	}
	if l.encode {
		x.Elem("EncodingType", "url")
	}
}

// writeEntries writes the keys and then the common prefixes, in the same order as AWS.
func (c *call) writeEntries(x *xmlio.Writer, l *listing) {
	prefixes := false
	for i := range l.page.Entries {
		e := &l.page.Entries[i]
		if e.CommonPrefix {
			prefixes = true
			continue
		}
		x.B = append(x.B, "<Contents>"...)
		x.Key("Key", e.Key, l.encode)
		x.Time("LastModified", e.Modified)
		x.ETag(e.ETag)
		writeEntryChecksum(x, e)
		x.Number("Size", e.Size)
		if l.owner {
			c.writeOwner(x, "Owner", e.Owner)
		}
		x.Elem("StorageClass", storageClass(e.StorageClass))
		x.B = append(x.B, "</Contents>"...)
	}
	if !prefixes {
		return
	}
	for i := range l.page.Entries {
		if e := &l.page.Entries[i]; e.CommonPrefix {
			x.B = append(x.B, "<CommonPrefixes>"...)
			x.Key("Prefix", e.Key, l.encode)
			x.B = append(x.B, "</CommonPrefixes>"...)
		}
	}
}

func writeEntryChecksum(x *xmlio.Writer, e *object.ListEntry) {
	if a := algorithmByID(e.ChecksumAlgorithm); a != nil {
		x.Elem("ChecksumAlgorithm", a.name)
		if e.ChecksumType != 0 {
			x.Elem("ChecksumType", e.ChecksumType.String())
		}
	}
}

// positionAfterMarker returns the position at which a listing resumes. If the marker falls within a
// common prefix, it returns that prefix and true, and the listing skips the whole prefix.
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
	kindOf := "k"
	if e.CommonPrefix {
		kindOf = "p"
	}
	return base64.RawURLEncoding.EncodeToString([]byte(kindOf + e.Key))
}

func parseToken(s string) (after string, afterPrefix bool, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(s)
	if err != nil || len(raw) < 2 || raw[0] != 'k' && raw[0] != 'p' {
		return "", false, kind.WithDetails(invalidTokenError(), "ArgumentName", "continuation-token")
	}
	return string(raw[1:]), raw[0] == 'p', nil
}
