package minioadmin

import "crypto/rand"

// Open exposes openBody to test clients.
var Open = openBody

// Seal encrypts a body using PBKDF2, which is faster than Argon2.
func Seal(secret, body string) (string, error) {
	text, err := sealBody(pbkdf2AES, secret, []byte(body), rand.Reader)
	return string(text), err
}
