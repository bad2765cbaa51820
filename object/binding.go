package object

import (
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/object/ciphertext"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// partBinder returns the binder for the parts of the SSE-C version v, whose envelope is env.
func (e *Engine) partBinder(t target, v id.Version, env *metapb.Envelope) *seal.PartBinder {
	return e.cfg.BindingKey.Parts(ciphertext.Envelope(env), t.kmsLocation(v).Binding)
}

// verifyEnvelope checks the binding tag of the SSE-C version m without its customer key, and
// returns the binder with which to verify its parts.
func (e *Engine) verifyEnvelope(t target, m *metapb.Manifest) (*seal.PartBinder, error) {
	v, err := id.FromBytes[id.Version](m.VersionId)
	if err != nil || !isSSEC(m.Envelope) || e.cfg.BindingKey.Verify(ciphertext.Envelope(m.Envelope), t.kmsLocation(v).Binding) != nil {
		return nil, kind.New(kind.Corrupt, "the encryption envelope of %q does not match the object", t.key)
	}
	return e.partBinder(t, v, m.Envelope), nil
}
