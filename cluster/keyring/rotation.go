package keyring

import (
	"context"
	"errors"
	"fmt"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/internal/wait"
	"holdfast/meta/documents"
	"holdfast/proto/metapb"
)

// The location of the record in the system group.
const (
	collection = "keyring"
	document   = "record"
)

const (
	// refreshInterval is the time between background reads of the record. Operator commands do not
	// depend on this interval, because they always reread the record.
	refreshInterval = 5 * time.Second
	// refreshTimeout is the timeout for one background read.
	refreshTimeout = 10 * time.Second
	// maxAttempts limits the number of times that an update is attempted if it conflicts with
	// concurrent updates.
	maxAttempts = 5
)

// State describes the cluster secrets as seen by one node. Secrets are identified by their
// fingerprints.
type State struct {
	Sequence uint64    `json:"sequence"`
	Own      string    `json:"own"` // the secret in this node's configuration
	Current  string    `json:"current"`
	Next     string    `json:"next,omitempty"`
	Since    time.Time `json:"since,omitzero"`   // when the current rotation started
	Changed  time.Time `json:"changed,omitzero"` // when the last rotation finished
}

// Errors returned for invalid rotation requests.
var (
	// ErrSameSecret is returned if the new secret equals the current one.
	ErrSameSecret = errors.New("the new secret is the same as the current one")
	// ErrRotationInProgress is returned if a rotation to a different secret has already started.
	ErrRotationInProgress = errors.New("a rotation to a different secret is in progress; finish or cancel it first")
	// ErrNoRotation is returned if there is no rotation to finish or cancel.
	ErrNoRotation = errors.New("no secret rotation is in progress")
)

// Attach sets the client that the Keeper uses to access the system group.
func (k *Keeper) Attach(m Metadata) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.metadata = m
}

// SetPeerFetcher sets a function that fetches the record directly from other nodes during a
// rotation. It is needed by a node that was down when the rotation ended. The other nodes no longer
// accept that node's gossip key, so it cannot find the system group to read the record.
func (k *Keeper) SetPeerFetcher(fetch func(ctx context.Context) error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.peerFetcher = fetch
}

// fetchFromPeers fetches the record from other nodes if the local record shows a rotation in
// progress.
func (k *Keeper) fetchFromPeers(ctx context.Context) {
	k.mu.Lock()
	ask, changing := k.peerFetcher, k.record != nil && k.record.Next != nil
	k.mu.Unlock()
	if ask == nil || !changing {
		return
	}
	if err := ask(ctx); err != nil && ctx.Err() == nil {
		k.cfg.Logger.Debug("cannot fetch the secret rotation state from all nodes", "error", err)
	}
}

// Run keeps the local record in sync with the system group until ctx is done.
func (k *Keeper) Run(ctx context.Context) {
	for {
		k.fetchFromPeers(ctx)
		asking, cancel := context.WithTimeout(ctx, refreshTimeout)
		if _, err := k.refresh(asking); err != nil && ctx.Err() == nil {
			k.cfg.Logger.Debug("cannot refresh the secret rotation state", "error", err)
		}
		cancel()
		select {
		case <-time.After(wait.NextTick(refreshInterval)):
		case <-ctx.Done():
			return
		}
	}
}

