package s3

import (
	"encoding/base64"
	"strings"

	"holdfast/api/s3/checksums"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/proto/metapb"
)

const (
	headerChecksumAlgorithm    = "X-Amz-Checksum-Algorithm"
	headerChecksumType         = "X-Amz-Checksum-Type"
	headerChecksumMode         = "X-Amz-Checksum-Mode"
	headerSDKChecksumAlgorithm = "X-Amz-Sdk-Checksum-Algorithm"
)

// algorithmByName returns the algorithm with the given name. If the name is invalid, the error
// refers to headerName.
func algorithmByName(name, headerName string) (*checksums.Algorithm, error) {
	for i := range checksums.All {
		if strings.EqualFold(checksums.All[i].Name, name) {
			return checksums.All[i], nil
		}
	}
	return nil, badRequest("Value for %s header is invalid.", headerName)
}

// parseChecksumAlgorithm parses the value of x-amz-checksum-algorithm.
func parseChecksumAlgorithm(name string) (*checksums.Algorithm, error) {
	a, err := algorithmByName(name, "x-amz-checksum-algorithm")
	if err != nil {
		err = badRequest("Checksum algorithm provided is unsupported. Please try again with any of the valid types: [CRC32, CRC32C, CRC64NVME, MD5, SHA1, SHA256, SHA512, XXHASH128, XXHASH3, XXHASH64]")
	}
	return a, err
}

// declaredChecksum returns the checksum algorithm that the request specifies in a header, in a
// trailer declaration, or in both. It also returns the header's value, if any. A request may
// specify at most one algorithm.
func (c *call) declaredChecksum() (alg *checksums.Algorithm, value string, inTrailer bool, err error) {
	n := 0
	for i := range checksums.All {
		if v, ok := c.r.Header[checksums.All[i].Header]; ok {
			alg, value, n = checksums.All[i], firstValue(v), n+len(v)
		}
	}
	inHeader := alg
	for _, t := range c.payload.Trailers {
		inTrailer = true
		if alg, err = algorithmByName(strings.TrimPrefix(t, "x-amz-checksum-"), "x-amz-trailer"); err != nil {
			return nil, "", false, err
		}
		if alg != inHeader {
			n++
		}
	}
	if n > 1 {
		return nil, "", false, badRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
	}
	if inHeader != nil && !alg.Valid(value) {
		return nil, "", false, badRequest("Value for %s header is invalid.", alg.WireName)
	}
	return alg, value, inTrailer, nil
}

// bodyChecksum validates the checksum headers. The returned function takes the trailers from
// openBody and returns the expected checksum of the body, or nil if there is none.
func (c *call) bodyChecksum() (expectedChecksum func(trailers func() map[string]string) *object.Checksum, err error) {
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
		return &object.Checksum{Algorithm: a.ID, Type: metapb.Checksum_FULL_OBJECT, Want: func() (string, error) {
			if !trailer {
				return value, nil
			}
			v, ok := trailers()[a.WireName]
			switch {
			case !ok:
				return "", standardError(kind.MalformedTrailer)
			case !a.Valid(v):
				return "", badRequest("Value for %s trailing header is invalid.", a.WireName)
			case value != "" && value != v: // the header and the trailer cannot both match the body
				return "", kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", a.Name)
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
func setChecksumHeaders(h *headers, checksum *object.ChecksumValue) {
	if checksum == nil {
		return
	}
	if a := checksums.ByID(checksum.Algorithm); a != nil {
		h.set(a.WireName, checksum.Value)
		if checksum.Type != metapb.Checksum_UNSET {
			h.set("x-amz-checksum-type", checksum.Type.String())
		}
	}
}
