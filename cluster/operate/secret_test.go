package operate

import (
	"crypto/rand"
	"strings"
	"testing"

	"holdfast/cluster/keyring"
	"holdfast/internal/id"
	"holdfast/internal/secret"
)

// setUpKeyrings gives every node a keyring that uses the secret former. The returned function
// restarts a node with the given secret.
func (v *town) keepers(t *testing.T) (of func(n int, s secret.Cluster), former, next secret.Cluster) {
	t.Helper()
	draw := func() secret.Cluster {
		s, err := secret.Generate(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	former, next = draw(), draw()
	var first *keyring.Keeper
	of = func(n int, s secret.Cluster) {
		k, err := keyring.Open(keyring.Config{Secret: s})
		if err == nil && first == nil {
			first = k
			_, err = k.Settle(id.Cluster{1}, true)
		} else if err == nil {
			err = k.Take(first.Record()) // the first Keeper made all changes, so its record is the newest
		}
		if err != nil {
			t.Fatal(err)
		}
		k.Attach(v.world)
		v.operators[n].cfg.Secrets = k
		if _, err := k.State(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for n := range v.operators {
		of(n, former)
	}
	return of, former, next
}

func words(s SecretStatus) string {
	var all []string
	for _, n := range s.Nodes {
		all = append(all, n.Secret)
	}
	return strings.Join(all, " ")
}

// TestSecretIsDroppedOnlyWhenUnused covers both finishing and canceling a rotation.
func TestSecretIsDroppedOnceNobodyNeedsIt(t *testing.T) {
	v := newTown(t, 3)
	restart, former, next := v.keepers(t)
	o := v.operators[0]
	check := func(step, want string, ready bool) {
		t.Helper()
		s, err := o.SecretStatus(t.Context())
		if err != nil || words(s) != want || s.Ready != ready {
			t.Errorf("%s: %q, ready %v, %v", step, words(s), s.Ready, err)
		}
	}
	check("at first", "new new new new", true)
	_, err := o.FinishSecret(t.Context(), true, false)
	refusedFor(t, err, CodeNotChanging)
	_, err = o.RotateSecret(t.Context(), former)
	refusedFor(t, err, CodeInvalid)
	if _, err := o.RotateSecret(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	check("after rotate", "old old old old", false)
	restart(1, next)
	check("after a restart", "old new old old", false)
	_, err = o.FinishSecret(t.Context(), false, false)
	refusedFor(t, err, CodeSecretInUse)
	_, err = o.CancelSecret(t.Context(), false)
	refusedFor(t, err, CodeSecretInUse)
	restart(1, former)
	if _, err := o.CancelSecret(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	check("after it was cancelled", "new new new new", true)
	if _, err := o.RotateSecret(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	for n := range v.operators {
		restart(n, next)
	}
	v.kill(driveID(2, 0), driveID(2, 1))
	check("with a node away", "new new unknown new", false)
	_, err = o.FinishSecret(t.Context(), false, false)
	refusedFor(t, err, CodeSecretInUse)
	if err == nil || !strings.Contains(err.Error(), "node2 (unknown)") || !strings.Contains(err.Error(), "--force") {
		t.Errorf("got %v", err)
	}
	s, err := o.FinishSecret(t.Context(), true, false)
	if err != nil || s.Changing || s.Current != next.Fingerprint() {
		t.Errorf("by force: %+v, %v", s, err)
	}
}
