package replicator

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"holdfast/exchange/client"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// errNoReplica indicates that a rotation was skipped because the destination has no replica that
// could receive it. The version's status does not change.
var errNoReplica = errors.New("cannot rotate the SSE-C key: replica not found at the destination")

func notEligibleError(reason string) error { return &permanentError{"SrcObjectNotEligible", reason} }

// checkAcceptsSealed returns a permanent error if SSE-C versions cannot be sent to the destination.
func (p *Peer) checkAcceptsSealed(isHoldfast bool) error {
	switch {
	case !isHoldfast:
		return notEligibleError("the object is encrypted with SSE-C, and only the client has its key")
	case !p.permissions.SSEC:
		return notEligibleError("the object is encrypted with SSE-C, and the target was added without --replicate-sse-c")
	}
	return nil
}

// replicateSealed copies an SSE-C version to the destination as ciphertext. If the destination
// already has the version, it receives the current envelope, tags and locks.
func (p *Peer) replicateSealed(ctx context.Context, destBucket string, isHoldfast bool, info *object.Info, event string) error {
	if err := p.checkAcceptsSealed(isHoldfast); err != nil {
		return err
	}
	v, err := p.openSealed(ctx, info)
	if err != nil {
		return err
	}
	missing := 1
	if v.Size >= offerThreshold(event) {
		missing, err = p.sendSealed(ctx, destBucket, v, 0, 0)
	}
	for missing > 0 && err == nil {
		if missing > len(v.Records) {
			return fmt.Errorf("the target requested part %d, but the object has %d parts", missing, len(v.Records))
		}
		first := missing
		missing, err = p.sendSealed(ctx, destBucket, v, first-1, len(v.Descriptor.Batch(v.Records, first-1)))
		if missing > 0 && missing <= first {
			return fmt.Errorf("the target did not store part %d", first)
		}
	}
	return err
}

// replicateRotation sends the envelope of an SSE-C version together with the tags and locks in
// info. It returns errNoReplica if the destination does not have the version.
func (p *Peer) replicateRotation(ctx context.Context, destBucket string, info *object.Info) error {
	v, err := p.openSealed(ctx, info)
	if err != nil {
		return err
	}
	v.Info = *info
	missing, err := p.sendSealed(ctx, destBucket, v, 0, 0)
	if err == nil && missing > 0 {
		return errNoReplica
	}
	return err
}

func (p *Peer) openSealed(ctx context.Context, info *object.Info) (*object.SealedVersion, error) {
	v, err := p.engine.OpenSealed(ctx, info.Bucket, info.Key, info.Identity.String())
	switch kind.Of(err) {
	case kind.InvalidRequest:
		return nil, notEligibleError(err.Error())
	case kind.Corrupt:
		return nil, &permanentError{"SrcObjectDamaged", err.Error()}
	}
	return v, err
}

// sendSealed sends the descriptor of v and the data of count parts, starting at index skipped. It
// returns the position of the first part that the destination is missing, or 0 if the version is
// complete.
func (p *Peer) sendSealed(ctx context.Context, destBucket string, v *object.SealedVersion, skipped, count int) (missing int, err error) {
	v.Descriptor.Skipped = skipped
	text, err := object.EncodeSealedReplica(&v.Info, v.Descriptor)
	if err != nil {
		return 0, err
	}
	if count == 0 {
		missing, err = p.sendDescriptor(ctx, destBucket, v.Key, text)
		return missing, classifySealedError(err)
	}
	answer, err := p.upload(ctx, destBucket, v.Key, nil, http.Header{headerReplica: {text}}, ciphertext.BodySize(v.Records[skipped:skipped+count]),
		func(w io.Writer) error { return v.WriteFrames(ctx, w, skipped, count) })
	if err != nil {
		return 0, classifySealedError(err)
	}
	return p.parseMissingPart(destBucket, answer)
}

// classifySealedError reclassifies an error from sending ciphertext. A digest mismatch becomes
// transient, and a rejection by an older release becomes a permanent error that explains the cause.
func classifySealedError(err error) error {
	switch {
	case client.IsCode(err, "BadDigest"): // the checksum is computed while sending, so a retry can succeed
		return fmt.Errorf("the ciphertext was corrupted in transit: %v", err) //nolint:errorlint // a client.Error would be permanent
	case client.IsCode(err, "InvalidArgument") && strings.Contains(err.Error(), "base64"):
		return notEligibleError("the object is encrypted with SSE-C, and the target's release cannot accept it: upgrade the target")
	}
	return err
}
