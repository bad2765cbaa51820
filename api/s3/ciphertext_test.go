package s3

import (
	"context"
	"strings"
	"testing"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// The fake engine stores no ciphertext. Packages exchange, rescue and server test these requests
// against the real engine.

func (*fakeEngine) SupportsCiphertext() bool { return false }

func (*fakeEngine) OpenSealed(context.Context, string, string, string) (*object.SealedVersion, error) {
	return nil, s3err.Standard(kind.NotImplemented)
}

func (*fakeEngine) RestoreSealed(context.Context, *object.Adoption) (int, error) {
	return 0, s3err.Standard(kind.NotImplemented)
}

func TestCiphertextUploadRejectsConditions(t *testing.T) {
	b := newTestServer(t).createDocsBucket("key")
	for name, value := range map[string]string{params.IfMatch: `"etag"`, params.IfNoneMatch: "*"} {
		if r := b.do(put, "/docs/key", "", ciphertext.Header, "x", name, value); r.StatusCode != 501 || !strings.Contains(r.body, name) {
			t.Errorf("%s: %d %s", name, r.StatusCode, r.body)
		}
	}
}
