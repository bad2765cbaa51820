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
	Owners                    OwnerFunc      // if nil, owners are omitted
	Details                   []EntryDetails // nil, or one element per entry
}

// ListObjects is the response to ListObjects (version 1).
type ListObjects struct {
	Listing
	Marker string
}

// Encode returns the response as XML.
func (o *ListObjects) Encode() *xmlio.Writer {
	x := o.newWriter()
	x.Key("Marker", o.Marker, o.EncodeKeys)
	o.writePaging(x)
	if n := len(o.Page.Entries); o.Page.More && o.Delimiter != "" && n > 0 {
		x.Key("NextMarker", o.Page.Entries[n-1].Key, o.EncodeKeys)
	}
	o.writeEntries(x)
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
func (v *ListObjectsV2) Encode() *xmlio.Writer {
	x := v.newWriter()
	switch {
	case v.Token != "":
		x.Elem("ContinuationToken", v.Token)
	case v.StartAfter != "":
		x.Key("StartAfter", v.StartAfter, v.EncodeKeys)
	}
	x.Number("KeyCount", int64(len(v.Page.Entries)))
	v.writePaging(x)
	x.ElemIfNotEmpty("NextContinuationToken", v.NextToken)
	v.writeEntries(x)
	x.Close("ListBucketResult")
	return x
}

// newWriter returns a writer to which the opening elements of the listing have been written.
func (l *Listing) newWriter() *xmlio.Writer {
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
	for i := range l.Page.Entries {
		e := &l.Page.Entries[i]
		if e.CommonPrefix {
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
		if l.Details != nil {
			l.Details[i].write(x)
		}
		x.B = append(x.B, "</Contents>"...)
	}
	for i := range l.Page.Entries {
		writeCommonPrefix(x, l.Page.Entries[i].CommonPrefix, l.Page.Entries[i].Key, l.EncodeKeys)
	}
}

// ListVersions is the response to ListObjectVersions.
type ListVersions struct {
	Bucket, Prefix, Delimiter string
	KeyMarker, VersionMarker  string
	EncodeKeys                bool // percent-encode keys and prefixes
	MaxKeys                   int
	Page                      object.VersionsPage
	Details                   []EntryDetails // nil, or one element per entry
	Owners                    OwnerFunc
}

// Encode returns the response as XML.
func (v *ListVersions) Encode() *xmlio.Writer {
	x := xmlio.New(listBufferSize(450 * len(v.Page.Entries)))
	x.Root("ListVersionsResult")
	x.Elem("Name", v.Bucket)
	x.Key("Prefix", v.Prefix, v.EncodeKeys)
	x.Key("KeyMarker", v.KeyMarker, v.EncodeKeys)
	x.Elem("VersionIdMarker", v.VersionMarker)
	if n := len(v.Page.Entries); v.Page.More && n > 0 {
		x.Key("NextKeyMarker", v.Page.Entries[n-1].Key, v.EncodeKeys)
		x.ElemIfNotEmpty("NextVersionIdMarker", v.Page.NextVersion)
	}
	x.Number("MaxKeys", int64(v.MaxKeys))
	writeDelimiter(x, v.Delimiter, v.EncodeKeys)
	x.Boolean("IsTruncated", v.Page.More)
	v.writeEntries(x)
	x.Close("ListVersionsResult")
	return x
}

func (v *ListVersions) writeEntries(x *xmlio.Writer) {
	entries := v.Page.Entries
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
		x.Key("Key", e.Key, v.EncodeKeys)
		x.Elem("VersionId", e.VersionID)
		x.Boolean("IsLatest", e.Latest)
		x.Time("LastModified", e.Modified)
		if !e.DeleteMarker {
			x.ETag(e.ETag)
			writeEntryChecksum(x, &e.ListEntry)
			x.Number("Size", e.Size)
			x.Elem("StorageClass", storageClass(e.StorageClass))
		}
		writeUser(x, "Owner", v.Owners(e.Owner))
		if v.Details != nil {
			v.Details[i].write(x)
		}
		x.Close(element)
	}
	for i := range entries {
		writeCommonPrefix(x, entries[i].CommonPrefix, entries[i].Key, v.EncodeKeys)
	}
}

// writeCommonPrefix writes a CommonPrefixes element if isPrefix is set.
func writeCommonPrefix(x *xmlio.Writer, isPrefix bool, prefix string, encodeKeys bool) {
	if isPrefix {
		x.Open("CommonPrefixes")
		x.Key("Prefix", prefix, encodeKeys)
		x.Close("CommonPrefixes")
	}
}
