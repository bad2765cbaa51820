package oidc

import (
	"context"
	"crypto"
	"crypto/sha1" // AWS thumbprints use SHA-1; forging one requires a second preimage
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"holdfast/internal/netutil"
)

const (
	// fetchTimeout limits the total time spent fetching a provider's discovery document and keys. A
	// user who is signing in has to wait for both requests.
	fetchTimeout = 5 * time.Second
	// maxResponseSize is the maximum size of a provider's response in bytes.
	maxResponseSize = 256 << 10
)

// fetchKeys fetches the provider's discovery document and then its signing keys.
func (v *Verifier) fetchKeys(ctx context.Context, p *Provider) ([]crypto.PublicKey, error) {
	discoveryURL := strings.TrimSuffix(p.Issuer, "/") + discoveryPath
	text, err := v.fetchDocument(ctx, p, discoveryURL)
	if err != nil {
		return nil, err
	}
	var settings struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	if err := json.Unmarshal(text, &settings); err != nil {
		return nil, fmt.Errorf("%s is not a valid OpenID Connect discovery document", discoveryURL)
	}
	if !SameIssuer(settings.Issuer, p.Issuer) {
		return nil, fmt.Errorf("issuer mismatch: %s specifies issuer %.300q; register the provider with that issuer URL", discoveryURL, settings.Issuer)
	}
	u, err := url.Parse(settings.Keys)
	local := strings.HasPrefix(p.Issuer, "http://") // ParseIssuer allows plain HTTP only for loopback hosts
	if err != nil || u.Host == "" || u.Scheme != "https" && (!local || u.Scheme != "http" || !netutil.IsLoopbackHost(u.Hostname())) {
		return nil, fmt.Errorf("%s has a jwks_uri that is not an https:// URL: %.300q", discoveryURL, settings.Keys)
	}
	if text, err = v.fetchDocument(ctx, p, settings.Keys); err != nil {
		return nil, err
	}
	return parseKeySet(text)
}

// newHTTPClient returns a client for one host. It does not follow redirects, so that only the
// provider determines where its keys come from.
func (v *Verifier) newHTTPClient(p *Provider, host string) *http.Client {
	conf := &tls.Config{
		MinVersion: tls.VersionTLS12, InsecureSkipVerify: true, // VerifyConnection verifies the certificate
		VerifyConnection: v.certificateVerifier(host, p.Thumbprints),
	}
	return &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			TLSClientConfig: conf, Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{}).DialContext, MaxResponseHeaderBytes: 64 << 10,
			DisableCompression: true, // prevents decompression bombs
		},
	}
}

func (v *Verifier) fetchDocument(ctx context.Context, p *Provider, address string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, fmt.Errorf("invalid URL %.300q", address)
	}
	client := v.newHTTPClient(p, r.URL.Hostname())
	defer client.CloseIdleConnections()
	resp, err := client.Do(r)
	if err != nil {
		return nil, err // already includes the URL
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", address, err)
	case resp.StatusCode >= 300 && resp.StatusCode < 400:
		return nil, fmt.Errorf("%s redirects to %.300q; register the provider with the URL in the iss claim of its tokens", address, resp.Header.Get("Location"))
	case resp.StatusCode == http.StatusUnauthorized || resp.StatusCode == http.StatusForbidden:
		return nil, fmt.Errorf("%s returned status %d; make the provider's discovery document and keys publicly readable", address, resp.StatusCode)
	case resp.StatusCode != http.StatusOK:
		return nil, fmt.Errorf("%s returned status %d", address, resp.StatusCode)
	case len(text) > maxResponseSize:
		return nil, fmt.Errorf("response from %s exceeds %d bytes", address, maxResponseSize)
	}
	return text, nil
}

// certificateVerifier returns a function for tls.Config.VerifyConnection. The function accepts a
// certificate that chains to a trusted CA. Any presented certificate that matches one of the
// thumbprints can also serve as the root of the chain. The host is passed explicitly because the
// connection's ServerName is empty for an IP address.
func (v *Verifier) certificateVerifier(host string, thumbprints []string) func(tls.ConnectionState) error {
	return func(c tls.ConnectionState) error {
		if len(c.PeerCertificates) == 0 {
			return errors.New("the provider presented no certificate")
		}
		options := x509.VerifyOptions{DNSName: host, Roots: v.roots, Intermediates: x509.NewCertPool(), CurrentTime: v.cfg.Now()}
		for _, cert := range c.PeerCertificates[1:] {
			options.Intermediates.AddCert(cert)
		}
		leaf := c.PeerCertificates[0]
		_, err := leaf.Verify(options)
		if err == nil {
			return nil
		}
		var have []string
		for _, cert := range c.PeerCertificates {
			sum := sha1.Sum(cert.Raw) // SHA-1 is required by the AWS thumbprint format
			thumbprint := hex.EncodeToString(sum[:])
			have = append(have, thumbprint)
			if slices.ContainsFunc(thumbprints, func(t string) bool { return strings.EqualFold(t, thumbprint) }) {
				options.Roots = x509.NewCertPool()
				options.Roots.AddCert(cert)
				if _, err = leaf.Verify(options); err == nil {
					return nil
				}
			}
		}
		return fmt.Errorf("%w; set --oidc-ca to the provider's CA, or register one of these certificate thumbprints: %s", err, strings.Join(have, ", "))
	}
}
