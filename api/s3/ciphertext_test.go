package s3

import (
	"context"

	"holdfast/internal/kind"
	"holdfast/object"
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
