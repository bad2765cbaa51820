package session

import (
	"crypto/x509"
	"net/url"
	"strings"
	"testing"
)

// TestExpiredCertificateErrorMessage checks that an expired certificate is not reported as a node
// that is down.
func TestExpiredCertificateErrorMessage(t *testing.T) {
	at := &url.URL{Scheme: "https", Host: "node1:9000"}
	err := explainConnectionError(at, &url.Error{Op: "Get", URL: at.String(), Err: x509.CertificateInvalidError{Reason: x509.Expired}})
	if text := err.Error(); !strings.Contains(text, "has expired or is not yet valid (renew it") || strings.Contains(text, "cannot connect") {
		t.Error(text)
	}
}
