package operations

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
func (c *rpcCluster) setUpKeyrings(t *testing.T) (restart func(n int, s secret.Cluster), former, next secret.Cluster) {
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
	restart = func(n int, s secret.Cluster) {
		k, err := keyring.Open(keyring.Config{Secret: s})
		if err == nil && first == nil {
			first = k
			_, err = k.EnsureRecord(id.Cluster{1}, true)
		} else if err == nil {
			err = k.AdoptRecord(first.Record()) // the first Keeper made all changes, so its record is the newest
		}
		if err != nil {
			t.Fatal(err)
		}
		k.Attach(c.fakeCluster)
		c.operators[n].cfg.Secrets = k
		if _, err := k.State(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	for n := range c.operators {
		restart(n, former)
	}
	return restart, former, next
}

func secretLabels(s SecretStatus) string {
	var all []string
	for _, n := range s.Nodes {
		all = append(all, n.Secret)
	}
	return strings.Join(all, " ")
}

// TestSecretIsDroppedOnlyWhenUnused covers both finishing and canceling a rotation.
func TestSecretIsDroppedOnlyWhenUnused(t *testing.T) {
	v := newRPCCluster(t, 3)
	restart, former, next := v.setUpKeyrings(t)
	o := v.operators[0]
	check := func(step, want string, ready bool) {
		t.Helper()
		s, err := o.SecretStatus(t.Context())
		if err != nil || secretLabels(s) != want || s.Ready != ready {
			t.Errorf("%s: %q, ready %v, %v", step, secretLabels(s), s.Ready, err)
		}
	}
	check("at first", "new new new new", true)
	_, err := o.FinishSecretRotation(t.Context(), true, false)
	wantRejection(t, err, CodeNotChanging)
	_, err = o.RotateSecret(t.Context(), former)
	wantRejection(t, err, CodeInvalid)
	if _, err := o.RotateSecret(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	check("after rotate", "old old old old", false)
	restart(1, next)
	check("after a restart", "old new old old", false)
	_, err = o.FinishSecretRotation(t.Context(), false, false)
	wantRejection(t, err, CodeSecretInUse)
	_, err = o.CancelSecretRotation(t.Context(), false)
	wantRejection(t, err, CodeSecretInUse)
	restart(1, former)
	if _, err := o.CancelSecretRotation(t.Context(), false); err != nil {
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
	_, err = o.FinishSecretRotation(t.Context(), false, false)
	wantRejection(t, err, CodeSecretInUse)
	if err == nil || !strings.Contains(err.Error(), "node2 (unknown)") || !strings.Contains(err.Error(), "--force") {
		t.Errorf("got %v", err)
	}
	s, err := o.FinishSecretRotation(t.Context(), true, false)
	if err != nil || s.Changing || s.Current != next.Fingerprint() {
		t.Errorf("by force: %+v, %v", s, err)
	}
}
