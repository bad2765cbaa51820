package keyring

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
)

const (
	formatVersion = 1
	// maxRecordSize is the maximum size of an encoded record in bytes. A record contains only a few
	// sealed keys and certificates.
	maxRecordSize = 64 << 10
)

// ErrSecretMismatch is returned if this node's secret cannot unseal the record.
var ErrSecretMismatch = errors.New("keyring: cluster secret mismatch")

// Record is the key material shared by all nodes. It contains no plaintext keys.
type Record struct {
	Format   int    `json:"format"`
	Sequence uint64 `json:"sequence"`
	Cluster  string `json:"cluster"`
	Current  Sealed `json:"current"`
	// Next describes the new secret during a rotation.
	Next *Next `json:"next,omitempty"`
	// Successor is a cross-certificate signed with the previous secret (see package pki). If a node
	// still uses the previous secret, the cross-certificate proves to that node that the secret has
	// been replaced.
	Successor []byte    `json:"successor,omitempty"`
	Changed   time.Time `json:"changed,omitzero"` // when the last rotation finished
	// Former is the previous secret, sealed under the current one. Session tokens that were issued
	// with the previous secret stay valid for SessionLifetime.
	Former []byte `json:"former,omitempty"`
}

// SessionLifetime is how long a session token stays valid after the secret used to seal it has been
// dropped.
const SessionLifetime = 36 * time.Hour

// Sealed is the root key, encrypted under a cluster secret.
type Sealed struct {
	Secret string `json:"secret"` // fingerprint of the secret
	Root   []byte `json:"root"`
}

// Next describes the new secret during a rotation. It holds only information that is safe to share
// with all nodes.
type Next struct {
	Sealed
	Former    []byte    `json:"former"`    // the current secret, sealed under the new one
	Authority []byte    `json:"authority"` // DER certificate of the new secret's CA
	Introduce []byte    `json:"introduce"` // cross-certificates; see package pki
	Successor []byte    `json:"successor"`
	Since     time.Time `json:"since"`
}

// Context prefixes for sealed values. The cluster ID is appended to each.
const (
	contextRoot   = "root/"
	contextFormer = "former-secret/"
)

// newRecord returns the initial record of a cluster, with root sealed under s.
func newRecord(cluster id.Cluster, s, root secret.Cluster, rand io.Reader) (*Record, error) {
	r := &Record{Format: formatVersion, Sequence: 1, Cluster: cluster.String()}
	var err error
	r.Current, err = r.seal(s, root, rand)
	return r, err
}

func (r *Record) seal(s, root secret.Cluster, rand io.Reader) (Sealed, error) {
	box, err := s.Seal(root, contextRoot+r.Cluster, rand)
	return Sealed{Secret: s.Fingerprint(), Root: box}, err
}

// parseRecord decodes and validates a record. The input may come from any peer.
func parseRecord(b []byte) (*Record, error) {
	r := &Record{}
	if len(b) > maxRecordSize {
		return nil, fmt.Errorf("keyring: record too large: %d bytes", len(b))
	}
	if err := json.Unmarshal(b, r); err != nil {
		return nil, fmt.Errorf("keyring: parse record: %w", err)
	}
	if r.Format < 1 || r.Format > formatVersion {
		return nil, fmt.Errorf("keyring: unsupported record format %d (newest supported: %d)", r.Format, formatVersion)
	}
	if _, err := id.Parse[id.Cluster](r.Cluster); err != nil || r.Sequence == 0 {
		return nil, errors.New("keyring: record has no valid cluster ID or sequence number")
	}
	return r, nil
}

func (r *Record) encode() ([]byte, error) {
	b, err := json.MarshalIndent(r, "", "\t")
	return append(b, '\n'), err
}

// unsealedKeys holds the keys that one secret can unseal from a record.
type unsealedKeys struct {
	root    secret.Cluster
	former  secret.Cluster // old secret that is still accepted; set only when unsealing with the new one
	dropped secret.Cluster // secret dropped by the last rotation; zero if its sessions were revoked
}

