package s3

import (
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/bucket/notification"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// deleteEntry holds one entry of a DeleteObjects request and its result.
type deleteEntry struct {
	object.DeleteRequest
	etag   string // as sent by the client
	result object.DeleteResult
	err    error
}

// deleteObjects implements DeleteObjects for up to 1,000 objects. Entries succeed or fail
// independently, and the 200 response lists an error for each failed entry.
func (c *call) deleteObjects() error {
	if err := c.checkMFA(); err != nil {
		return err
	}
	doc, err := c.readXML("Delete", maxLongXML, checksumRequired)
	if err != nil {
		return err
	}
	list, quiet, err := c.parseDelete(doc)
	if err != nil {
		return err
	}
	if _, err := c.bucketInfo(); err != nil {
		return err
	}
	c.deletes, c.authorized, c.conditions = list, true, new(policy.Cache)
	c.authorizeDeletes(list)
	c.deleteAll(list)
	for i := range list {
		if d := &list[i]; wasReplaced(&d.Condition, d.err) { // authorize again and retry once
			d.err = nil
			c.authorizeDeletes(list[i : i+1])
			c.deleteOne(d)
		}
	}
	x := xmlio.New(smallXMLWriter)
	defer x.Free()
	x.Root("DeleteResult")
	for i := range list {
		c.writeDeleteResult(x, &list[i], quiet)
	}
	x.Close("DeleteResult")
	c.sendXML(http.StatusOK, x)
	return nil
}

// authorizeDeletes authorizes each entry and records denials in its err field.
func (c *call) authorizeDeletes(list []deleteEntry) {
	for i := range list {
		d := &list[i]
		d.Owner = c.ownerID()
		if d.err == nil {
			c.objectLookup = objectLookup{}
			d.err = c.authorizeDeleteEntry(d)
			c.objectLookup.restrictCondition(&d.Condition)
			d.BypassGovernance = c.canBypassGovernance(d.Key)
			d.Events = c.announceFunc(d.Key, notification.ObjectRemovedDelete, notification.ObjectRemovedMarker)
		}
	}
}

// deleteAll runs the deletes concurrently, so that they can share metadata commits.
func (c *call) deleteAll(list []deleteEntry) {
	var next atomic.Int64
	var wg sync.WaitGroup
	for range min(deleteWorkers, len(list)) {
		wg.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(list)); i = next.Add(1) - 1 {
				c.deleteOne(&list[i])
			}
		})
	}
	wg.Wait()
}

func (c *call) deleteOne(d *deleteEntry) {
	defer func() { // the request goroutine cannot recover a panic in a worker
		if v := recover(); v != nil {
			d.err = c.s.logPanic(c, v)
		}
	}()
	if d.err == nil {
		d.result, d.err = c.s.cfg.Engine.Delete(c.ctx, d.DeleteRequest)
	}
	switch {
	case kind.Is(d.err, kind.NoSuchKey), kind.Is(d.err, kind.NoSuchVersion):
		d.err = nil
	case kind.Is(d.err, kind.InvalidArgument): // malformed version ID
		d.err = standardError(kind.NoSuchVersion)
	}
}

func (c *call) writeDeleteResult(x *xmlio.Writer, d *deleteEntry, quiet bool) {
	switch {
	case d.err != nil:
		r := toAPIError(d.err)
		if r.status >= http.StatusInternalServerError {
			c.s.logFailure(c, d.err)
		}
		x.Open("Error")
		x.Elem("Key", d.Key)
		x.ElemIfNotEmpty("VersionId", d.VersionID)
		x.Elem("Code", r.code)
		x.Elem("Message", r.message)
		x.Close("Error")
	case !quiet:
		x.Open("Deleted")
		x.Elem("Key", d.Key)
		x.ElemIfNotEmpty("VersionId", d.VersionID)
		if d.result.DeleteMarker {
			x.Boolean("DeleteMarker", true)
			x.ElemIfNotEmpty("DeleteMarkerVersionId", d.result.VersionID)
		}
		x.Close("Deleted")
	}
}

// parseDelete parses a DeleteObjects body. A key that is too long fails only its own entry.
func (c *call) parseDelete(doc xmlio.Doc) (list []deleteEntry, quiet bool, err error) {
	if doc == nil {
		return nil, false, standardError(kind.MalformedXML)
	}
	for i, n := range doc.Children(0) {
		switch n.Name {
		case "Quiet":
			quiet = strings.TrimSpace(n.Text) == "true"
		case "Object":
			if len(list) == object.MaxDeleteKeys {
				return nil, false, standardError(kind.MalformedXML)
			}
			d, err := c.parseDeleteEntry(doc, i)
			if err != nil {
				return nil, false, err
			}
			list = append(list, d)
		}
	}
	if len(list) == 0 {
		return nil, false, standardError(kind.MalformedXML)
	}
	return list, quiet, nil
}

func (c *call) parseDeleteEntry(doc xmlio.Doc, i int) (deleteEntry, error) {
	d := deleteEntry{DeleteRequest: object.DeleteRequest{Bucket: c.bucket}}
	for _, n := range doc.Children(i) {
		switch n.Name {
		case "Key":
			d.Key = n.Text
		case "VersionId":
			d.VersionID = n.Text
		case "ETag":
			d.etag = strings.TrimSpace(n.Text)
			d.Condition.IfMatch = unquoteETag(d.etag)
		case "LastModifiedTime":
			d.Condition.IfLastModified = parseXMLTime(strings.TrimSpace(n.Text))
			if d.Condition.IfLastModified.IsZero() {
				return d, standardError(kind.MalformedXML)
			}
		case "Size":
			size, err := strconv.ParseInt(strings.TrimSpace(n.Text), 10, 64)
			if err != nil || size < 0 {
				return d, standardError(kind.MalformedXML)
			}
			d.Condition.IfSize = &size
		}
	}
	switch {
	case d.Key == "":
		return d, standardError(kind.MalformedXML)
	case len(d.Key) > object.MaxKeyLen:
		d.err = standardError(kind.KeyTooLong)
	}
	return d, nil
}

// parseXMLTime parses the two time formats that SDKs use in XML, RFC 3339 and HTTP date. It returns
// the zero time if s is invalid.
func parseXMLTime(s string) time.Time {
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return t
	}
	return parseHTTPTime(s)
}
