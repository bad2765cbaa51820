package admin

import (
	"net/http"

	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
)

// readSecretBody reads a request body that contains a secret, and parses it into c.body. On failure
// it writes an error response and returns false.
func (c *call) readSecretBody(payload sigv4.Payload) bool {
	w, r := c.writer, c.request
	if !c.cfg.IsSecure(r) {
		writeError(w, http.StatusBadRequest, "InvalidRequest", "Secrets are accepted over HTTPS only. This secret was sent unencrypted and may have been exposed. Replace it with a new one.")
		return false
	}
	reserved, err := c.bodies.Reserve(r.Context(), w, r)
	if err != nil {
		writeError(w, http.StatusServiceUnavailable, "ServiceUnavailable", "The server is handling too many requests. Try again later.")
		return false
	}
	defer reserved.Release()
	body, _, err := c.verifier.Body(r, c.identity, payload)
	var text []byte
	if err == nil {
		text, err = reserved.ReadAll(body)
	}
	defer clear(text)
	if err == nil {
		c.body, err = c.route.parseBody(text)
	}
	if err != nil { // safe to send, because the error never quotes the body
		writeError(w, http.StatusBadRequest, operations.CodeInvalid, err.Error())
		return false
	}
	return true
}
