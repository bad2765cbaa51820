package object

import (
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// unwrapCustomerEnvelope decrypts the object key in an SSE-C envelope, which may have been created
// in another bucket.
func (e *Engine) unwrapCustomerEnvelope(env *metapb.Envelope, customerKey *seal.CustomerKey, b seal.Binding) (*seal.ObjectKey, error) {
	stored := ciphertext.Envelope(env)
	if err := e.cfg.BindingKey.Verify(stored, b); err != nil {
		return nil, err
	}
	original, origin, err := stored.Original(b)
	if err != nil {
		return nil, err
	}
	return seal.Unwrap(original, customerKey, origin)
}
