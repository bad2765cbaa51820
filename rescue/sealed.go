package rescue

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"

	"holdfast/internal/id"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// sealedVersion describes an SSE-C version whose key is missing.
type sealedVersion struct {
	descriptor *ciphertext.Descriptor
	parts      []*metapb.Part
}

// storedSizes returns the ciphertext size of each part that Item.Read can select.
func (v *sealedVersion) storedSizes() (sizes []uint64) {
	for i, p := range v.parts {
		if i == 0 || v.descriptor.Multipart {
			sizes = append(sizes, 0)
		}
		sizes[len(sizes)-1] += uint64(seal.SealedLen(int64(p.Size)))
	}
	return sizes
}

func (v *version) binding() seal.Binding {
	return seal.Binding{Bucket: v.bucketID, Key: v.key, Version: id.Version(v.manifest.VersionId)}
}

// describeSealed returns the information needed to send v as ciphertext. It returns nil unless
// keyErr, the error from unwrapKey, indicates that only the SSE-C key is missing.
func (v *version) describeSealed(keyErr error) *sealedVersion {
	if keyErr != errNoKey { //nolint:errorlint // it is never wrapped
		return nil
	}
	d, err := ciphertext.Describe(v.manifest, v.binding())
	if err != nil {
		return nil
	}
	return &sealedVersion{d, v.manifest.Parts}
}

// acceptsSealed reports whether the store can receive an item in the Sealed state. If it cannot,
// but could with different options or credentials, acceptsSealed appends a hint to item.Reason.
func (s *Store) acceptsSealed(ctx context.Context, item *Item) (bool, error) {
	if item.sealed == nil {
		return false, nil
	}
	s.probe.Do(func() {
		s.probeErr = withRetry(ctx, func() (err error) {
			s.ciphertext, err = s.client.ServiceHeader(ctx, ciphertext.Header, ciphertext.Query)
			return err
		})
	})
	switch {
	case s.ciphertext == "":
	case s.bucket != "": // the envelope is bound to the object's key
		item.Reason += ", or send it without the key by using --to s3://"
	case s.ciphertext == ciphertext.Accepted:
		return true, nil
	default:
		item.Reason += ", or send it without the key by using the target's root credentials"
	}
	return false, s.probeErr
}

// uploadSealed sends the ciphertext of an SSE-C version to a Holdfast cluster.
func (s *Store) uploadSealed(ctx context.Context, bucket, key string, item *Item, header http.Header) error {
	if err := s.sent.add(bucket, key); err != nil {
		return err
	}
	// The target may resume an earlier upload, or restart it once if its envelope is outdated.
	restarted := false
	for skipped := 0; ; {
		answer, err := s.sendSealedParts(ctx, bucket, key, item, header, skipped)
		if err != nil {
			return err
		}
		if answer == ciphertext.Accepted {
			item.State, item.Record, item.BucketID = Recovered, nil, ""
			return nil
		}
		missing, _ := strconv.Atoi(answer)
		if missing < 1 || missing > len(item.sealed.parts) || missing <= skipped+1 && restarted {
			return newRejectedError("the target did not store part %d", item.sealed.parts[skipped].Number)
		}
		restarted, skipped = restarted || missing <= skipped+1, missing-1
	}
}

// sendSealedParts sends the part at index skipped, or the whole object if it is not multipart. It
// returns the value of ciphertext.Header in the response.
func (s *Store) sendSealedParts(ctx context.Context, bucket, key string, item *Item, header http.Header, skipped int) (response string, err error) {
	d, parts := item.sealed.descriptor, item.sealed.parts
	if d.Skipped = skipped; d.Multipart {
		parts = parts[skipped : skipped+1]
	}
	descriptor, err := d.Encode()
	if err != nil {
		return "", err
	}
	header.Set(ciphertext.Header, descriptor)
	f, err := newSpool(s.scratch)
	if err != nil {
		return "", err
	}
	defer f.Close()
	if err := item.Read(ctx, f, skipped, skipped+1); err != nil {
		return "", err
	}
	err = withRetry(ctx, func() error {
		h, err := s.client.PutFrom(ctx, bucket, key, nil, header, ciphertext.BodySize(parts), func(w io.Writer) error {
			return writeFrames(w, parts, f.contents())
		})
		response = h.Get(ciphertext.Header)
		return err
	})
	return response, err
}

// writeFrames writes the given parts to w. The reader src holds their ciphertext, concatenated.
func writeFrames(w io.Writer, parts []*metapb.Part, src io.Reader) error {
	for _, p := range parts {
		err := ciphertext.WriteFrame(w, p, func(w io.Writer) error {
			_, err := io.CopyN(w, src, seal.SealedLen(int64(p.Size)))
			return err
		})
		if err != nil {
			return fmt.Errorf("part %d: %w", p.Number, err)
		}
	}
	return nil
}
