package keyring

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
	"holdfast/internal/vfs"
	"holdfast/proto/metapb"
)

// Metadata provides access to the system group. It is implemented by *client.Client.
type Metadata interface {
	Apply(ctx context.Context, group uint32, cmd *metapb.Command) (*metapb.Result, error)
	Query(ctx context.Context, group uint32, q *metapb.Query) (*metapb.Answer, error)
}

// Config configures a Keeper.
type Config struct {
	// Secret is the cluster secret from this node's configuration.
	Secret secret.Cluster
	// SecretIsGenerated is true if the operator supplied no secret. The Keeper then stores Secret
	// in every data directory.
	SecretIsGenerated bool
	// Dirs lists the data directories that store copies of the record. It is empty on a front node.
	Dirs []string
	FS   vfs.FS // defaults to vfs.OS
	// Now and Rand default to time.Now and crypto/rand.Reader.
	Now    func() time.Time
	Rand   io.Reader
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Secret.IsZero() {
		return errors.New("keyring: Config.Secret is required")
	}
	if c.FS == nil {
		c.FS = vfs.OS{}
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return nil
}

// Keeper maintains this node's copy of the Record. It also holds the root key, once the key has
// been unsealed. It is safe for concurrent use.
type Keeper struct {
	cfg Config

	updateMu sync.Mutex // serializes changes to the record

	mu            sync.Mutex // never held during disk I/O
	saved         bool       // the record has been written to the data directories
	record        *Record    // nil until a record is known
	raw           []byte     // the encoded record
	keys          unsealedKeys
	onTrustChange func(rpc.Trust, []secret.Cluster) error
	metadata      Metadata
	peerFetcher   func(ctx context.Context) error
}

// Open returns a Keeper with the record found in the data directories, if any. Use Root to check
// whether the root key is available.
func Open(cfg Config) (*Keeper, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	k := &Keeper{cfg: cfg}
	var err error
	if k.record, k.raw, err = loadRecord(cfg.FS, cfg.Dirs); err != nil || k.record == nil {
		return k, err
	}
	if k.keys, err = k.record.open(cfg.Secret); err != nil && !errors.Is(err, ErrSecretMismatch) {
		return nil, fmt.Errorf("keyring: open the root key in %s: %w", FileName, err)
	}
	return k, nil
}

// Root returns the root key, or the zero value if it is not known yet.
func (k *Keeper) Root() secret.Cluster {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.keys.root
}

// SessionSecrets returns the secrets that protect clients' session tokens. New tokens are sealed
// with the first secret. A token sealed with any of the secrets is accepted.
func (k *Keeper) SessionSecrets() []secret.Cluster {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.record == nil || k.hasStaleSecret() {
		return []secret.Cluster{k.cfg.Secret}
	}
	return k.record.sessionSecrets(k.cfg.Secret, k.keys, k.cfg.Now())
}

// UnsealError returns the reason why the stored record cannot be unsealed. It returns nil if the
// record was unsealed or if no record is stored.
func (k *Keeper) UnsealError() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.record == nil || !k.keys.root.IsZero() {
		return nil
	}
	_, err := k.record.open(k.cfg.Secret)
	return err
}

// Record returns the encoded record to send to joining nodes, or nil if it is not known yet.
func (k *Keeper) Record() []byte {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.raw
}

// UseSecretAsRoot makes the cluster secret the root key if there is no record. Clusters created by
// release 0.1.0 use their secret in this way.
func (k *Keeper) UseSecretAsRoot() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.record == nil {
		k.keys.root = k.cfg.Secret
	}
}

// GenerateRecord creates the record for a new cluster. Every node must pass this record to
// AdoptRecord.
func (k *Keeper) GenerateRecord(cluster id.Cluster) ([]byte, error) {
	root, err := secret.Generate(k.cfg.Rand)
	if err != nil {
		return nil, err
	}
	r, err := newRecord(cluster, k.cfg.Secret, root, k.cfg.Rand)
	if err != nil {
		return nil, err
	}
	return r.encode()
}

// Cluster returns the cluster ID in the record, or the zero ID if there is no usable record. A node
// that was interrupted during its first start reuses this ID.
func (k *Keeper) Cluster() id.Cluster {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.record == nil || k.keys.root.IsZero() {
		return id.Cluster{}
	}
	c, _ := id.Parse[id.Cluster](k.record.Cluster) // validated by parseRecord
	return c
}

