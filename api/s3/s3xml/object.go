package s3xml

import (
	"sort"
	"strings"
	"time"

	"holdfast/internal/xmlio"
	"holdfast/object"
)

// CopyObject is the response to CopyObject.
type CopyObject struct {
	Modified time.Time
	ETag     string
	Checksum *object.ChecksumValue
}

// Encode returns the response as XML.
func (d *CopyObject) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("CopyObjectResult")
	x.Time("LastModified", d.Modified)
	x.ETag(d.ETag)
	writeChecksum(x, d.Checksum)
	x.Close("CopyObjectResult")
	return x
}

// PostObject is the response to a browser upload that requests status 201.
type PostObject struct {
	Location, Bucket, Key, QuotedETag string
}

// Encode returns the response as XML.
func (d *PostObject) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Open("PostResponse")
	x.Elem("Location", d.Location)
	x.Elem("Bucket", d.Bucket)
	x.Elem("Key", d.Key)
	x.Elem("ETag", d.QuotedETag)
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
func (d *ObjectAttributes) Encode() *xmlio.Writer {
	x := xmlio.New(listBufferSize(256 * min(d.MaxParts, len(d.Parts))))
	x.Root("GetObjectAttributesResponse")
	if d.Wanted["ETag"] {
		x.Elem("ETag", d.Object.ETag) // unquoted, unlike in other responses
	}
	if d.Wanted["Checksum"] && d.Checksum != nil {
		x.Open("Checksum")
		sum := *d.Checksum
		sum.Value, _, _ = strings.Cut(sum.Value, "-") // unlike other responses, omit the part count
		writeChecksum(x, &sum)
		x.Close("Checksum")
	}
	if len(d.Parts) > 0 {
		writeParts(x, d.Parts, d.MaxParts, d.Marker)
	}
	if d.Wanted["StorageClass"] {
		x.Elem("StorageClass", storageClass(d.Object.StorageClass))
	}
	if d.Wanted["ObjectSize"] {
		x.Number("ObjectSize", d.Object.Size)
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
