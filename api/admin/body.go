package admin

import (
	"context"
	"net/http"

	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
)

// bodyKey is the context key for the parsed request body.
type bodyKey struct{}

// readSecretBody reads and parses a request body that contains a secret, and returns a context that
// carries the result. On failure it writes an error response and returns false.
func (s *Server) readSecretBody(w http.ResponseWriter, r *http.Request, identity sigv4.Identity, payload sigv4.Payload, parse func([]byte) (any, error)) (context.Context, bool) {
	if !s.cfg.IsSecure(r) {
		writeError(w, http.StatusBadRequest, "InvalidRequest", "Secrets are accepted over HTTPS only. This secret was sent unencrypted and may have been exposed. Replace it with a new one.")
		return nil, false
	}
	reserved, err := s.bodies.Reserve(r.Context(), w, r)
	if err != nil {
		writeError(w, http.StatusServiceUnavailable, "ServiceUnavailable", "The server is handling too many requests. Try again later.")
		return nil, false
	}
	defer reserved.Release()
	body, _, err := s.verifier.Body(r, identity, payload)
	var text []byte
	if err == nil {
		text, err = reserved.ReadAll(body)
	}
	defer clear(text)
	var value any
	if err == nil {
		value, err = parse(text)
	}
	if err != nil { // safe to send, because the error never quotes the body
		writeError(w, http.StatusBadRequest, operations.CodeInvalid, err.Error())
		return nil, false
	}
	return context.WithValue(r.Context(), bodyKey{}, value), true
}