// State refreshes the record from the system group and returns the state of the secrets.
func (k *Keeper) State(ctx context.Context) (State, error) {
	if _, err := k.refresh(ctx); err != nil {
		return State{}, err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	s := State{Sequence: k.record.Sequence, Own: k.cfg.Secret.Fingerprint(), Current: k.record.Current.Secret, Changed: k.record.Changed}
	if n := k.record.Next; n != nil {
		s.Next, s.Since = n.Secret, n.Since
	}
	return s, nil
}

// refresh reads the record from the system group, adopts it and returns its revision. If the group
// has no record yet, refresh first stores the local record there.
func (k *Keeper) refresh(ctx context.Context) (revision uint64, err error) {
	for range 2 {
		d, err := k.readDocument(ctx)
		if err != nil {
			return 0, err
		}
		if d != nil {
			return d.Revision, k.AdoptRecord(d.Value)
		}
		err = k.writeDocument(ctx, &metapb.DocumentChange{Value: k.Record(), IfAbsent: true})
		if err != nil && !kind.Is(err, kind.Exists) {
			return 0, err
		}
	}
	return 0, kind.New(kind.Unavailable, "keyring: the root key record was deleted")
}

func (k *Keeper) metadataClient() (Metadata, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.metadata == nil || k.record == nil {
		return nil, kind.New(kind.Unavailable, "keyring: the node is starting")
	}
	return k.metadata, nil
}

func (k *Keeper) readDocument(ctx context.Context) (*metapb.Document, error) {
	m, err := k.metadataClient()
	if err != nil {
		return nil, err
	}
	all, _, err := documents.List(ctx, m, collection, 0)
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all[0], nil
}

func (k *Keeper) writeDocument(ctx context.Context, d *metapb.DocumentChange) error {
	m, err := k.metadataClient()
	if err != nil {
		return err
	}
	d.Collection, d.Name = collection, document
	_, err = documents.ApplyChanges(ctx, m, d)
	return err
}

// updateRecord calls edit and stores the record that it returns. If edit returns nil, the record is
// left unchanged. The update is retried if it conflicts with another update.
func (k *Keeper) updateRecord(ctx context.Context, edit func(*Record, unsealedKeys) (*Record, error)) error {
	for try := 1; ; try++ {
		revision, err := k.refresh(ctx)
		if err != nil {
			return err
		}
		k.mu.Lock()
		record, o := k.record, k.keys
		k.mu.Unlock()
		next, err := edit(record, o)
		if err != nil || next == nil {
			return err
		}
		raw, err := next.encode()
		if err != nil {
			return fmt.Errorf("keyring: encode record: %w", err)
		}
		err = k.writeDocument(ctx, &metapb.DocumentChange{Value: raw, IfRevision: revision})
		if kind.Is(err, kind.Conflict) && try < maxAttempts {
			continue
		}
		if err != nil {
			return err
		}
		return k.AdoptRecord(raw)
	}
}

// Rotate starts a rotation to a new secret, next. During the rotation, both the current and the new
// secret are accepted. The cross-certificates that Rotate creates eventually expire. Calling Rotate
// again with the same secret renews them.
func (k *Keeper) Rotate(ctx context.Context, next secret.Cluster) error {
	return k.updateRecord(ctx, func(r *Record, o unsealedKeys) (*Record, error) {
		current := k.cfg.Secret
		if !o.former.IsZero() {
			current = o.former
		}
		switch fresh := next.Fingerprint(); {
		case current.Fingerprint() != r.Current.Secret:
			return nil, fmt.Errorf("%w; run the command on another node", ErrSecretMismatch)
		case fresh == r.Current.Secret:
			return nil, ErrSameSecret
		case r.Next != nil && fresh != r.Next.Secret:
			return nil, ErrRotationInProgress
		}
		return r.rotate(current, next, o.root, k.cfg.Now(), k.cfg.Rand)
	})
}

// Finish completes a rotation by dropping the old secret. It fails with kind.Conflict unless
// sequence equals the current State.Sequence.
//
// Client sessions sealed under the old secret stay valid unless endSessions is set. Set endSessions
// if the old secret has leaked, because anyone who has the secret can forge sessions.
func (k *Keeper) Finish(ctx context.Context, sequence uint64, endSessions bool) error {
	return k.endRotation(ctx, sequence, func(r *Record) *Record { return r.finish(endSessions, k.cfg.Now()) })
}

// Cancel aborts a rotation by dropping the new secret.
func (k *Keeper) Cancel(ctx context.Context, sequence uint64) error {
	return k.endRotation(ctx, sequence, (*Record).cancel)
}

func (k *Keeper) endRotation(ctx context.Context, sequence uint64, edit func(*Record) *Record) error {
	return k.updateRecord(ctx, func(r *Record, _ unsealedKeys) (*Record, error) {
		switch {
		case r.Next == nil:
			return nil, ErrNoRotation
		case r.Sequence != sequence:
			return nil, kind.New(kind.Conflict, "keyring: the root key record has changed since it was read")
		}
		return edit(r), nil
	})
}
