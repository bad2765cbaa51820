package operations

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"holdfast/cluster"
	"holdfast/cluster/keyring"
	"holdfast/internal/secret"
	"holdfast/proto/metapb"
)

// Secrets rotates the cluster secret. It is implemented by *keyring.Keeper.
type Secrets interface {
	State(ctx context.Context) (keyring.State, error)
	Rotate(ctx context.Context, next secret.Cluster) error
	Finish(ctx context.Context, sequence uint64, endSessions bool) error
	Cancel(ctx context.Context, sequence uint64) error
}

// SecretStatus reports which cluster secret each node has. Secrets are identified by their
// fingerprints.
type SecretStatus struct {
	// Changing is set while a rotation is in progress. During a rotation, both the current and the
	// new secret are accepted.
	Changing bool   `json:"changing"`
	Current  string `json:"current"`
	New      string `json:"new,omitempty"`
	// Ready is set if every node is configured with the newest secret, so that the old one is no
	// longer needed.
	Ready   bool         `json:"ready"`
	Since   time.Time    `json:"since,omitzero"`   // when the current rotation started
	Changed time.Time    `json:"changed,omitzero"` // when the last rotation finished
	Nodes   []SecretNode `json:"nodes"`
	Message string       `json:"message"`
}

// Values of SecretNode.Secret.
const (
	SecretNew     = "new"     // the newest secret that the cluster accepts
	SecretOld     = "old"     // a secret that is being or has been replaced
	SecretUnknown = "unknown" // the node is unreachable
)

// SecretNode reports which secret a node is configured with.
type SecretNode struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	Secret      string `json:"secret"`
	Fingerprint string `json:"fingerprint,omitempty"`
	Error       string `json:"error,omitempty"`
}

// SecretStatus queries every node to find out which secret it is configured with. Each node
// refreshes its keyring record before it responds.
func (o *Operator) SecretStatus(ctx context.Context) (SecretStatus, error) {
	s, _, err := o.secretStatus(ctx)
	return s, asRejection(err)
}

func (o *Operator) secretStatus(ctx context.Context) (SecretStatus, keyring.State, error) {
	own, err := o.localSecretState(ctx)
	if err != nil {
		return SecretStatus{}, own, err
	}
	p, err := o.latestState(ctx)
	if err != nil {
		return SecretStatus{}, own, err
	}
	s := SecretStatus{Changing: own.Next != "", Current: own.Current, New: own.Next, Since: own.Since, Changed: own.Changed, Ready: true}
	var nodes []*cluster.NodeView
	for i := range p.View.Nodes {
		if n := &p.View.Nodes[i]; n.State != metapb.Node_GONE || p.View.StillNeeded(n) {
			nodes = append(nodes, n)
		}
	}
	s.Nodes = make([]SecretNode, len(nodes))
	for i, r := range callNodes(ctx, o, nodes, methodSecret, emptyMessage{}, func() (keyring.State, error) { return own, nil }) {
		s.Nodes[i] = SecretNode{ID: r.Peer.ID.String(), Name: displayName(r.Peer), Secret: SecretOld, Fingerprint: r.Value.Own}
		if r.Err != nil {
			s.Nodes[i].Secret, s.Nodes[i].Error = SecretUnknown, r.Err.Error()
		} else if r.Value.Own == cmp.Or(own.Next, own.Current) {
			s.Nodes[i].Secret = SecretNew
		}
	}
	slices.SortStableFunc(s.Nodes, func(a, b SecretNode) int { return cmp.Compare(a.Name, b.Name) })
	s.Ready = len(s.nodesWithoutSecret(SecretNew)) == 0
	s.Message = s.nextStep()
	return s, own, nil
}

func (o *Operator) localSecretState(ctx context.Context) (keyring.State, error) {
	if o.cfg.Secrets == nil {
		return keyring.State{}, reject(CodeUnsupported, "this node cannot change the cluster secret")
	}
	return o.cfg.Secrets.State(ctx)
}

