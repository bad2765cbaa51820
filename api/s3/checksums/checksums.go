// Package checksums lists the S3 checksum algorithms and their names in headers and XML documents.
package checksums

import (
	"encoding/base64"

	"holdfast/proto/metapb"
)

// Algorithm describes an S3 checksum algorithm and its names.
type Algorithm struct {
	ID       metapb.Checksum_Algorithm
	Name     string // name in header values and XML
	Header   string // canonical header name
	WireName string // header name in responses and trailers
	Element  string // XML element that holds a checksum
	size     int    // length of the raw checksum in bytes
}

// All lists the supported algorithms.
var All = [...]*Algorithm{
	{metapb.Checksum_CRC32, "CRC32", "X-Amz-Checksum-Crc32", "x-amz-checksum-crc32", "ChecksumCRC32", 4},
	{metapb.Checksum_CRC32C, "CRC32C", "X-Amz-Checksum-Crc32c", "x-amz-checksum-crc32c", "ChecksumCRC32C", 4},
	{metapb.Checksum_CRC64NVME, "CRC64NVME", "X-Amz-Checksum-Crc64nvme", "x-amz-checksum-crc64nvme", "ChecksumCRC64NVME", 8},
	{metapb.Checksum_SHA1, "SHA1", "X-Amz-Checksum-Sha1", "x-amz-checksum-sha1", "ChecksumSHA1", 20},
	{metapb.Checksum_SHA256, "SHA256", "X-Amz-Checksum-Sha256", "x-amz-checksum-sha256", "ChecksumSHA256", 32},
	{metapb.Checksum_SHA512, "SHA512", "X-Amz-Checksum-Sha512", "x-amz-checksum-sha512", "ChecksumSHA512", 64},
	{metapb.Checksum_MD5, "MD5", "X-Amz-Checksum-Md5", "x-amz-checksum-md5", "ChecksumMD5", 16},
	{metapb.Checksum_XXHASH64, "XXHASH64", "X-Amz-Checksum-Xxhash64", "x-amz-checksum-xxhash64", "ChecksumXXHASH64", 8},
	{metapb.Checksum_XXHASH3, "XXHASH3", "X-Amz-Checksum-Xxhash3", "x-amz-checksum-xxhash3", "ChecksumXXHASH3", 8},
	{metapb.Checksum_XXHASH128, "XXHASH128", "X-Amz-Checksum-Xxhash128", "x-amz-checksum-xxhash128", "ChecksumXXHASH128", 16},
}

// ByID returns the algorithm with the given ID, or nil.
func ByID(id metapb.Checksum_Algorithm) *Algorithm {
	for i := range All {
		if All[i].ID == id {
			return All[i]
		}
	}
	return nil
}

// ByElement returns the algorithm with the given XML element name, or nil.
func ByElement(name string) *Algorithm {
	for i := range All {
		if All[i].Element == name {
			return All[i]
		}
	}
	return nil
}

// Valid reports whether v is a base64-encoded checksum of the right length.
func (a *Algorithm) Valid(v string) bool {
	raw, err := base64.StdEncoding.DecodeString(v)
	return err == nil && len(raw) == a.size
}
