package metapb

import (
	"crypto/sha1" //nolint:gosec // a checksum of S3, not a signature
	"crypto/sha256"
	"hash"
	"hash/crc32"

	"github.com/minio/crc64nvme"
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
	}
	return nil
}