func (r *Record) open(s secret.Cluster) (keys unsealedKeys, err error) {
	current := s
	switch own := s.Fingerprint(); {
	case own == r.Current.Secret:
		keys.root, err = s.Open(r.Current.Root, contextRoot+r.Cluster)
	case r.Next != nil && own == r.Next.Secret:
		keys.root, err = s.Open(r.Next.Root, contextRoot+r.Cluster)
		if err == nil {
			keys.former, err = s.Open(r.Next.Former, contextFormer+r.Cluster)
			current = keys.former
		}
	default:
		return keys, fmt.Errorf("%w (fingerprint %s, want %s); set the correct secret with --cluster-secret-file or HOLDFAST_CLUSTER_SECRET", ErrSecretMismatch, own, r.formatFingerprints())
	}
	if err == nil && len(r.Former) > 0 {
		keys.dropped, err = current.Open(r.Former, contextFormer+r.Cluster)
	}
	return keys, err
}

// sessionSecrets returns the secrets that are valid for session tokens. The first is a secret that
// every node knows, so it is used to seal new tokens.
func (r *Record) sessionSecrets(s secret.Cluster, keys unsealedKeys, now time.Time) (secrets []secret.Cluster) {
	if !keys.former.IsZero() {
		secrets = append(secrets, keys.former)
	}
	secrets = append(secrets, s)
	if !keys.dropped.IsZero() && now.Sub(r.Changed) < SessionLifetime {
		secrets = append(secrets, keys.dropped)
	}
	return secrets
}

// formatFingerprints lists the fingerprints of the secrets that can unseal the record, for use in
// messages.
func (r *Record) formatFingerprints() string {
	if r.Next != nil {
		return r.Current.Secret + ", or the new " + r.Next.Secret
	}
	return r.Current.Secret
}

// rotate returns a copy of r that also accepts the new secret, next. If r already accepts that
// secret, the copy contains renewed cross-certificates.
func (r *Record) rotate(current, next, root secret.Cluster, now time.Time, rand io.Reader) (*Record, error) {
	n := &Next{Since: now.UTC().Truncate(time.Second)}
	if r.Next != nil {
		n.Since = r.Next.Since
	}
	var err error
	if n.Sealed, err = r.seal(next, root, rand); err != nil {
		return nil, err
	}
	if n.Former, err = next.Seal(current, contextFormer+r.Cluster, rand); err != nil {
		return nil, err
	}
	old, err := rpc.NewAuthority(current, now, rand)
	if err != nil {
		return nil, err
	}
	fresh, err := rpc.NewAuthority(next, now, rand)
	if err != nil {
		return nil, err
	}
	n.Authority = fresh.Certificate()
	if n.Introduce, err = fresh.IssueIntroduction(old, now, rand); err != nil {
		return nil, err
	}
	if n.Successor, err = old.IssueSuccession(fresh, now, rand); err != nil {
		return nil, err
	}
	changed := *r
	changed.Next = n
	changed.Sequence++
	return &changed, nil
}

// finish returns a record in which the new secret replaces the current one. If endSessions is set,
// sessions sealed under the old secret become invalid.
func (r *Record) finish(endSessions bool, now time.Time) *Record {
	next := &Record{
		Format: r.Format, Sequence: r.Sequence + 1, Cluster: r.Cluster, Current: r.Next.Sealed, Successor: r.Next.Successor,
		Changed: now.UTC().Truncate(time.Second),
	}
	if !endSessions {
		next.Former = r.Next.Former
	}
	return next
}

// cancel returns a copy of r without the new secret.
func (r *Record) cancel() *Record {
	changed := *r
	changed.Next = nil
	changed.Sequence++
	return &changed
}

// trustedSecrets returns the RPC trust settings and the gossip secrets for a node that is
// configured with s. The first gossip secret is used for encryption.
func (r *Record) trustedSecrets(s secret.Cluster, keys unsealedKeys) (rpc.Trust, []secret.Cluster) {
	crossCerts := func(all ...[]byte) (some [][]byte) {
		for _, v := range all {
			if len(v) > 0 {
				some = append(some, v)
			}
		}
		return some
	}
	if r.Next == nil {
		return rpc.Trust{Own: []rpc.OwnSecret{{Secret: s, CrossCerts: crossCerts(r.Successor)}}}, []secret.Cluster{s}
	}
	current := rpc.OwnSecret{Secret: s, CrossCerts: crossCerts(r.Next.Introduce, r.Successor)}
	if keys.former.IsZero() {
		return rpc.Trust{Own: []rpc.OwnSecret{current}, Accepted: [][]byte{r.Next.Authority}}, []secret.Cluster{s}
	}
	current.Secret = keys.former
	return rpc.Trust{Own: []rpc.OwnSecret{current, {Secret: s, CrossCerts: crossCerts(r.Next.Successor)}}}, []secret.Cluster{keys.former, s}
}
