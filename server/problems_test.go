package server

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"holdfast/internal/health"
	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/meta/replica"
)

// Only the node with the wrong clock reports the problem.
func TestClockSkewIsReported(t *testing.T) {
	now := time.Unix(1_000_000, 0)
	for _, c := range []struct {
		others []time.Duration
		want   string
	}{
		{nil, ""},
		{[]time.Duration{time.Second, -time.Second}, ""},
		{[]time.Duration{0, 7 * time.Minute}, ""},
		{[]time.Duration{7 * time.Minute, 7 * time.Minute}, "7m0s behind the other nodes"},
		{[]time.Duration{-7 * time.Minute, -7 * time.Minute, -time.Minute}, "7m0s ahead of the other nodes"},
	} {
		var others []time.Time
		for _, d := range c.others {
			others = append(others, now.Add(d))
		}
		if got := clockProblems(now, others); got.Has(health.ClockSkew, "") != (c.want != "") || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%v: %q, want %q", c.others, got, c.want)
		}
	}
}

// There must be no warning while an ACME client would still renew the certificate in time.
func TestExpiringCertificateIsReported(t *testing.T) {
	day := 24 * time.Hour
	began := time.Unix(1_000_000, 0)
	for _, c := range []struct {
		life, age time.Duration
		want      string
		code      health.Code
	}{
		{365 * day, 340 * day, "", ""},
		{365 * day, 355 * day, "expires on", health.CertificateExpiring},
		{6 * day, 4 * day, "", ""},
		{6 * day, 7 * day, "clients reject its certificate a.crt: it expired on", health.CertificateInvalid},
	} {
		leaf := &x509.Certificate{NotBefore: began, NotAfter: began.Add(c.life)}
		if got := certificateProblems(leaf, "a.crt", began.Add(c.age)); (len(got) == 0) != (c.want == "") || len(got) > 0 && got[0].Code != c.code || !strings.Contains(fmt.Sprint(got), c.want) {
			t.Errorf("%v of %v: %q, want %q", c.age, c.life, got, c.want)
		}
	}
}

func TestRootDigestIdentifiesCredentialsWithinCluster(t *testing.T) {
	newKey := func() secret.Cluster {
		key, err := secret.Generate(rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	digest := func(key secret.Cluster, user, password string) string {
		root, err := secret.NewRoot(user, password)
		if err != nil {
			t.Fatal(err)
		}
		return (&server{cfg: config{Config: Config{Root: root}, root: key}}).rootDigest()
	}
	key := newKey()
	want := digest(key, "admin", "password-1")
	if got := digest(key, "admin", "password-1"); got != want || got == "" {
		t.Errorf("equal credentials have the digests %q and %q", got, want)
	}
	for what, got := range map[string]string{
		"user": digest(key, "other", "password-1"), "password": digest(key, "admin", "password-2"), "cluster": digest(newKey(), "admin", "password-1"),
	} {
		if got == want {
			t.Errorf("the digest does not depend on the %s", what)
		}
	}
}

func TestDriveWithoutRoomForReplicaIsReported(t *testing.T) {
	s, _ := openSingleDriveStorage(t)
	if l := s.snapshotProblems(); len(l) > 0 {
		t.Fatalf("an empty drive has the problems %v", l)
	}
	header := replica.SnapshotHeader{Group: 1, To: s.drives[0].ID(), Message: &raftpb.Message{RejectHint: new(uint64(1 << 54))}}
	if err := s.host.ReceiveSnapshot(t.Context(), header, func() ([]byte, error) { return []byte{0}, nil }); !kind.Is(err, kind.Full) {
		t.Fatalf("a snapshot of 16 PiB returned %v", err)
	}
	if l := s.snapshotProblems(); !l.Has(health.MetadataCopyBlocked, "") {
		t.Errorf("problems: %v", l)
	}
}
