package access

import (
	"fmt"
	"io"

	"holdfast/internal/secret"
)

// Box encrypts secrets on behalf of other packages. It uses the same scheme that protects stored
// secret access keys.
type Box struct{ sealed box }

// NewBox returns a Box whose key is derived from the cluster's root key for the given purpose.
func NewBox(rootKey secret.Cluster, purpose string, rand io.Reader) (Box, error) {
	key, err := rootKey.Derive(purpose, 32)
	if err != nil {
		return Box{}, fmt.Errorf("access: %w", err)
	}
	return Box{box{key: key, rand: rand}}, nil
}

// Seal encrypts a secret and binds it to name. Open must be called with the same name to decrypt
// the result.
func (b Box) Seal(plaintext []byte, name string) ([]byte, error) {
	return b.sealed.seal(plaintext, name)
}

// Open decrypts a secret that was sealed with the given name.
func (b Box) Open(sealed []byte, name string) ([]byte, error) { return b.sealed.open(sealed, name) }

// Format implements fmt.Formatter. It redacts the key for all verbs.
func (b Box) Format(f fmt.State, verb rune) { b.sealed.Format(f, verb) }
