package minioadmin

import (
	"context"
	"crypto/rand"
	"net/http/httptest"
)

// Open exposes openBody to test clients.
var Open = openBody

// Seal encrypts a body using PBKDF2, which is faster than Argon2.
func Seal(secret, body string) (string, error) {
	text, err := sealBody(pbkdf2AES, secret, []byte(body), rand.Reader)
	return string(text), err
}

// RunAsScan runs fn in place of the handler of a streaming call.
func (s *Server) RunAsScan(ctx context.Context, fn func() error) error {
	return s.streamResponse(ctx, httptest.NewRecorder(), call{stream: func(context.Context, *request, func(any) error) error { return fn() }}, nil)
}
