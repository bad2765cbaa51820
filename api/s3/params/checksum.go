package params

import (
	"encoding/base64"
	"net/http"
	"strings"

	"holdfast/api/s3/checksums"
	"holdfast/api/s3/s3err"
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
	return nil, s3err.BadRequest("Value for %s header is invalid.", headerName)
}

// ChecksumAlgorithm parses x-amz-checksum-algorithm, which is optional.
func ChecksumAlgorithm(h http.Header) (metapb.Checksum_Algorithm, error) {
	name := First(h[headerChecksumAlgorithm])
	if name == "" {
		return metapb.Checksum_NONE, nil
	}
	a, err := algorithmByName(name, "x-amz-checksum-algorithm")
	if err != nil {
		return 0, s3err.BadRequest("Checksum algorithm provided is unsupported. Please try again with any of the valid types: [CRC32, CRC32C, CRC64NVME, MD5, SHA1, SHA256, SHA512, XXHASH128, XXHASH3, XXHASH64]")
	}
	return a.ID, nil
}

// ChecksumType parses x-amz-checksum-type, which is optional.
func ChecksumType(h http.Header) (metapb.Checksum_Type, error) {
	switch First(h[headerChecksumType]) {
	case "":
		return metapb.Checksum_UNSET, nil
	case "FULL_OBJECT":
		return metapb.Checksum_FULL_OBJECT, nil
	case "COMPOSITE":
		return metapb.Checksum_COMPOSITE, nil
	}
	return 0, s3err.BadRequest("Value for x-amz-checksum-type header is invalid.")
}

// declaredChecksum returns the checksum algorithm that the request specifies in a header, in a
// trailer declaration, or in both. It also returns the header's value, if any. A request may
// specify at most one algorithm.
func declaredChecksum(h http.Header, trailers []string) (alg *checksums.Algorithm, value string, inTrailer bool, err error) {
	n := 0
	for i := range checksums.All {
		if v, ok := h[checksums.All[i].Header]; ok {
			alg, value, n = checksums.All[i], First(v), n+len(v)
		}
	}
	inHeader := alg
	for _, t := range trailers {
		inTrailer = true
		if alg, err = algorithmByName(strings.TrimPrefix(t, "x-amz-checksum-"), "x-amz-trailer"); err != nil {
			return nil, "", false, err
		}
		if alg != inHeader {
			n++
		}
	}
	if n > 1 {
		return nil, "", false, s3err.BadRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
	}
	if inHeader != nil && !alg.Valid(value) {
		return nil, "", false, s3err.BadRequest("Value for %s header is invalid.", alg.WireName)
	}
	return alg, value, inTrailer, nil
}

// BodyChecksum validates the checksum headers. The returned function takes the trailers of
// the body and returns its expected checksum, or nil if there is none.
func BodyChecksum(h http.Header, declaredTrailers []string) (func(trailers func() map[string]string) *object.Checksum, error) {
	a, value, trailer, err := declaredChecksum(h, declaredTrailers)
	if err != nil {
		return nil, err
	}
	if name := First(h[headerSDKChecksumAlgorithm]); name != "" {
		sdk, err := algorithmByName(name, "x-amz-sdk-checksum-algorithm")
		switch {
		case err != nil:
			return nil, err
		case a == nil:
			return nil, s3err.BadRequest("x-amz-sdk-checksum-algorithm specified, but no corresponding x-amz-checksum-* or x-amz-trailer headers were found.")
		case a != sdk:
			return nil, s3err.BadRequest("Value for x-amz-sdk-checksum-algorithm header is invalid.")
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
				return "", s3err.Standard(kind.MalformedTrailer)
			case !a.Valid(v):
				return "", s3err.BadRequest("Value for %s trailing header is invalid.", a.WireName)
			case value != "" && value != v: // the header and the trailer cannot both match the body
				return "", kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", a.Name)
			}
			return v, nil
		}}
	}, nil
}

// ContentMD5 returns the 16-byte digest in the Content-MD5 header, or nil if the header is absent.
func ContentMD5(h http.Header) ([]byte, error) {
	v, ok := h["Content-Md5"]
	if !ok {
		return nil, nil
	}
	sum, err := base64.StdEncoding.DecodeString(First(v))
	if err != nil || len(sum) != 16 {
		return nil, s3err.Standard(kind.InvalidDigest)
	}
	return sum, nil
}

// ObjectChecksum returns the checksum that the client expects for the whole object. A
// composite checksum may end with the part count.
func ObjectChecksum(h http.Header, typ metapb.Checksum_Type) (*object.ChecksumValue, error) {
	var v *object.ChecksumValue
	for i := range checksums.All {
		a := checksums.All[i]
		text := First(h[a.Header])
		if text == "" {
			continue
		}
		if v != nil {
			return nil, s3err.BadRequest("Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")
		}
		if sum, _, _ := strings.Cut(text, "-"); !a.Valid(sum) { // a malformed checksum cannot match the object
			return nil, kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", strings.ToLower(a.Name))
		}
		v = &object.ChecksumValue{Algorithm: a.ID, Type: typ, Value: text}
	}
	return v, nil
}

// UploadChecksum parses the checksum algorithm and type of a multipart upload. As on AWS,
// CRC64NVME supports only FULL_OBJECT, the other CRCs support both types, and all other algorithms
// support only COMPOSITE.
func UploadChecksum(h http.Header) (metapb.Checksum_Algorithm, metapb.Checksum_Type, error) {
	name, typeName := First(h[headerChecksumAlgorithm]), First(h[headerChecksumType])
	if name == "" {
		if typeName != "" {
			return 0, 0, s3err.BadRequest("The x-amz-checksum-type header can only be used with the x-amz-checksum-algorithm header.")
		}
		return 0, 0, nil
	}
	a, err := ChecksumAlgorithm(h)
	if err != nil {
		return 0, 0, err
	}
	typ, err := ChecksumType(h)
	if err != nil {
		return 0, 0, err
	}
	full := a == metapb.Checksum_CRC64NVME
	switch {
	case typ == metapb.Checksum_UNSET && full:
		typ = metapb.Checksum_FULL_OBJECT
	case typ == metapb.Checksum_UNSET:
		typ = metapb.Checksum_COMPOSITE
	case typ == metapb.Checksum_FULL_OBJECT && !a.IsCRC(), typ == metapb.Checksum_COMPOSITE && full:
		return 0, 0, s3err.BadRequest("The %s checksum type cannot be used with the %s checksum algorithm.", typ, strings.ToLower(name))
	}
	return a, typ, nil
}

// WantsChecksum reports whether a GET or HEAD requests the checksum of the plaintext.
func WantsChecksum(h http.Header) bool {
	return strings.EqualFold(First(h[headerChecksumMode]), "ENABLED")
}
