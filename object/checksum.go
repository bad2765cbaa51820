package object

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"strconv"

	"github.com/minio/crc64nvme"

	"holdfast/internal/buffer"
	"holdfast/internal/kind"
	"holdfast/internal/multimd5"
	"holdfast/proto/metapb"
)

// digests computes the hashes of a plaintext body. These are the requested checksum and, if needed
// for the ETag or for Content-MD5, the MD5. A nil *digests computes nothing.
type digests struct {
	md5        multimd5.Hash
	releaseMD5 func()
	sum        hash.Hash
	crc        hash.Hash // see bodySpec.combine
}

func (dw *dataWriter) newDigests(withMD5, withCRC bool, c *Checksum) *digests {
	d := &digests{}
	if withMD5 {
		d.md5, d.releaseMD5 = dw.md5.New()
	}
	if c != nil {
		d.sum = c.Algorithm.NewHash()
	}
	if withCRC {
		d.crc = crc64nvme.New()
	}
	if d.md5 == nil && d.sum == nil && d.crc == nil {
		return nil
	}
	return d
}

// release must be called after the last write.
func (d *digests) release() {
	if d != nil && d.md5 != nil {
		d.releaseMD5()
	}
}

func (d *digests) write(b []byte) {
	buffer.RaceRead(b)
	if d.md5 != nil {
		_, _ = d.md5.Write(b) // a hash never fails
	}
	if d.sum != nil {
		d.sum.Write(b)
	}
	if d.crc != nil {
		d.crc.Write(b)
	}
}

// verify compares the digests with the values sent by the client. It returns the MD5 and the
// checksum, each of which is nil if it was not computed.
func (d *digests) verify(contentMD5 []byte, c *Checksum) (md5sum, sum []byte, err error) {
	if d == nil {
		return nil, nil, nil
	}
	if d.md5 != nil {
		md5sum = d.md5.Sum(nil)
		if contentMD5 != nil && string(contentMD5) != string(md5sum) {
			return nil, nil, kind.WithDetails(kind.New(kind.BadDigest, "The Content-MD5 you specified did not match what we received."),
				"ExpectedDigest", base64.StdEncoding.EncodeToString(contentMD5), "CalculatedDigest", base64.StdEncoding.EncodeToString(md5sum))
		}
	}
	if d.sum != nil {
		sum = d.sum.Sum(nil)
		if err := verifyClientChecksum(c, sum); err != nil {
			return nil, nil, err
		}
	}
	return md5sum, sum, nil
}

func verifyClientChecksum(c *Checksum, sum []byte) error {
	if c.Want == nil {
		return nil
	}
	want, err := c.Want()
	if err != nil {
		return err
	}
	if want != "" && want != base64.StdEncoding.EncodeToString(sum) {
		return kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", c.Algorithm)
	}
	return nil
}

// formatChecksum formats a raw checksum as it appears in S3 headers.
func formatChecksum(raw []byte, typ metapb.Checksum_Type, partCount uint32) string {
	s := base64.StdEncoding.EncodeToString(raw)
	if typ == metapb.Checksum_COMPOSITE {
		s += "-" + strconv.FormatUint(uint64(partCount), 10)
	}
	return s
}

func newChecksumValue(c *metapb.Checksum, raw []byte) *ChecksumValue {
	return &ChecksumValue{Algorithm: c.Algorithm, Type: c.Type, Value: formatChecksum(raw, c.Type, c.Parts)}
}

// compositeChecksum returns the checksum of the concatenated part checksums.
func compositeChecksum(algorithm metapb.Checksum_Algorithm, partSums [][]byte) []byte {
	h := algorithm.NewHash()
	for _, p := range partSums {
		h.Write(p)
	}
	return h.Sum(nil)
}

// fullObjectChecksum combines the CRCs of consecutive parts into the CRC of the whole object.
func fullObjectChecksum(algorithm metapb.Checksum_Algorithm, partSums [][]byte, sizes []uint64) ([]byte, error) {
	var poly uint64
	var bits int
	switch algorithm {
	case metapb.Checksum_CRC32:
		poly, bits = crc32.IEEE, 32
	case metapb.Checksum_CRC32C:
		poly, bits = crc32.Castagnoli, 32
	case metapb.Checksum_CRC64NVME:
		poly, bits = nvmePolynomial, 64
	default:
		return nil, fmt.Errorf("object: %s checksums of parts cannot be combined", algorithm)
	}
	var crc uint64
	for i, p := range partSums {
		crc = combineCRC(poly, crc, decodeBigEndian(p), sizes[i])
	}
	out := binary.BigEndian.AppendUint64(nil, crc)
	return out[8-bits/8:], nil
}

func decodeBigEndian(b []byte) uint64 {
	var v uint64
	for _, x := range b {
		v = v<<8 | uint64(x)
	}
	return v
}
