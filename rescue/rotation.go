package rescue

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"google.golang.org/protobuf/proto"

	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
)

// loadRewrappedMs sets e.RewrappedMs from e.Record, because lists up to release 0.4.0 omit it.
func (e *Entry) loadRewrappedMs() {
	if m := new(metapb.Manifest); e.RewrappedMs == 0 && e.Encryption == "SSE-C" && proto.Unmarshal(e.Record, m) == nil {
		e.RewrappedMs = m.Envelope.GetRewrappedMs()
	}
}

// revisitRecovered counts a version that an earlier run recovered. If that run sent the version to
// a store and its SSE-C key has been rotated since, it also sends the new envelope. The unwrap
// function returns the version and the result of keyUnwrapper.unwrapKey.
func (r *run) revisitRecovered(ctx context.Context, e *Entry, unwrap func() (*version, error)) error {
	store, isStore := r.cfg.Target.(*Store)
	rotated := isStore && r.list.wasRotated(e)
	var err error
	if rotated {
		v, keyErr := unwrap()
		if keyErr == nil { // the envelope is sent in the same way whether or not the key is available
			v.objectKey.Zero()
			keyErr = errNoKey
		}
		err = store.sendEnvelope(ctx, &Item{Entry: e, sealed: v.describeSealed(keyErr)})
	}
	e.State, e.Reason, e.Record = Recovered, r.list.partialReason(e), nil
	if err != nil {
		if err := r.classifyResult(ctx, e, err); err != nil {
			return err
		}
		return r.recordEntry(e, true)
	}
	if rotated {
		r.list.markRotated(e)
	}
	r.countEntry(e, true)
	return nil
}

// sendEnvelope replaces the envelope of a version that an earlier run sent as ciphertext. It returns
// a *RejectedError if the store's copy keeps an earlier key.
func (s *Store) sendEnvelope(ctx context.Context, item *Item) error {
	accepted, err := s.acceptsSealed(ctx, item)
	if accepted {
		err = withRetry(ctx, func() (err error) {
			accepted, err = s.replaceEnvelope(ctx, item)
			return err
		})
	}
	const remedy = `its key was rotated after an earlier run sent it, so run "holdfast key rotate" on the target`
	switch rejected := new(RejectedError); {
	case errors.As(err, &rejected):
		return newRejectedError("%s: %w", remedy, rejected)
	case err == nil && !accepted:
		return newRejectedError(remedy)
	}
	return err
}

// replaceEnvelope sends the descriptor of item without data, and reports whether the store's copy
// then has that envelope or a newer one. It reads the result back, because release 0.4.0
// acknowledges the descriptor of an existing version without applying it.
func (s *Store) replaceEnvelope(ctx context.Context, item *Item) (bool, error) {
	d, bucket := item.sealed.descriptor, suffixedBucketName(item.Bucket, s.suffix)
	descriptor, err := d.Encode()
	if err != nil {
		return false, err
	}
	res, err := s.client.Do(ctx, http.MethodPut, bucket, item.Key, nil, http.Header{ciphertext.Header: {descriptor}}, nil)
	if err != nil {
		return false, err
	}
	if err := res.Body.Close(); err != nil || res.Header.Get(ciphertext.Header) != ciphertext.Accepted {
		return false, err
	}
	res, err = s.client.Do(ctx, http.MethodHead, bucket, item.Key, url.Values{"versionId": {d.Version.String()}}, http.Header{ciphertext.Header: {ciphertext.Query}}, nil)
	if err != nil {
		return false, err
	}
	stored, err := ciphertext.Parse(res.Header.Get(ciphertext.Header))
	return err == nil && stored.RewrappedMs >= d.RewrappedMs, res.Body.Close()
}
