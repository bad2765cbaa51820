package s3

import (
	"encoding/base64"
	"strings"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
	"holdfast/object"
	"holdfast/proto/metapb"
)

// algorithm describes an S3 checksum algorithm and its names.
type algorithm struct {
	id       metapb.Checksum_Algorithm
	name     string // name in header values and XML
	header   string // canonical header name
	wireName string // header name in responses and trailers
	element  string
	size     int // length of the raw checksum in bytes
}

var algorithms = [...]*algorithm{
	{metapb.Checksum_CRC32, "CRC32", "X-Amz-Checksum-Crc32", "x-amz-checksum-crc32", "ChecksumCRC32", 4},
	{metapb.Checksum_CRC32C, "CRC32C", "X-Amz-Checksum-Crc32c", "x-amz-checksum-crc32c", "ChecksumCRC32C", 4},
	{metapb.Checksum_CRC64NVME, "CRC64NVME", "X-Amz-Checksum-Crc64nvme", "x-amz-checksum-crc64nvme", "ChecksumCRC64NVME", 8},
	{metapb.Checksum_SHA1, "SHA1", "X-Amz-Checksum-Sha1", "x-amz-checksum-sha1", "ChecksumSHA1", 20},
	{metapb.Checksum_SHA256, "SHA256", "X-Amz-Checksum-Sha256", "x-amz-checksum-sha256", "ChecksumSHA256", 32},
}

// unsupportedAlgorithms lists the S3 checksum algorithms that are not implemented.
var unsupportedAlgorithms = []string{"SHA512", "MD5", "XXHASH64", "XXHASH3", "XXHASH128"}

const (
	headerChecksumAlgorithm    = "X-Amz-Checksum-Algorithm"
	headerChecksumType         = "X-Amz-Checksum-Type"
	headerChecksumMode         = "X-Amz-Checksum-Mode"
	headerSDKChecksumAlgorithm = "X-Amz-Sdk-Checksum-Algorithm"
)

func algorithmByID(id metapb.Checksum_Algorithm) *algorithm {
	for i := range algorithms {
		if algorithms[i].id == id {
			return algorithms[i]
		}
	}
	return nil
}

// algorithmByName returns the algorithm with the given name. header is used in the error message.
func algorithmByName(name, header string) (*algorithm, error) {
	for i := range algorithms {
		if strings.EqualFold(algorithms[i].name, name) {
			return algorithms[i], nil
		}
	}
	for _, later := range unsupportedAlgorithms {
		if strings.EqualFold(later, name) {
			return nil, notImplemented("The checksum algorithm " + later)
		}
	}
	return nil, badRequest("Value for %s header is invalid.", header)
}

// parseChecksumAlgorithm parses the value of x-amz-checksum-algorithm.
func parseChecksumAlgorithm(name string) (*algorithm, error) {
	a, err := algorithmByName(name, "x-amz-checksum-algorithm")
	if kind.Is(err, kind.InvalidRequest) {
		err = badRequest("Checksum algorithm provided is unsupported. Please try again with any of the valid types: [CRC32, CRC32C, CRC64NVME, SHA1, SHA256]")
	}
	return a, err
}

// valid reports whether v is a base64-encoded checksum of the right length.
func (a *algorithm) valid(v string) bool {
	raw, err := base64.StdEncoding.DecodeString(v)
	return err == nil && len(raw) == a.size
}

// rejectUnsupportedChecksums returns an error if the request has a checksum that the server cannot
// verify.
func (c *call) rejectUnsupportedChecksums() error {
	for _, later := range unsupportedAlgorithms {
		if _, ok := c.r.Header["X-Amz-Checksum-"+later[:1]+strings.ToLower(later[1:])]; ok {
			return notImplemented("The checksum algorithm " + later)
		}
	}
	return nil
}

// declaredChecksum returns the checksum that the request sends in a header, declares as a trailer,
// or both. At most one algorithm is allowed.
func (c *call) declaredChecksum() (a *algorithm, value string, trailer bool, err error) {
	n := 0
	for i := range algorithms {
		if v, ok := c.r.Header[algorithms[i].header]; ok {
			a, value, n = algorithms[i], firstValue(v), n+len(v)
		}
	}
	inHeader := a
	if err := c.rejectUnsupportedChecksums(); err != nil {
		return nil, "", false, err
	}
	for _, t := range c.payload.Trailers {
		trailer = true
		if a, err = algorithmByName(strings.TrimPrefix(t, "x-amz-checksum-"), "x-amz-trailer"); err != nil {
			return nil, "", false, err
		}
		if a != inHeader {
			n++
		}
	}
	if n > 1 {
		return nil, "", false, badRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
	}
	if inHeader != nil && !a.valid(value) {
		return nil, "", false, badRequest("Value for %s header is invalid.", a.wireName)
	}
	return a, value, trailer, nil
}

// bodyChecksum validates the checksum headers. The returned function takes the trailers from
// openBody and returns the expected checksum of the body, or nil if there is none.
func (c *call) bodyChecksum() (want func(trailers func() map[string]string) *object.Checksum, err error) {
	a, value, trailer, err := c.declaredChecksum()
	if err != nil {
		return nil, err
	}
	if name := c.header(headerSDKChecksumAlgorithm); name != "" {
		sdk, err := algorithmByName(name, "x-amz-sdk-checksum-algorithm")
		switch {
		case err != nil:
			return nil, err
		case a == nil:
			return nil, badRequest("x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers were found.")
		case a != sdk:
			return nil, badRequest("Value for x-amz-sdk-checksum-algorithm header is invalid.")
		}
	}
	return func(trailers func() map[string]string) *object.Checksum {
		if a == nil {
			return nil
		}
		return &object.Checksum{Algorithm: a.id, Type: metapb.Checksum_FULL_OBJECT, Want: func() (string, error) {
			if !trailer {
				return value, nil
			}
			v, ok := trailers()[a.wireName]
			switch {
			case !ok:
				return "", standardError(kind.MalformedTrailer)
			case !a.valid(v):
				return "", badRequest("Value for %s trailing header is invalid.", a.wireName)
			case value != "" && value != v: // the header and the trailer cannot both match the body
				return "", kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", a.name)
			}
			return v, nil
		}}
	}, nil
}

// contentMD5 returns the 16-byte digest in the Content-MD5 header, or nil if the header is absent.
func (c *call) contentMD5() ([]byte, error) {
	v, ok := c.r.Header["Content-Md5"]
	if !ok {
		return nil, nil
	}
	sum, err := base64.StdEncoding.DecodeString(firstValue(v))
	if err != nil || len(sum) != 16 {
		return nil, standardError(kind.InvalidDigest)
	}
	return sum, nil
}

// setChecksumHeaders adds a stored checksum to the response headers.
func setChecksumHeaders(h *headers, v *object.ChecksumValue) {
	if v == nil {
		return
	}
	if a := algorithmByID(v.Algorithm); a != nil {
		h.set(a.wireName, v.Value)
		if v.Type != metapb.Checksum_UNSET {
			h.set("x-amz-checksum-type", v.Type.String())
		}
	}
}

// writeChecksum adds a stored checksum to an XML response.
func writeChecksum(x *xmlio.Writer, v *object.ChecksumValue) {
	if v == nil {
		return
	}
	if a := algorithmByID(v.Algorithm); a != nil {
		x.Elem(a.element, v.Value)
		if v.Type != metapb.Checksum_UNSET {
			x.Elem("ChecksumType", v.Type.String())
		}
	}
}
