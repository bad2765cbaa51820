package s3xml

import (
	"maps"
	"net/textproto"
	"slices"
	"strings"

	"holdfast/internal/xmlio"
)

// EntryDetails holds the attributes that MinIO's metadata=true extension adds to a listed object.
type EntryDetails struct {
	Headers  map[string]string // standard headers, such as Content-Type
	Metadata map[string]string // user metadata, without the x-amz-meta- prefix
	Tags     string            // URL-encoded pairs
}

func (d *EntryDetails) write(x *xmlio.Writer) {
	if len(d.Headers)+len(d.Metadata) > 0 {
		x.Open("UserMetadata")
		for _, name := range slices.Sorted(maps.Keys(d.Metadata)) {
			writeHeader(x, textproto.CanonicalMIMEHeaderKey("x-amz-meta-"+name), d.Metadata[name])
		}
		for _, name := range slices.Sorted(maps.Keys(d.Headers)) {
			writeHeader(x, strings.ToLower(name), d.Headers[name])
		}
		x.Close("UserMetadata")
	}
	x.ElemIfNotEmpty("UserTags", d.Tags)
}

// writeHeader writes a header as an element of the same name. It omits a header that XML cannot
// represent, because clients would fail to parse the whole listing.
func writeHeader(x *xmlio.Writer, name, value string) {
	const nameChars = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	invalid := func(r rune) bool { return r < ' ' && r != '\t' || r == 0xFFFE || r == 0xFFFF }
	if strings.Trim(name, nameChars) == "" && !strings.ContainsFunc(value, invalid) {
		x.Elem(name, value)
	}
}
