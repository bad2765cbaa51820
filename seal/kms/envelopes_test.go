package kms_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/seal"
	"holdfast/seal/kms"
)

func newTestEnvelopes(t testing.TB, withBuckets bool) (*kms.Envelopes, *countingKMS, *kms.Builtin) {
	t.Helper()
	b, k, _ := newTestCache(t, kms.BucketConfig{})
	builtin := k.KMS.(*kms.Builtin)
	e := &kms.Envelopes{S3: builtin, KMS: kms.Mux{New: k, Open: map[byte]kms.KMS{kms.FormatBuiltin: k}}, Rand: newSeededRand("envelopes")}
	if withBuckets {
		e.Buckets = b
	}
	return e, k, builtin
}

func newObjectKey(t testing.TB, seed string) *seal.ObjectKey {
	t.Helper()
	k, err := seal.NewObjectKey(newSeededRand(seed))
	noError(t, err)
	return k
}

// objectKeysEqual reports whether two object keys are equal, by sealing with one and opening with
// the other.
func objectKeysEqual(t testing.TB, a, b *seal.ObjectKey) bool {
	t.Helper()
	text, err := a.SealSmall("test", []byte("x"), newSeededRand("s"))
	noError(t, err)
	_, err = b.OpenSmall("test", text)
	return err == nil
}

func sseVariants() []seal.SSE {
	return []seal.SSE{
		{Method: seal.SSES3},
		{Method: seal.SSEKMS, KeyID: "one"},
		{Method: seal.SSEKMS, KeyID: "one", Context: seal.Context{"team": "x"}},
		{Method: seal.SSEKMS, KeyID: "one", BucketKey: true},
		{Method: seal.SSEKMS, KeyID: kms.KeyDefault, Context: seal.Context{"team": "x"}, BucketKey: true},
	}
}

func TestEnvelopeIsBoundToLocation(t *testing.T) {
	for _, cached := range []bool{false, true} {
		e, _, _ := newTestEnvelopes(t, cached)
		for n, s := range sseVariants() {
			o, p := newObjectKey(t, "o"), testLocation("a")
			m, err := e.Wrap(t.Context(), o, s, p)
			noError(t, err)
			got, err := e.Unwrap(t.Context(), m, p)
			if err != nil || !objectKeysEqual(t, o, got) {
				t.Fatalf("choice %d: %v", n, err)
			}
			other := testLocation("b")
			for what, edit := range map[string]func(*kms.ObjectLocation){
				"bucket ID":   func(p *kms.ObjectLocation) { p.Bucket = other.Bucket },
				"bucket name": func(p *kms.ObjectLocation) { p.BucketName = other.BucketName },
				"key":         func(p *kms.ObjectLocation) { p.Key = other.Key },
				"version":     func(p *kms.ObjectLocation) { p.Version = other.Version },
			} {
				q := p
				edit(&q)
				if _, err := e.Unwrap(t.Context(), m, q); !kind.Is(err, kind.Corrupt) {
					t.Errorf("choice %d, another %s: %v", n, what, err)
				}
			}
		}
	}
}

func TestBucketKeysReduceKMSCalls(t *testing.T) {
	e, k, _ := newTestEnvelopes(t, true)
	s := seal.SSE{Method: seal.SSEKMS, KeyID: "one", BucketKey: true}
	p := testLocation("a")
	for n := range 50 {
		p.Key = fmt.Sprint(n)
		m, err := e.Wrap(t.Context(), newObjectKey(t, p.Key), s, p)
		noError(t, err)
		_, err = e.Unwrap(t.Context(), m, p)
		noError(t, err)
	}
	if k.generateCalls.Load() != 1 || k.decryptCalls.Load() != 1 {
		t.Errorf("%d and %d calls", k.generateCalls.Load(), k.decryptCalls.Load())
	}
	s.BucketKey = false
	for range 3 {
		_, err := e.Wrap(t.Context(), newObjectKey(t, "o"), s, p)
		noError(t, err)
	}
	if k.generateCalls.Load() != 4 {
		t.Errorf("bucket key was used although not requested: %d calls", k.generateCalls.Load())
	}
}

// A new envelope uses the newest master key version, and the old envelope still opens.
func TestWrapUsesNewestVersion(t *testing.T) {
	e, _, builtin := newTestEnvelopes(t, false)
	o, p := newObjectKey(t, "o"), testLocation("a")
	for _, s := range sseVariants()[:4] {
		m, err := e.Wrap(t.Context(), o, s, p)
		noError(t, err)
		before := m.Blob[4]
		noError(t, builtin.Rotate(t.Context(), m.KeyID))
		r, err := e.Wrap(t.Context(), o, s, p)
		noError(t, err)
		if r.Blob[4] != before+1 {
			t.Errorf("%+v became %+v", m.KeyRef, r.KeyRef)
		}
		for _, envelope := range []seal.ManagedEnvelope{m, r} {
			if got, err := e.Unwrap(t.Context(), envelope, p); err != nil || !objectKeysEqual(t, o, got) {
				t.Fatalf("after the rotation: %v", err)
			}
		}
	}
}

