package s3xml

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"holdfast/internal/xmlio"
	"holdfast/object"
)

// DeleteEntry is one object in a DeleteObjects request.
type DeleteEntry struct {
	Key, VersionID string
	ETag           string // as sent by the client
	Condition      object.Condition
}

// ParseDelete parses the body of DeleteObjects. It does not check the length of keys.
func ParseDelete(doc xmlio.Doc) (list []DeleteEntry, quiet bool, err error) {
	if doc == nil {
		return nil, false, xmlio.Malformed()
	}
	for i, n := range doc.Children(0) {
		switch n.Name {
		case "Quiet":
			quiet = strings.TrimSpace(n.Text) == "true"
		case "Object":
			if len(list) == object.MaxDeleteKeys {
				return nil, false, xmlio.Malformed()
			}
			d, err := parseDeleteEntry(doc, i)
			if err != nil {
				return nil, false, err
			}
			list = append(list, d)
		}
	}
	if len(list) == 0 {
		return nil, false, xmlio.Malformed()
	}
	return list, quiet, nil
}

func parseDeleteEntry(doc xmlio.Doc, i int) (DeleteEntry, error) {
	var d DeleteEntry
	for _, n := range doc.Children(i) {
		switch n.Name {
		case "Key":
			d.Key = n.Text
		case "VersionId":
			d.VersionID = n.Text
		case "ETag":
			d.ETag = strings.TrimSpace(n.Text)
			d.Condition.IfMatch = UnquoteETag(d.ETag)
		case "LastModifiedTime":
			d.Condition.IfLastModified = parseTime(strings.TrimSpace(n.Text))
			if d.Condition.IfLastModified.IsZero() {
				return d, xmlio.Malformed()
			}
		case "Size":
			size, err := strconv.ParseInt(strings.TrimSpace(n.Text), 10, 64)
			if err != nil || size < 0 {
				return d, xmlio.Malformed()
			}
			d.Condition.IfSize = &size
		}
	}
	if d.Key == "" {
		return d, xmlio.Malformed()
	}
	return d, nil
}

// parseTime parses the two time formats that SDKs use in XML, RFC 3339 and HTTP date. It returns
// the zero time if s is invalid.
func parseTime(s string) time.Time {
	if t, err := time.Parse(time.RFC3339, s); err == nil {
		return t
	}
	if t, err := http.ParseTime(s); err == nil {
		return t
	}
	return time.Time{}
}

// DeleteOutcome is the result for one DeleteEntry.
type DeleteOutcome struct {
	Key, VersionID string
	Code, Message  string // the S3 error, or empty if the delete succeeded
	Result         object.DeleteResult
}

// DeleteResult is the response to DeleteObjects.
type DeleteResult struct {
	Quiet   bool // list only the errors
	Entries []DeleteOutcome
}

// Encode returns the response as XML.
func (d *DeleteResult) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("DeleteResult")
	for i := range d.Entries {
		switch e := &d.Entries[i]; {
		case e.Code != "":
			x.Open("Error")
			x.Elem("Key", e.Key)
			x.ElemIfNotEmpty("VersionId", e.VersionID)
			x.Elem("Code", e.Code)
			x.Elem("Message", e.Message)
			x.Close("Error")
		case !d.Quiet:
			x.Open("Deleted")
			x.Elem("Key", e.Key)
			x.ElemIfNotEmpty("VersionId", e.VersionID)
			if e.Result.DeleteMarker {
				x.Boolean("DeleteMarker", true)
				x.ElemIfNotEmpty("DeleteMarkerVersionId", e.Result.VersionID)
			}
			x.Close("Deleted")
		}
	}
	x.Close("DeleteResult")
	return x
}
