package s3xml

import (
	"cmp"
	"strconv"

	"holdfast/api/s3/checksums"
	"holdfast/bucket/acl"
	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

const (
	smallSize   = 4 << 10 // initial size of a buffer, in bytes
	maxListSize = 1 << 20 // largest buffer that is reused, in bytes
)

// listBufferSize returns the initial buffer size for a listing, given the estimated size of its
// entries.
func listBufferSize(entryBytes int) int { return min(smallSize+entryBytes, maxListSize) }

// An OwnerFunc returns the user to display for a stored owner or initiator ID.
type OwnerFunc func(storedID string) acl.User

func writeUser(x *xmlio.Writer, element string, u acl.User) {
	x.Open(element)
	x.Elem("ID", u.ID)
	x.Elem("DisplayName", u.Name)
	x.Close(element)
}

func storageClass(class string) string { return cmp.Or(class, "STANDARD") }

// writeChecksum adds a stored checksum to an XML response.
func writeChecksum(x *xmlio.Writer, v *object.ChecksumValue) {
	writePartChecksum(x, v)
	if v != nil && checksums.ByID(v.Algorithm) != nil && v.Type != metapb.Checksum_UNSET {
		x.Elem("ChecksumType", v.Type.String())
	}
}

func writeEntryChecksum(x *xmlio.Writer, e *object.ListEntry) {
	if a := checksums.ByID(e.ChecksumAlgorithm); a != nil {
		x.Elem("ChecksumAlgorithm", a.Name)
		if e.ChecksumType != 0 {
			x.Elem("ChecksumType", e.ChecksumType.String())
		}
	}
}

func writePartChecksum(x *xmlio.Writer, v *object.ChecksumValue) {
	if v == nil {
		return
	}
	if a := checksums.ByID(v.Algorithm); a != nil {
		x.Elem(a.Element, v.Value)
	}
}

func writeUploadChecksum(x *xmlio.Writer, u *object.UploadInfo) {
	if a := checksums.ByID(u.ChecksumAlgorithm); a != nil {
		x.Elem("ChecksumAlgorithm", a.Name)
		x.Elem("ChecksumType", u.ChecksumType.String())
	}
}

// UnquoteETag removes the quotes around an ETag. A quoted "*" keeps its quotes so that it is not
// mistaken for the wildcard.
func UnquoteETag(tag string) string {
	if len(tag) >= 2 && tag[0] == '"' && tag[len(tag)-1] == '"' && tag != `"*"` {
		return tag[1 : len(tag)-1]
	}
	return tag
}

// ParsePartNumber parses a part number from a document or a query parameter.
func ParsePartNumber(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil || n < 1 || n > object.MaxParts {
		err := kind.New(kind.InvalidArgument, "Part number must be an integer between 1 and %d, inclusive", object.MaxParts)
		return 0, kind.WithDetails(err, "ArgumentName", "partNumber", "ArgumentValue", s)
	}
	return n, nil
}
