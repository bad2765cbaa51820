package object

import (
	"context"

	"holdfast/bucket/customerkey"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/proto/metapb"
	"holdfast/seal"
)

// keyRule selects how the registered keys of a bucket apply to a write.
type keyRule int

const (
	// clientRule rejects a retired key, and an unregistered key if the bucket enforces its keys.
	clientRule keyRule = iota
	// replicaRule is like clientRule, but its error affects only one version of a transfer.
	replicaRule
	// importRule is like replicaRule, but rejects only retired keys. The versions of another store
	// predate the bucket's registered keys.
	importRule
	// fillRule accepts every key. The version is already in the bucket, where ListKeyUsage reports
	// it, and it can be neither read nor rotated until its data is stored.
	fillRule
)

// keyAdmission holds the information, beyond the command, that is needed to check the SSE-C key of
// a write. The zero value applies the strictest rule to the key name in the command's envelope.
type keyAdmission struct {
	rule keyRule
	// key is the key that opens the envelope, or nil if the request does not include it. Unlike the
	// name in the envelope, it also identifies a key that was registered after the write started.
	key *seal.CustomerKey
	// upload is the upload that the command completes. CompleteUpload requires it.
	upload *metapb.Upload
}

// keyAdmission returns the admission of a. The upload is nil unless the command completes it.
func (a *Adoption) keyAdmission(upload *metapb.Upload) keyAdmission {
	admission := keyAdmission{rule: importRule, key: a.Customer, upload: upload}
	switch {
	case a.fill:
		admission.rule = fillRule
	case a.replica || a.restore:
		admission.rule = replicaRule
	}
	return admission
}

// admitCommand checks the SSE-C envelope that cmd stores against the bucket's registered keys, and
// records the revision of the bucket in cmd. Engine.commit calls it before every proposal, and the
// group rejects the command if the revision is outdated (see fenceKeyWrites).
//
// An envelope can enter a bucket only in these ways:
//
//	operation                                   command                       rule
//	PutObject, PostObject                       PutVersion                    clientRule
//	CopyObject, also onto itself                PutVersion                    clientRule
//	CreateMultipartUpload                       CreateUpload                  clientRule
//	CompleteMultipartUpload                     CompleteUpload                clientRule
//	UpdateObjectEncryption (rotate, label)      UpdateVersion                 clientRule
//	replica or rescued version, as ciphertext   PutVersion, or both uploads   replicaRule
//	rotation of such a version                  UpdateVersion                 replicaRule
//	import as ciphertext                        PutVersion, or both uploads   importRule
//	rotation of an imported version             UpdateVersion                 importRule
//	backfill or read-through of an import       PutVersion, or both uploads   fillRule
//
// "Both uploads" stands for CreateUpload followed by CompleteUpload. A bucket restore, and a rescue
// that has the key, are S3 clients. A part has no envelope. The recovery of a group from a metadata
// backup restores envelopes without a command, so no check applies to it.
func (e *Engine) admitCommand(ctx context.Context, t target, cmd *metapb.Command) error {
	env := cmd.NewEnvelope()
	if cmd.GetCompleteUpload() != nil {
		if t.admission.upload == nil {
			return kind.New(kind.Unknown, "object: completing an upload requires its record")
		}
		env = t.admission.upload.Envelope
	}
	if !isSSEC(env) {
		return nil
	}
	if len(env.MinioIv) > 0 {
		cmd.Needs = max(cmd.Needs, uint32(release.MinIOCiphertext))
	}
	revision, err := e.admitKey(ctx, t, env)
	cmd.KeyRevision = revision
	return err
}

// admitKey returns an error if the bucket does not accept the key of the SSE-C envelope env.
// Otherwise it returns the revision of the bucket that it checked. If the key is available, admitKey
// updates the key name in env.
func (e *Engine) admitKey(ctx context.Context, t target, env *metapb.Envelope) (revision uint64, err error) {
	b, err := e.catalog.lookupTargetBucket(ctx, t)
	if err != nil {
		return 0, err
	}
	r, err := customerkey.Decode(b.Documents[DocumentCustomerKeys])
	if err != nil {
		return 0, err
	}
	if key := t.admission.key; key != nil {
		if env.KeyName, err = registeredName(r, key); err != nil {
			return 0, err
		}
	}
	return b.Revision, t.admission.check(&r.List, env.KeyName)
}

// check returns an error if a rejects the named key. The name is empty for an unregistered key.
func (a keyAdmission) check(keys *customerkey.List, name string) error {
	denial := keys.CheckWrite(name)
	switch {
	case denial == nil, a.rule == fillRule, a.rule == importRule && keys.Find(name) == nil:
		return nil
	case a.rule != clientRule:
		return errVersionRejected(denial)
	case a.upload != nil && a.key == nil && name == "":
		return kind.New(kind.AccessDenied, "The upload's SSE-C key is not registered for this bucket. Register the key and include it in CompleteMultipartUpload.")
	}
	return denial
}

// precheckKey rejects a write before its body is received if admitCommand would reject its envelope.
func (e *Engine) precheckKey(ctx context.Context, t target, env *metapb.Envelope) (err error) {
	if isSSEC(env) {
		_, err = e.admitKey(ctx, t, env)
	}
	return err
}

// admitReplicaKey records the key name that another site reports for env, and returns an error if
// the bucket does not accept a key of that name. The name cannot be verified, because this cluster
// does not receive the key.
func (e *Engine) admitReplicaKey(ctx context.Context, t target, name string, env *metapb.Envelope) error {
	if name != "" {
		if err := customerkey.CheckName(name); err != nil {
			return err
		}
	}
	env.KeyName, env.KeyNameClaimed = name, name != ""
	return e.precheckKey(ctx, t, env)
}
