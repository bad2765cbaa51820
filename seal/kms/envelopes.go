package kms

import (
	"context"
	"errors"
	"io"

	"holdfast/seal"
)

// Envelopes wraps and unwraps object keys for SSE-S3 and SSE-KMS. It selects the KMS and builds the
// encryption context for each object. It is safe for concurrent use.
type Envelopes struct {
	S3      KMS             // for SSE-S3; always the built-in KMS
	KMS     KMS             // for SSE-KMS; nil if not configured
	Buckets *BucketKeyCache // if nil, every use of a bucket key calls the KMS
	Rand    io.Reader       // source for salts and nonces
}

// ObjectLocation identifies an object version. Binding ties the envelope to that version.
// BucketName and the object's name form the ARN in the encryption context.
type ObjectLocation struct {
	seal.Binding
	BucketName string
}

// Wrap creates the envelope for an object key. sse.KeyID is the name of the master key (see
// Names.ParseKeyID). SSE-S3 ignores this field and always uses KeyS3.
func (e *Envelopes) Wrap(ctx context.Context, key *seal.ObjectKey, sse seal.SSE, loc ObjectLocation) (seal.ManagedEnvelope, error) {
	r := seal.KeyRef{Method: sse.Method, KeyID: sse.KeyID, Context: sse.Context, BucketKey: sse.BucketKey}
	if sse.Method == seal.SSES3 {
		r = seal.KeyRef{Method: sse.Method, KeyID: KeyS3}
	}
	k, c, err := e.selectKMS(r, loc)
	if err != nil {
		return seal.ManagedEnvelope{}, err
	}
	var d DataKey
	if r.BucketKey && e.Buckets != nil {
		d, err = e.Buckets.ForWrite(ctx, k, r.KeyID, c)
	} else {
		d, err = k.GenerateDataKey(ctx, r.KeyID, c)
	}
	if err != nil {
		return seal.ManagedEnvelope{}, err
	}
	defer d.Key.Zero()
	r.Blob = d.Blob
	return key.WrapManaged(d.Key, r, loc.Binding, e.Rand)
}

// Unwrap decrypts the object key in an envelope. It returns an *Error if the KMS call fails, and
// kind.Corrupt if the envelope fails authentication.
func (e *Envelopes) Unwrap(ctx context.Context, envelope seal.ManagedEnvelope, loc ObjectLocation) (*seal.ObjectKey, error) {
	k, c, err := e.selectKMS(envelope.KeyRef, loc)
	if err != nil {
		return nil, err
	}
	var data *seal.KMSKey
	if envelope.BucketKey && e.Buckets != nil {
		data, err = e.Buckets.ForRead(ctx, k, envelope.KeyID, envelope.Blob, c)
	} else {
		data, err = k.Decrypt(ctx, envelope.KeyID, envelope.Blob, c)
	}
	if err != nil {
		return nil, err
	}
	defer data.Zero()
	return seal.UnwrapManaged(envelope, data, loc.Binding)
}

// selectKMS returns the KMS for ref.Method and the encryption context to send to it.
func (e *Envelopes) selectKMS(ref seal.KeyRef, loc ObjectLocation) (KMS, seal.Context, error) {
	c, err := ref.Context.WithARN(loc.BucketName, loc.Key, ref.BucketKey)
	if err != nil {
		return nil, nil, err
	}
	k := e.S3
	if ref.Method == seal.SSEKMS {
		k = e.KMS
	}
	switch {
	case ref.Method.Header() == "":
		return nil, nil, errors.New("kms: envelope has no encryption method")
	case k == nil:
		return nil, nil, &Error{Code: Unavailable, Message: "No key management service is configured."}
	}
	return k, c, nil
}
