package server

import (
	"context"
	"errors"
	"fmt"

	"holdfast/cluster/formation"
	"holdfast/cluster/keyring"
	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/vfs"
	"holdfast/node/drive"
)

// openKeyring loads the root key from the data directories. If the key is not found, a later
// startup step either generates it (for a new cluster) or fetches it from the other nodes.
func openKeyring(cfg *config) (err error) {
	secretIsNew, err := cfg.loadOrGenerateSecret()
	if err != nil {
		return err
	}
	keys := keyring.Config{Secret: cfg.Secret, SecretIsGenerated: cfg.secretIsGenerated, Dirs: cfg.responsiveDirs(), Logger: cfg.Logger}
	if cfg.keys, err = keyring.Open(keys); err != nil {
		if drive.IsDeviceError(err) && cfg.Network.Enabled() { // the operator probably replaced the wrong disk
			err = fmt.Errorf("%w; replace the failing disk (the node's other drives are empty)", err)
		}
		return err
	}
	cfg.newCluster = true
	for _, path := range cfg.responsiveDirs() {
		d, err := drive.ReadIdentity(vfs.OS{}, path)
		if err != nil { // reported later, when the drives are inspected
			continue
		}
		cfg.newCluster = false
		// A drive from release 0.1.0 has no keyring, and uses the cluster secret as its root key.
		// On a cluster node, the drive's key fingerprint may show that the secret is not the root
		// key. The node then fetches the root key from its peers instead.
		if cfg.keys.Record() == nil && (!cfg.Network.Enabled() || d.Mark == "" || d.Mark == rootKeyFingerprint(cfg.Secret)) {
			cfg.keys.UseSecretAsRoot()
		}
	}
	// Existing data must be opened with its original secret. A new secret cannot match, and a
	// secret loaded from the drives cannot be verified without a keyring record.
	if hasRecord := cfg.keys.Record() != nil; hasRecord && secretIsNew || !hasRecord && cfg.secretIsGenerated && !cfg.newCluster {
		return errSecretMissing
	}
	if !cfg.Network.Enabled() {
		err = cfg.keys.UnsealError()
	}
	cfg.root = cfg.keys.Root()
	return err
}

// awaitRootKey obtains the root key for a cluster node. For a new cluster, it takes the key from
// the formation plan. Otherwise it fetches the key from the other nodes.
func (s *server) awaitRootKey(ctx context.Context, participant *formation.Participant, cluster id.Cluster, plan *formation.Plan) error {
	k := s.cfg.keys
	if plan != nil && k.Root().IsZero() {
		if len(plan.Keyring) == 0 {
			k.UseSecretAsRoot()
		} else if err := k.AdoptRecord(plan.Keyring); err != nil && !errors.Is(err, keyring.ErrSecretMismatch) {
			return err
		}
	}
	if k.Root().IsZero() {
		if len(s.cfg.Data) > 0 && !s.cfg.newCluster {
			s.cfg.Logger.Warn("the cluster secret does not match the drives; querying the other nodes in case the secret was rotated", "error", k.UnsealError())
		}
		if err := participant.AwaitKeyring(ctx, cluster, k.AdoptRecord); err != nil {
			return errors.Join(err, k.UnsealError())
		}
	}
	var err error
	s.cfg.root, err = k.EnsureRecord(cluster, false)
	return err
}

// onSecretReplaced is called when this node's cluster secret has been replaced by a rotation. If
// the node is still starting, it aborts the startup. Otherwise it does nothing, because a running
// node only logs the problem.
func (s *server) onSecretReplaced(err error) {
	if cancel := s.cancelStartup.Load(); cancel != nil {
		(*cancel)(err)
	}
}

// filterStartupError filters the error from a failed startup. It returns nil if the server was
// asked to stop. If startup was aborted because the cluster secret was replaced, it returns the
// cause of the abort. Otherwise it returns err.
func filterStartupError(ctx context.Context, err error) error {
	if cause := context.Cause(ctx); errors.Is(cause, rpc.ErrSecretReplaced) {
		return cause
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		err = nil
	}
	return err
}
