package object

import (
	"context"
	"encoding/base64"
	"slices"
	"strings"

	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// checkChecksumType returns an error if the requested checksum type differs from the type that was
// specified when the upload was created.
func checkChecksumType(u *metapb.Upload, requested metapb.Checksum_Type) error {
	if requested == metapb.Checksum_UNSET || requested == u.ChecksumType {
		return nil
	}
	mode := "null"
	if u.ChecksumType != metapb.Checksum_UNSET {
		mode = u.ChecksumType.String()
	}
	return kind.New(kind.InvalidRequest, "The upload was created using the %s checksum mode. The complete request must use the same checksum mode.", mode)
}

// keyForCompletion returns the upload's unwrapped object key, or nil if no checksum requires the
// key. If the request includes an SSE-C key, that key is verified in both cases.
func (e *Engine) keyForCompletion(ctx context.Context, t target, u *metapb.Upload, chosen []*metapb.Part, r *CompleteRequest) (*seal.ObjectKey, error) {
	claimed := slices.ContainsFunc(r.Parts, func(p CompletePart) bool { return p.Checksum != "" })
	needed := u.ChecksumAlgorithm != metapb.Checksum_NONE || claimed
	switch {
	case r.Customer == nil && isSSEC(u.Envelope) && needed:
		return nil, errUploadKeyRequired()
	case r.Customer != nil, u.Envelope.GetMethod() != 0 && needed:
		return e.unwrapUploadKey(ctx, u, r.Customer, t)
	case u.Envelope.GetMethod() == 0, slices.ContainsFunc(chosen, func(p *metapb.Part) bool { return !hasCRC(p) }):
		return nil, nil
	}
	key, err := e.unwrapUploadKey(ctx, u, nil, t)
	if err != nil { // The client did not request a checksum, so do not fail an upload that may have taken days.
		e.cfg.Logger.Warn("cannot unwrap the upload's key; completing the upload without a checksum", "bucket", r.Bucket, "error", err)
		return nil, nil
	}
	return key, nil
}

func errUploadKeyRequired() error {
	return kind.New(kind.SSECPartRequired, "The multipart upload initiate requested encryption. Subsequent part requests must include the appropriate encryption parameters.")
}

// computeUploadChecksum derives the object's checksum from the checksums of its parts, and verifies
// the values sent by the client. It returns the checksum both as a record and as raw bytes. Both
// are nil if the object has no checksum.
func (e *Engine) computeUploadChecksum(u *metapb.Upload, chosen []*metapb.Part, r *CompleteRequest, key *seal.ObjectKey) (*metapb.Checksum, []byte, error) {
	for i, p := range chosen {
		if err := verifyPartChecksum(u, p, &r.Parts[i], key); err != nil {
			return nil, nil, err
		}
	}
	c, sum, err := combinePartChecksums(u, chosen, key)
	if err != nil {
		return nil, nil, err
	}
	if err := verifyObjectChecksum(u, r.Checksum, c, sum); err != nil {
		return nil, nil, err
	}
	if u.ChecksumType == metapb.Checksum_COMPOSITE {
		for i := range r.Parts {
			if r.Parts[i].Checksum == "" {
				return nil, nil, kind.New(kind.InvalidRequest, "The upload was created using a %s checksum. The complete request must include the checksum for each part. It was missing for part %d in the request.",
					lowercaseAlgorithm(u.ChecksumAlgorithm), r.Parts[i].Number)
			}
		}
	}
	if sum == nil {
		return nil, nil, nil
	}
	c, err = e.setObjectChecksum(c, sum, key)
	return c, sum, err
}

// verifyPartChecksum compares the checksum that the client listed for a part with the one computed
// when the part was uploaded.
func verifyPartChecksum(u *metapb.Upload, p *metapb.Part, requested *CompletePart, key *seal.ObjectKey) error {
	if requested.Checksum == "" {
		return nil
	}
	if u.ChecksumAlgorithm != metapb.Checksum_NONE && requested.ChecksumAlgorithm != u.ChecksumAlgorithm {
		return kind.New(kind.BadDigest, "The %s you specified for part %d did not match what we received.", lowercaseAlgorithm(requested.ChecksumAlgorithm), p.Number)
	}
	open := decodePartChecksum
	if requested.ChecksumAlgorithm == metapb.Checksum_CRC64NVME {
		open = decodePartCRC
	} else if requested.ChecksumAlgorithm != p.Checksum.GetAlgorithm() {
		return errInvalidPart(requested)
	}
	sum, err := open(p, key)
	if err != nil {
		return err
	}
	if sum == nil || base64.StdEncoding.EncodeToString(sum) != requested.Checksum {
		return errInvalidPart(requested)
	}
	return nil
}

// combinePartChecksums computes the object's checksum from the checksums of its parts, without
// reading any data. It uses the upload's algorithm, which defaults to CRC64NVME. The raw checksum
// that it returns is nil if any part lacks a checksum. It is also nil if the checksums are
// encrypted and key is nil.
func combinePartChecksums(u *metapb.Upload, chosen []*metapb.Part, key *seal.ObjectKey) (*metapb.Checksum, []byte, error) {
	c, open := &metapb.Checksum{Algorithm: u.ChecksumAlgorithm, Type: u.ChecksumType}, decodePartChecksum
	if c.Algorithm == metapb.Checksum_NONE {
		c.Algorithm, c.Type, open = metapb.Checksum_CRC64NVME, metapb.Checksum_FULL_OBJECT, decodePartCRC
	}
	sums, sizes := make([][]byte, len(chosen)), make([]uint64, len(chosen))
	for i, p := range chosen {
		sum, err := open(p, key)
		if err != nil || sum == nil {
			return c, nil, err
		}
		sums[i], sizes[i] = sum, p.Size
	}
	if c.Type != metapb.Checksum_FULL_OBJECT {
		c.Type, c.Parts = metapb.Checksum_COMPOSITE, uint32(len(chosen))
		return c, compositeChecksum(c.Algorithm, sums), nil
	}
	sum, err := fullObjectChecksum(c.Algorithm, sums, sizes)
	return c, sum, err
}

// verifyObjectChecksum compares the client's checksum of the object with the computed checksum. It
// returns an error if the checksum cannot be verified, because the client would interpret success
// as a match.
func verifyObjectChecksum(u *metapb.Upload, want *ChecksumValue, c *metapb.Checksum, sum []byte) error {
	if want == nil {
		return nil
	}
	if u.ChecksumAlgorithm == metapb.Checksum_NONE && (sum == nil || want.Algorithm != c.Algorithm) {
		return kind.New(kind.InvalidRequest, "The %s of the object cannot be verified because the upload was not created with that checksum algorithm (x-amz-checksum-algorithm).", want.Algorithm)
	}
	bare := formatChecksum(sum, metapb.Checksum_FULL_OBJECT, 0) // the part count suffix is optional
	if want.Algorithm != c.Algorithm || want.Value != bare && want.Value != formatChecksum(sum, c.Type, c.Parts) {
		return kind.New(kind.BadDigest, "The %s you specified did not match the calculated checksum.", lowercaseAlgorithm(c.Algorithm))
	}
	return nil
}

// lowercaseAlgorithm returns the algorithm name in lower case, as most AWS error messages spell it.
func lowercaseAlgorithm(a metapb.Checksum_Algorithm) string { return strings.ToLower(a.String()) }