func TestEnvelopesReturnKMSErrors(t *testing.T) {
	e, _, builtin := newTestEnvelopes(t, false)
	p, s := testLocation("a"), seal.SSE{Method: seal.SSEKMS, KeyID: "one"}
	m, err := e.Wrap(t.Context(), newObjectKey(t, "o"), s, p)
	noError(t, err)
	noError(t, builtin.Disable(t.Context(), "one"))
	_, err = e.Unwrap(t.Context(), m, p)
	wantCode(t, err, kms.Disabled)
	_, err = e.Wrap(t.Context(), newObjectKey(t, "o"), s, p)
	wantCode(t, err, kms.Disabled)
	s.KeyID = "nobody"
	_, err = e.Wrap(t.Context(), newObjectKey(t, "o"), s, p)
	wantCode(t, err, kms.NotFound)
	_, err = e.Wrap(t.Context(), newObjectKey(t, "o"), seal.SSE{}, p)
	if err == nil {
		t.Error("Wrap without a method succeeded")
	}
	s.Context = seal.Context{seal.ContextARN: "arn:aws:s3:::elsewhere/x"}
	_, err = e.Wrap(t.Context(), newObjectKey(t, "o"), s, p)
	if !kind.Is(err, kind.InvalidArgument) {
		t.Errorf("mismatched ARN: %v", err)
	}
	e.KMS = nil
	_, err = e.Unwrap(t.Context(), m, p)
	wantCode(t, err, kms.Unavailable)
}

func TestMuxRouting(t *testing.T) {
	_, k, builtin := newTestEnvelopes(t, false)
	d := mustGenerate(t, builtin, "one", contextA)
	m := kms.Mux{New: nil, Open: map[byte]kms.KMS{kms.FormatBuiltin: k}}
	if got, err := m.Decrypt(t.Context(), "one", d.Blob, contextA); err != nil || !keysEqual(t, got, d.Key) {
		t.Error(err)
	}
	_, err := m.GenerateDataKey(context.Background(), "one", contextA)
	wantCode(t, err, kms.Unavailable)
	_, err = m.Decrypt(t.Context(), "one", []byte{kms.FormatVault, 1}, contextA)
	wantCode(t, err, kms.Unavailable)
	_, err = m.Decrypt(t.Context(), "one", nil, contextA)
	wantCode(t, err, kms.Internal)
}

func TestParseKeyID(t *testing.T) {
	n := kms.Names{Region: "eu-west-1", Account: "000000000001"}
	const arn = "arn:aws:kms:eu-west-1:000000000001:"
	for text, want := range map[string]string{
		"": kms.KeyDefault, "alias/aws/s3": kms.KeyDefault, "payroll": "payroll", "alias/payroll": "payroll", "key/payroll": "payroll",
		arn + "key/payroll": "payroll", arn + "alias/team-a/pay.roll_1": "team-a/pay.roll_1", "1234abcd-12ab-34cd-56ef-1234567890ab": "1234abcd-12ab-34cd-56ef-1234567890ab",
	} {
		if got, err := n.ParseKeyID(text); err != nil || got != want {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
	for text, says := range map[string]string{
		"arn:aws:kms:us-west-2:000000000001:key/payroll":   "Invalid arn us-west-2",
		"arn:aws:kms:eu-west-1:000000000002:key/payroll":   "Key 'arn:aws:kms:eu-west-1:000000000002:key/payroll' does not exist",
		"arn:aws:s3:eu-west-1:000000000001:key/payroll":    "Invalid arn arn:aws:s3",
		"arn:aws:kms:eu-west-1:000000000001:grant/payroll": "Invalid arn arn:aws:kms:eu-west-1:000000000001:grant",
		"arn:aws:kms":              "Invalid arn",
		"a b":                      "Invalid keyId 'a b'",
		"../payroll":               "Invalid keyId",
		"a//b":                     "Invalid keyId",
		"a/../b":                   "Invalid keyId",
		"/a":                       "Invalid keyId",
		"a/":                       "Invalid keyId",
		"alias/":                   "Invalid keyId",
		"alias/key/x":              "Invalid keyId",
		"payroll\n":                "Invalid keyId",
		strings.Repeat("x", 129):   "Invalid keyId",
		strings.Repeat("x", 1<<20): "Invalid keyId",
		"sse-s3":                   "Key 'sse-s3' does not exist",
		"alias/sse-s3":             "does not exist",
		"arn:aws:kms:eu-west-1:000000000001:key/sse-s3":     "does not exist",
		"arn:aws:kms:eu-west-1:000000000001:key/:payroll":   "Invalid keyId",
		"arn:aws-cn:kms:eu-west-1:000000000001:key/payroll": "Invalid arn",
	} {
		_, err := n.ParseKeyID(text)
		if kms.CodeOf(err) != kms.NotFound || !strings.Contains(err.Error(), says) || len(err.Error()) > 3000 {
			t.Errorf("%.60q: %.200v", text, err)
		}
	}
	if got, err := n.ParseKeyID(n.ARN("payroll")); err != nil || got != "payroll" {
		t.Error(err)
	}
	n.Default = "mine"
	if got, err := n.ParseKeyID(""); err != nil || got != "mine" {
		t.Error(err)
	}
}
