package metapb

import (
	"crypto/md5"  //nolint:gosec // a checksum of S3, not a signature
	"crypto/sha1" //nolint:gosec // a checksum of S3, not a signature
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"hash/crc32"

	"github.com/cespare/xxhash/v2"
	"github.com/minio/crc64nvme"
	"github.com/zeebo/xxh3"
)

// NewHash returns a hash for the S3 checksum algorithm, or nil if the algorithm is unknown.
func (a Checksum_Algorithm) NewHash() hash.Hash {
	switch a {
	case Checksum_CRC32:
		return crc32.NewIEEE()
	case Checksum_CRC32C:
		return crc32.New(crc32.MakeTable(crc32.Castagnoli))
	case Checksum_CRC64NVME:
		return crc64nvme.New()
	case Checksum_SHA1:
		return sha1.New() //nolint:gosec // see the import
	case Checksum_SHA256:
		return sha256.New()
	case Checksum_SHA512:
		return sha512.New()
	case Checksum_MD5:
		return md5.New() //nolint:gosec // see the import
	case Checksum_XXHASH64:
		return xxhash.New()
	case Checksum_XXHASH3:
		return xxh3.New()
	case Checksum_XXHASH128:
		return xxh3.New128()
	}
	return nil
}

// IsCRC reports whether a is a CRC. Only CRCs of parts can be combined into the checksum of a whole
// object.
func (a Checksum_Algorithm) IsCRC() bool {
	return a == Checksum_CRC32 || a == Checksum_CRC32C || a == Checksum_CRC64NVME
}