// nodesWithoutSecret returns the nodes whose Secret field differs from label, each formatted as
// "name (secret)".
func (s *SecretStatus) nodesWithoutSecret(label string) (names []string) {
	for _, n := range s.Nodes {
		if n.Secret != label {
			names = append(names, fmt.Sprintf("%s (%s)", n.Name, n.Secret))
		}
	}
	return names
}

// nextStep returns a message that tells the operator what to do next.
func (s *SecretStatus) nextStep() string {
	missing := s.nodesWithoutSecret(SecretNew)
	switch list := strings.Join(missing, ", "); {
	case s.Changing && s.Ready:
		return "All nodes have the new secret. To reject the old one, run: holdfast admin secret finish"
	case s.Changing:
		return fmt.Sprintf("%d of %d nodes have the new secret. Restart these with it: %s", len(s.Nodes)-len(missing), len(s.Nodes), list)
	case s.Ready && !s.Changed.IsZero():
		return "All nodes have the current secret. You can delete the old one."
	case s.Ready:
		return "All nodes have the current secret."
	default:
		return "Some nodes have a secret that the cluster rejects. Restart these with the current one: " + list
	}
}

// RotateSecret starts a rotation to a new secret, next. During the rotation, both the current and
// the new secret are accepted. RotateSecret is idempotent.
func (o *Operator) RotateSecret(ctx context.Context, next secret.Cluster) (SecretStatus, error) {
	if _, err := o.localSecretState(ctx); err != nil {
		return SecretStatus{}, asRejection(err)
	}
	err := o.cfg.Secrets.Rotate(ctx, next)
	switch {
	case errors.Is(err, keyring.ErrSameSecret), errors.Is(err, keyring.ErrSecretMismatch):
		return SecretStatus{}, reject(CodeInvalid, "%v", err)
	case errors.Is(err, keyring.ErrRotationInProgress):
		return SecretStatus{}, reject(CodeConflict, "%v", err)
	case err != nil:
		return SecretStatus{}, asRejection(err)
	}
	return o.SecretStatus(ctx)
}

// FinishSecretRotation completes a rotation by dropping the old secret. Unless force is set, it
// fails if any node lacks the new secret, because that node would be locked out. If endSessions is
// set, existing client sessions are revoked. Otherwise they remain valid until they expire.
func (o *Operator) FinishSecretRotation(ctx context.Context, force, endSessions bool) (SecretStatus, error) {
	return o.endRotation(ctx, force, SecretNew, "holdfast admin secret finish", func(ctx context.Context, sequence uint64) error {
		return o.cfg.Secrets.Finish(ctx, sequence, endSessions)
	})
}

// CancelSecretRotation aborts a rotation by dropping the new secret.
func (o *Operator) CancelSecretRotation(ctx context.Context, force bool) (SecretStatus, error) {
	return o.endRotation(ctx, force, SecretOld, "holdfast admin secret cancel", func(ctx context.Context, sequence uint64) error {
		return o.cfg.Secrets.Cancel(ctx, sequence)
	})
}

// endRotation checks that all nodes have the secret identified by keepLabel, and then calls the
// drop function to drop the other secret. If force is set, the check is skipped.
func (o *Operator) endRotation(ctx context.Context, force bool, keepLabel, command string, drop func(context.Context, uint64) error) (SecretStatus, error) {
	s, own, err := o.secretStatus(ctx)
	switch {
	case err != nil:
		return s, asRejection(err)
	case !s.Changing:
		return s, reject(CodeNotChanging, "the cluster secret is not being changed; to change it, run: holdfast admin secret rotate")
	}
	if missing := s.nodesWithoutSecret(keepLabel); len(missing) > 0 && !force {
		return s, reject(CodeSecretInUse, "the cluster would reject these nodes: %s. Restart them with the %s secret, and try again. To proceed and lock them out until then, run: %s --force",
			strings.Join(missing, ", "), keepLabel, command)
	}
	if err := drop(ctx, own.Sequence); err != nil {
		return s, asRejection(err)
	}
	return o.SecretStatus(ctx)
}
