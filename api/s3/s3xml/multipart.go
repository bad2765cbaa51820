package s3xml

import (
	"strconv"
	"strings"
	"time"

	"holdfast/api/s3/checksums"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// InitiateUpload is the response to CreateMultipartUpload.
type InitiateUpload struct {
	Bucket, Key, UploadID string
}

// Encode returns the response as XML.
func (u *InitiateUpload) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("InitiateMultipartUploadResult")
	x.Elem("Bucket", u.Bucket)
	x.Elem("Key", u.Key)
	x.Elem("UploadId", u.UploadID)
	x.Close("InitiateMultipartUploadResult")
	return x
}

// CopyPart returns the response to UploadPartCopy.
func CopyPart(modified time.Time, etag string, checksum *object.ChecksumValue) *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("CopyPartResult")
	x.Time("LastModified", modified)
	x.ETag(etag)
	writePartChecksum(x, checksum)
	x.Close("CopyPartResult")
	return x
}

// CompleteUpload is the response to CompleteMultipartUpload.
type CompleteUpload struct {
	Location, Bucket, Key, ETag string
	Checksum                    *object.ChecksumValue
}

// Encode returns the response as XML.
func (u *CompleteUpload) Encode() *xmlio.Writer {
	x := xmlio.New(smallSize)
	x.Root("CompleteMultipartUploadResult")
	x.Elem("Location", u.Location)
	x.Elem("Bucket", u.Bucket)
	x.Elem("Key", u.Key)
	x.ETag(u.ETag)
	writeChecksum(x, u.Checksum)
	x.Close("CompleteMultipartUploadResult")
	return x
}

// ParseParts parses the part list of CompleteMultipartUpload. It returns nil for an empty body, so
// that the engine can report a missing upload before it rejects the empty list.
func ParseParts(doc xmlio.Doc) ([]object.CompletePart, error) {
	if doc == nil {
		return nil, nil
	}
	parts := make([]object.CompletePart, 0, len(doc)/3)
	for i, n := range doc.Children(0) {
		if n.Name != "Part" {
			continue
		}
		if len(parts) == object.MaxParts {
			return nil, xmlio.Malformed()
		}
		p, err := parsePart(doc, i)
		if err != nil {
			return nil, err
		}
		parts = append(parts, p)
	}
	if len(parts) == 0 {
		return nil, xmlio.Malformed()
	}
	return parts, nil
}

func parsePart(doc xmlio.Doc, i int) (object.CompletePart, error) {
	var p object.CompletePart
	for _, n := range doc.Children(i) {
		switch {
		case n.Name == "PartNumber":
			number, err := strconv.Atoi(strings.TrimSpace(n.Text))
			if err != nil {
				return p, xmlio.Malformed()
			}
			if p.Number, err = ParsePartNumber(strconv.Itoa(number)); err != nil {
				return p, err
			}
		case n.Name == "ETag":
			p.ETag = UnquoteETag(strings.TrimSpace(n.Text))
		case strings.HasPrefix(n.Name, "Checksum"):
			a := checksums.ByElement(n.Name)
			if a == nil || p.Checksum != "" {
				return p, kind.New(kind.InvalidRequest, "Expecting a single Checksum element of a known algorithm in each part.")
			}
			p.Checksum, p.ChecksumAlgorithm = strings.TrimSpace(n.Text), a.ID
			if !a.Valid(p.Checksum) {
				return p, kind.New(kind.InvalidRequest, "Value for %s is invalid.", a.Element)
			}
		}
	}
	if p.Number == 0 || p.ETag == "" {
		return p, xmlio.Malformed()
	}
	return p, nil
}

// ListParts is the response to ListParts.
type ListParts struct {
	Bucket, Key, UploadID string
	Marker, MaxParts      int
	Page                  object.PartsPage
	Owners                OwnerFunc
}

// Encode returns the response as XML.
func (p *ListParts) Encode() *xmlio.Writer {
	x := xmlio.New(listBufferSize(256 * len(p.Page.Parts)))
	x.Root("ListPartsResult")
	x.Elem("Bucket", p.Bucket)
	x.Elem("Key", p.Key)
	x.Elem("UploadId", p.UploadID)
	writeUser(x, "Initiator", p.Owners(p.Page.Initiator))
	writeUser(x, "Owner", p.Owners(p.Page.Owner))
	x.Elem("StorageClass", storageClass(p.Page.StorageClass))
	x.Number("PartNumberMarker", int64(p.Marker))
	next := 0 // AWS returns this marker even on the last page
	if n := len(p.Page.Parts); n > 0 {
		next = p.Page.Parts[n-1].Number
	}
	x.Number("NextPartNumberMarker", int64(next))
	x.Number("MaxParts", int64(p.MaxParts))
	x.Boolean("IsTruncated", p.Page.More)
	writeUploadChecksum(x, &p.Page.UploadInfo)
	for i := range p.Page.Parts {
		writePart(x, &p.Page.Parts[i])
	}
	x.Close("ListPartsResult")
	return x
}

func writePart(x *xmlio.Writer, p *object.PartInfo) {
	x.Open("Part")
	x.Number("PartNumber", int64(p.Number))
	x.Time("LastModified", p.Modified)
	x.ETag(p.ETag)
	x.Number("Size", p.Size)
	writePartChecksum(x, p.Checksum)
	x.Close("Part")
}

// ListUploads is the response to ListMultipartUploads.
type ListUploads struct {
	Bucket, Prefix, Delimiter string
	KeyMarker, UploadMarker   string
	EncodeKeys                bool // percent-encode keys and prefixes
	MaxUploads                int
	Page                      object.UploadsPage
	Owners                    OwnerFunc
}

// Encode returns the response as XML.
func (u *ListUploads) Encode() *xmlio.Writer {
	x := xmlio.New(listBufferSize(400 * len(u.Page.Entries)))
	x.Root("ListMultipartUploadsResult")
	x.Elem("Bucket", u.Bucket)
	x.Key("KeyMarker", u.KeyMarker, u.EncodeKeys)
	x.Elem("UploadIdMarker", u.UploadMarker)
	var last object.UploadEntry // AWS returns the next markers even on the last page
	if n := len(u.Page.Entries); n > 0 {
		last = u.Page.Entries[n-1]
	}
	x.Key("NextKeyMarker", last.Key, u.EncodeKeys)
	x.Elem("NextUploadIdMarker", last.UploadID)
	if u.Prefix != "" {
		x.Key("Prefix", u.Prefix, u.EncodeKeys)
	}
	writeDelimiter(x, u.Delimiter, u.EncodeKeys)
	x.Number("MaxUploads", int64(u.MaxUploads))
	x.Boolean("IsTruncated", u.Page.More)
	u.writeEntries(x)
	x.Close("ListMultipartUploadsResult")
	return x
}

func (u *ListUploads) writeEntries(x *xmlio.Writer) {
	entries := u.Page.Entries
	for i := range entries {
		e := &entries[i]
		if e.CommonPrefix {
			continue
		}
		x.Open("Upload")
		x.Key("Key", e.Key, u.EncodeKeys)
		x.Elem("UploadId", e.UploadID)
		writeUser(x, "Initiator", u.Owners(e.Initiator))
		writeUser(x, "Owner", u.Owners(e.Owner))
		x.Elem("StorageClass", storageClass(e.StorageClass))
		x.Time("Initiated", e.Initiated)
		writeUploadChecksum(x, &e.UploadInfo)
		x.Close("Upload")
	}
	for i := range entries {
		writeCommonPrefix(x, entries[i].CommonPrefix, entries[i].Key, u.EncodeKeys)
	}
}
