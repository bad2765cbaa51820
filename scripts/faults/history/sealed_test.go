package history

import (
	"crypto/x509"
	"path/filepath"
	"testing"
	"time"

	"holdfast/internal/testsupport/slowtest"
	"holdfast/internal/testsupport/storetest"
	"holdfast/proto/metapb"
	"holdfast/scripts/faults/load"
)

// TestCheckRejectsLostRotations uses histories that are linearizable only without their last
// operation.
func TestCheckRejectsLostRotations(t *testing.T) {
	type op struct {
		in        sealedInput
		out       output
		from, end int64
	}
	write, rotate := op{sealedInput{sealedPut, 1, 0, 0}, output{}, 1, 2}, op{sealedInput{sealedRotate, 0, 0, 1}, output{}, 3, 6}
	copied := op{sealedInput{sealedCopy, 0, 0, 0}, output{}, 4, 7}
	for name, ops := range map[string][]op{
		"undone by a copy":    {write, rotate, copied, {sealedInput{kind: sealedGet}, output{value: 1}, 8, 9}},
		"spurious 404":        {write, copied, {rotate.in, output{failed: true}, 3, 6}},
		"new key is rejected": {write, rotate, {sealedInput{kind: sealedGet, from: 1}, output{wrongKey: true}, 8, 9}},
	} {
		for cut := range 2 {
			h := newHistory()
			for _, o := range ops[:len(ops)-cut] {
				h.add(0, input{key: "k", kind: sealed, sealed: o.in}, o.out, o.from)
				h.ops[len(h.ops)-1].Return = o.end
			}
			if _, err := h.check(filepath.Join(t.TempDir(), "page.html")); (err != nil) != (cut == 0) {
				t.Errorf("%s, with %d operations omitted: %v", name, cut, err)
			}
		}
	}
}

func TestRotationIsLinearizable(t *testing.T) {
	slowtest.Integration(t)
	s, roots := storetest.New(t), x509.NewCertPool()
	// Slow commits let other requests run between an operation's query and its command.
	s.Meta.FailCommands(func(*metapb.Command) error {
		time.Sleep(time.Millisecond) // simulates the latency of a commit
		return nil
	})
	roots.AddCert(s.HTTP.Certificate())
	fronts := load.NewFronts(load.ClientConfig{User: storetest.User, Password: storetest.Key, Roots: roots})
	if _, err := fronts.Add("node", s.HTTP.Listener.Addr().String()); err != nil {
		t.Fatal(err)
	}
	r, err := Start(t.Context(), Config{Fronts: fronts, Bucket: "history", Seed: 1, Clients: 1, Rotation: true})
	if err != nil {
		t.Fatal(err)
	}
	const objects = 6
	for uses := 0; uses < objects*maxOpsPerKey; time.Sleep(10 * time.Millisecond) {
		r.mu.Lock()
		uses = min(r.sealedUses[0], r.sealedUses[1])
		r.mu.Unlock()
	}
	v, err := r.Check(t.Context(), filepath.Join(t.TempDir(), "page.html"), 0)
	if t.Logf("%+v", v); err != nil {
		t.Error(err)
	}
}
