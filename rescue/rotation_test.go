//go:build integration

package rescue

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/storetest"
)

// TestRepeatedRescueFollowsRotation rescues a server twice, directly and through a directory, and
// rotates its keys in between.
func TestRepeatedRescueFollowsRotation(t *testing.T) {
	const newKey storetest.CustomerKey = 'n'
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	fixture := servertest.New(t, 1, erasure.Scheme{K: 1})
	source := fixture.Start(t)
	objects := [][2]string{{"plain", "k"}, {"kept", "k"}, {"kept", "held"}, {"denied", "k"}}
	for _, bucket := range []string{"plain", "kept", "denied"} {
		must(source.MakeBucket(t.Context(), bucket, minio.MakeBucketOptions{ObjectLocking: bucket == "kept"}))
	}
	for _, o := range objects {
		_, err := source.PutObject(t.Context(), o[0], o[1], strings.NewReader("text"), 4, minio.PutObjectOptions{ServerSideEncryption: sealedKey.SSE()})
		must(err)
	}
	direct, indirect := servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t), servertest.New(t, 1, erasure.Scheme{K: 1}).Start(t)
	dir, list := t.TempDir(), t.TempDir()
	rescue := func(wantRefused int64) {
		t.Helper()
		cfg := Config{Drives: fixture.Config.Data, Secret: fixture.Config.Secret}
		rescueToDir(t, cfg, dir)
		store := newTestStore(t, indirect)
		resent, err := Resend(t.Context(), dir, Config{Target: store, Has: store.Has, List: filepath.Join(dir, "sent")})
		must(err)
		store = newTestStore(t, direct)
		cfg.Target, cfg.Has, cfg.List = store, store.Has, list
		sent, err := Run(t.Context(), cfg)
		must(err)
		for _, r := range []*Report{resent, sent} {
			if r.States[Refused].Versions != wantRefused || r.States[Recovered].Versions != int64(len(objects))-wantRefused {
				t.Errorf("want %d refused versions: %+v", wantRefused, r)
			}
		}
	}
	must(source.Stop())
	rescue(0)

	source = fixture.Start(t)
	for _, o := range objects {
		header := http.Header{}
		encrypt.SSECopy(sealedKey.SSE()).Marshal(header)
		newKey.SSE().Marshal(header)
		var pairs []string
		for name := range header {
			pairs = append(pairs, name, header.Get(name))
		}
		if status, text := source.SendRequest(t, sigv4.Credentials{AccessKey: "tester", SecretKey: "tester-password"}, "s3", http.MethodPut, "/"+o[0]+"/"+o[1]+"?encryption", "", pairs...); status != http.StatusOK {
			t.Fatalf("rotating %v: %s", o, text)
		}
	}
	must(source.Stop())
	protect := func(hold minio.LegalHoldStatus, policy string) {
		for _, s := range []*servertest.Server{direct, indirect} {
			must(s.PutObjectLegalHold(t.Context(), "kept", "held", minio.PutObjectLegalHoldOptions{Status: &hold}))
			must(s.SetBucketPolicy(t.Context(), "denied", policy))
		}
	}
	protect(minio.LegalHoldEnabled, servertest.PolicyDocument(`{"Effect":"Deny","Principal":"*","Action":"s3:UpdateObjectEncryption","Resource":"arn:aws:s3:::denied/*"}`))
	rescue(2)
	protect(minio.LegalHoldDisabled, "")
	rescue(0)
	for _, s := range []*servertest.Server{direct, indirect} {
		for _, o := range objects {
			if _, err := storetest.DescribeSSECObject(t, s.Client, o[0], o[1], newKey); err != nil {
				t.Errorf("the new key does not open %v: %v", o, err)
			}
		}
	}
}
