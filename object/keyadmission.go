package object

import (
	"context"

	"holdfast/bucket/customerkey"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// checkKeyMayWrite returns kind.AccessDenied if env is an SSE-C envelope whose key the bucket does
// not accept for writes. If key is nil, the key is identified by the name stored in env. The check
// runs when a write starts and again before it commits, because a key may be retired while the body
// is being received.
func (e *Engine) checkKeyMayWrite(ctx context.Context, t target, env *metapb.Envelope, key *seal.CustomerKey) error {
	if !isSSEC(env) {
		return nil
	}
	r, err := e.keyRegistry(ctx, t.bucketName)
	if err != nil {
		return err
	}
	name := env.KeyName
	if key != nil {
		if name, err = registeredName(r, key); err != nil {
			return err
		}
	}
	return r.CheckWrite(name)
}

// checkKeyMayComplete is like checkKeyMayWrite, but for completing an upload. The key is optional
// in that request. If it is omitted and the upload has no registered key name, the error explains
// how to complete the upload.
func (e *Engine) checkKeyMayComplete(ctx context.Context, t target, u *metapb.Upload, key *seal.CustomerKey) error {
	err := e.checkKeyMayWrite(ctx, t, u.Envelope, key)
	if kind.Is(err, kind.AccessDenied) && key == nil && u.Envelope.GetKeyName() == "" {
		return kind.New(kind.AccessDenied, "The upload's SSE-C key is not registered for this bucket. Register the key and include it in CompleteMultipartUpload.")
	}
	return err
}

// newWriteEnvelope is like newEnvelope, but rejects an SSE-C key that the bucket does not accept.
func (e *Engine) newWriteEnvelope(ctx context.Context, spec encryptionSpec, t target, v id.Version) (*seal.ObjectKey, *metapb.Envelope, error) {
	key, env, err := e.newEnvelope(ctx, spec, t, v)
	if err == nil {
		err = e.checkKeyMayWrite(ctx, t, env, nil)
	}
	if err != nil {
		key.Zero()
		return nil, nil, err
	}
	return key, env, nil
}

// admitReplicaKey records the key name that another site reports for env, and returns
// kind.AccessDenied if the bucket does not accept a key of that name. The name cannot be verified,
// because this cluster does not receive the key.
func (e *Engine) admitReplicaKey(ctx context.Context, t target, name string, env *metapb.Envelope) error {
	if name != "" {
		if err := customerkey.CheckName(name); err != nil {
			return err
		}
	}
	env.KeyName, env.KeyNameClaimed = name, name != ""
	return e.checkKeyMayWrite(ctx, t, env, nil)
}