// EnsureRecord makes sure that the cluster has a persisted record, and returns the root key. If
// newCluster is true and there is no root key yet, it generates a root key.
func (k *Keeper) EnsureRecord(cluster id.Cluster, newCluster bool) (secret.Cluster, error) {
	k.mu.Lock()
	root, record, raw, dirs := k.keys.root, k.record, k.raw, k.cfg.Dirs
	k.mu.Unlock()
	if newCluster && k.cfg.SecretIsGenerated {
		// Every copy must be durable before anything depends on the secret.
		for _, dir := range dirs {
			if err := saveFirstSecret(k.cfg.FS, dir, k.cfg.Secret); err != nil {
				return secret.Cluster{}, err
			}
		}
	}
	var err error
	switch {
	case record != nil && record.Cluster != cluster.String():
		err = fmt.Errorf("keyring: %s belongs to cluster %s, but the drives belong to cluster %s", FileName, record.Cluster, cluster)
	case record != nil: // some directories may still lack a copy
	case !root.IsZero():
		if record, err = newRecord(cluster, k.cfg.Secret, root, k.cfg.Rand); err == nil {
			raw, err = record.encode()
		}
	case newCluster:
		raw, err = k.GenerateRecord(cluster)
	default:
		err = errors.New("keyring: root key is not available")
	}
	if err == nil {
		err = k.AdoptRecord(raw)
	}
	return k.Root(), err
}

// OnTrustChange registers a callback that receives the trusted secrets. The callback runs once
// immediately, and again whenever the record changes.
func (k *Keeper) OnTrustChange(callback func(rpc.Trust, []secret.Cluster) error) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.onTrustChange = callback
	return k.notifyTrust()
}

// notifyTrust passes the currently trusted secrets to the OnTrustChange callback. k.mu must be
// held.
func (k *Keeper) notifyTrust() error {
	if k.onTrustChange == nil || k.record == nil || k.hasStaleSecret() {
		return nil
	}
	return k.onTrustChange(k.record.trustedSecrets(k.cfg.Secret, k.keys))
}

// hasStaleSecret reports whether the record no longer accepts this node's secret. k.mu must be
// held.
func (k *Keeper) hasStaleSecret() bool {
	own := k.cfg.Secret.Fingerprint()
	return own != k.record.Current.Secret && (k.record.Next == nil || own != k.record.Next.Secret)
}

// errRootMismatch indicates that a record belongs to another cluster or was forged.
var errRootMismatch = errors.New("keyring: root key mismatch in received record")

// AdoptRecord persists an encoded record and then starts using it. A record that is older than the
// current one is ignored.
func (k *Keeper) AdoptRecord(raw []byte) error {
	r, err := parseRecord(raw)
	if err != nil {
		return err
	}
	k.updateMu.Lock()
	defer k.updateMu.Unlock()
	k.mu.Lock()
	old, root, dirs, same := k.record, k.keys.root, k.cfg.Dirs, k.saved && bytes.Equal(raw, k.raw)
	k.mu.Unlock()
	if same || old != nil && old.Cluster == r.Cluster && !root.IsZero() && r.Sequence < old.Sequence {
		return nil
	}
	o, err := r.open(k.cfg.Secret)
	switch {
	case err != nil && (root.IsZero() || !errors.Is(err, ErrSecretMismatch)):
		return err
	case err != nil: // this node's secret was dropped while it was running
		o.root = root
		k.cfg.Logger.Error("this node is rejected by its peers because the cluster secret was rotated; restart the node with the new secret", "fingerprint", r.formatFingerprints())
	case !root.IsZero() && !o.root.Equal(root):
		return errRootMismatch
	}
	failed, err := k.cfg.saveRecord(dirs, raw) // k.mu is not held, because a disk may hang
	if err != nil {
		return err
	}
	for _, err := range failed {
		k.cfg.Logger.Warn("cannot write the encrypted root key to a data directory", "error", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.record, k.raw, k.keys, k.saved = r, slices.Clone(raw), o, true
	return k.notifyTrust()
}

// SetDirs sets the data directories to which the record is written.
func (k *Keeper) SetDirs(dirs []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.cfg.Dirs = dirs
}

// AddDir adds a data directory and writes a copy of the record to it.
func (k *Keeper) AddDir(dir string) error {
	k.updateMu.Lock()
	defer k.updateMu.Unlock()
	k.mu.Lock()
	raw := k.raw
	if !slices.Contains(k.cfg.Dirs, dir) {
		k.cfg.Dirs = append(slices.Clone(k.cfg.Dirs), dir)
	}
	k.mu.Unlock()
	_, err := k.cfg.saveRecord([]string{dir}, raw)
	return err
}
