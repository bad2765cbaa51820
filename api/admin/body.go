package admin

import (
	"context"
	"net/http"

	"holdfast/cluster/operate"
	"holdfast/identity/sigv4"
)

// bodyKey is the context key for the parsed request body.
type bodyKey struct{}

// readSecretBody reads and parses a request body that contains a secret, and returns a context that
// carries the result. On failure it writes an error response and returns false.
func (s *Server) takeBody(w http.ResponseWriter, r *http.Request, who sigv4.Identity, payload sigv4.Payload, read func([]byte) (any, error)) (context.Context, bool) {
	if !s.cfg.Secure(r) {
		refuse(w, http.StatusBadRequest, "InvalidRequest", "Secrets are accepted over HTTPS only. This secret was sent unencrypted, so replace it.")
		return nil, false
	}
	held, err := s.bodies.Hold(r.Context(), w, r)
	if err != nil {
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable", "The server is handling too many requests. Try again later.")
		return nil, false
	}
	defer held.Release()
	body, _, err := s.verifier.Body(r, who, payload)
	var text []byte
	if err == nil {
		text, err = held.All(body)
	}
	defer clear(text)
	var value any
	if err == nil {
		value, err = read(text)
	}
	if err != nil { // the error never quotes the body
		refuse(w, http.StatusBadRequest, operate.CodeInvalid, err.Error())
		return nil, false
	}
	return context.WithValue(r.Context(), bodyKey{}, value), true
}
