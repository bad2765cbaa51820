package s3xml

import (
	"sort"
	"strings"
	"time"

	"holdfast/internal/xmlio"
	"holdfast/object"
)

// CopyObject returns the response to CopyObject.
func CopyObject(modified time.Time, etag string, checksum *object.ChecksumValue) *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("CopyObjectResult")
	x.Time("LastModified", modified)
	x.ETag(etag)
	writeChecksum(x, checksum)
	x.Close("CopyObjectResult")
	return x
}

// PostObject is the response to a browser upload that requests status 201.
type PostObject struct {
	Location, Bucket, Key, QuotedETag string
}

// Encode returns the response as XML.
func (o *PostObject) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Open("PostResponse")
	x.Elem("Location", o.Location)
	x.Elem("Bucket", o.Bucket)
	x.Elem("Key", o.Key)
	x.Elem("ETag", o.QuotedETag)
	x.Close("PostResponse")
	return x
}

// ObjectAttributes is the response to GetObjectAttributes.
type ObjectAttributes struct {
	Wanted           map[string]bool // names of the requested attributes
	Object           *object.Info
	Checksum         *object.ChecksumValue
	Parts            []object.PartInfo // all parts; Encode writes only the requested page
	Marker, MaxParts int
}

// Encode returns the response as XML.
func (a *ObjectAttributes) Encode() *xmlio.Writer {
	x := xmlio.New(listBufferSize(256 * min(a.MaxParts, len(a.Parts))))
	x.Root("GetObjectAttributesResponse")
	if a.Wanted["ETag"] {
		x.Elem("ETag", a.Object.ETag) // unquoted, unlike in other responses
	}
	if a.Wanted["Checksum"] && a.Checksum != nil {
		x.Open("Checksum")
		sum := *a.Checksum
		sum.Value, _, _ = strings.Cut(sum.Value, "-") // unlike other responses, omit the part count
		writeChecksum(x, &sum)
		x.Close("Checksum")
	}
	if len(a.Parts) > 0 {
		writeParts(x, a.Parts, a.MaxParts, a.Marker)
	}
	if a.Wanted["StorageClass"] {
		x.Elem("StorageClass", storageClass(a.Object.StorageClass))
	}
	if a.Wanted["ObjectSize"] {
		x.Number("ObjectSize", a.Object.Size)
	}
	x.Close("GetObjectAttributesResponse")
	return x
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
