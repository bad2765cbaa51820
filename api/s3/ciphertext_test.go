package s3

import (
	"context"
	"strings"
	"testing"

	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/object/ciphertext"
)

// The fake engine stores no ciphertext. Packages exchange, rescue and server test these requests
// against the real engine.

func (*fakeEngine) SupportsCiphertext() bool { return false }

func (*fakeEngine) OpenSealed(context.Context, string, string, string) (*object.SealedVersion, error) {
	return nil, standardError(kind.NotImplemented)
}

func (*fakeEngine) RestoreSealed(context.Context, *object.Adoption) (int, error) {
	return 0, standardError(kind.NotImplemented)
}

func TestCiphertextUploadRejectsConditions(t *testing.T) {
	b := newTestServer(t).createDocsBucket("key")
	for name, value := range map[string]string{ifMatch: `"etag"`, ifNoneMatch: "*"} {
		if r := b.do(put, "/docs/key", "", ciphertext.Header, "x", name, value); r.StatusCode != 501 || !strings.Contains(r.body, name) {
			t.Errorf("%s: %d %s", name, r.StatusCode, r.body)
		}
	}
}
