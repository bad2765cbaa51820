package s3xml

import (
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// Listing holds the parameters and the result that both versions of ListObjects share.
type Listing struct {
	Bucket, Prefix, Delimiter string
	EncodeKeys                bool // percent-encode keys and prefixes
	MaxKeys                   int
	Page                      object.ListPage
	Owners                    OwnerFunc // if nil, owners are omitted
}

// ListObjects is the response to ListObjects (version 1).
type ListObjects struct {
	Listing
	Marker string
}

// Encode returns the response as XML.
func (d *ListObjects) Encode() *xmlio.Writer {
	x := d.start()
	x.Key("Marker", d.Marker, d.EncodeKeys)
	d.writePaging(x)
	if n := len(d.Page.Entries); d.Page.More && d.Delimiter != "" && n > 0 {
		x.Key("NextMarker", d.Page.Entries[n-1].Key, d.EncodeKeys)
	}
	d.writeEntries(x)
	x.Close("ListBucketResult")
	return x
}

// ListObjectsV2 is the response to ListObjectsV2.
type ListObjectsV2 struct {
	Listing
	Token      string // continuation token of the request; takes precedence over StartAfter
	StartAfter string
	NextToken  string // empty on the last page
}

// Encode returns the response as XML.
func (d *ListObjectsV2) Encode() *xmlio.Writer {
	x := d.start()
	switch {
	case d.Token != "":
		x.Elem("ContinuationToken", d.Token)
	case d.StartAfter != "":
		x.Key("StartAfter", d.StartAfter, d.EncodeKeys)
	}
	x.Number("KeyCount", int64(len(d.Page.Entries)))
	d.writePaging(x)
	x.ElemIfNotEmpty("NextContinuationToken", d.NextToken)
	d.writeEntries(x)
	x.Close("ListBucketResult")
	return x
}

// start returns a writer that holds the first elements of the listing.
func (l *Listing) start() *xmlio.Writer {
	x := xmlio.New(listBufferSize(400 * len(l.Page.Entries)))
	x.Root("ListBucketResult")
	x.Elem("Name", l.Bucket)
	x.Key("Prefix", l.Prefix, l.EncodeKeys)
	return x
}

func (l *Listing) writePaging(x *xmlio.Writer) {
	x.Number("MaxKeys", int64(l.MaxKeys))
	writeDelimiter(x, l.Delimiter, l.EncodeKeys)
	x.Boolean("IsTruncated", l.Page.More)
}

func writeDelimiter(x *xmlio.Writer, delimiter string, encodeKeys bool) {
	if delimiter != "" {
		x.Key("Delimiter", delimiter, encodeKeys)
	}
	if encodeKeys {
		x.Elem("EncodingType", "url")
	}
}

// writeEntries writes the keys and then the common prefixes, in the same order as AWS.
func (l *Listing) writeEntries(x *xmlio.Writer) {
	prefixes := false
	for i := range l.Page.Entries {
		e := &l.Page.Entries[i]
		if e.CommonPrefix {
			prefixes = true
			continue
		}
		x.B = append(x.B, "<Contents>"...)
		x.Key("Key", e.Key, l.EncodeKeys)
		x.Time("LastModified", e.Modified)
		x.ETag(e.ETag)
		writeEntryChecksum(x, e)
		x.Number("Size", e.Size)
		if l.Owners != nil {
			writeUser(x, "Owner", l.Owners(e.Owner))
		}
		x.Elem("StorageClass", storageClass(e.StorageClass))
		x.B = append(x.B, "</Contents>"...)
	}
	if !prefixes {
		return
	}
	for i := range l.Page.Entries {
		if e := &l.Page.Entries[i]; e.CommonPrefix {
			x.B = append(x.B, "<CommonPrefixes>"...)
			x.Key("Prefix", e.Key, l.EncodeKeys)
			x.B = append(x.B, "</CommonPrefixes>"...)
		}
	}
}

// ListVersions is the response to ListObjectVersions.
type ListVersions struct {
	Bucket, Prefix, Delimiter string
	KeyMarker, VersionMarker  string
	EncodeKeys                bool // percent-encode keys and prefixes
	MaxKeys                   int
	Page                      object.VersionsPage
	Owners                    OwnerFunc
}

// Encode returns the response as XML.
func (d *ListVersions) Encode() *xmlio.Writer {
	x := xmlio.New(listBufferSize(450 * len(d.Page.Entries)))
	x.Root("ListVersionsResult")
	x.Elem("Name", d.Bucket)
	x.Key("Prefix", d.Prefix, d.EncodeKeys)
	x.Key("KeyMarker", d.KeyMarker, d.EncodeKeys)
	x.Elem("VersionIdMarker", d.VersionMarker)
	if n := len(d.Page.Entries); d.Page.More && n > 0 {
		x.Key("NextKeyMarker", d.Page.Entries[n-1].Key, d.EncodeKeys)
		x.ElemIfNotEmpty("NextVersionIdMarker", d.Page.NextVersion)
	}
	x.Number("MaxKeys", int64(d.MaxKeys))
	writeDelimiter(x, d.Delimiter, d.EncodeKeys)
	x.Boolean("IsTruncated", d.Page.More)
	d.writeEntries(x)
	x.Close("ListVersionsResult")
	return x
}

func (d *ListVersions) writeEntries(x *xmlio.Writer) {
	entries := d.Page.Entries
	for i := range entries {
		e := &entries[i]
		if e.CommonPrefix {
			continue
		}
		element := "Version"
		if e.DeleteMarker {
			element = "DeleteMarker"
		}
		x.Open(element)
		x.Key("Key", e.Key, d.EncodeKeys)
		x.Elem("VersionId", e.VersionID)
		x.Boolean("IsLatest", e.Latest)
		x.Time("LastModified", e.Modified)
		if !e.DeleteMarker {
			x.ETag(e.ETag)
			writeEntryChecksum(x, &e.ListEntry)
			x.Number("Size", e.Size)
			x.Elem("StorageClass", storageClass(e.StorageClass))
		}
		writeUser(x, "Owner", d.Owners(e.Owner))
		x.Close(element)
	}
	for i := range entries {
		if entries[i].CommonPrefix {
			x.Open("CommonPrefixes")
			x.Key("Prefix", entries[i].Key, d.EncodeKeys)
			x.Close("CommonPrefixes")
		}
	}
}
