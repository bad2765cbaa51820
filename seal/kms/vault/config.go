package vault

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/internal/netutil"
	"holdfast/internal/pki"
	"holdfast/internal/secret"
)

// Config specifies the Vault address and credentials. Exactly one of Token, TokenFile and RoleID
// must be set.
type Config struct {
	Address   string // https://host:port; http is allowed only for loopback addresses
	Namespace string // Vault Enterprise or OpenBao namespace; empty for the root
	Mount     string // mount path of the Transit engine; defaults to "transit"
	CAFile    string // PEM file of trusted CAs; defaults to the system roots

	Token        secret.Text // static token
	TokenFile    string      // token file, e.g. from Vault Agent; read again when the token is rejected
	RoleID       string      // AppRole role ID
	SecretIDFile string      // file with the AppRole secret ID

	Timeout time.Duration    // per request; defaults to 5 seconds
	Tries   int              // attempts per operation, with backoff; defaults to 3
	Rand    io.Reader        // source for retry jitter, and for data keys under non-derived master keys
	Now     func() time.Time // returns the current time
}

// Defaults and limits.
const (
	defaultTimeout   = 5 * time.Second
	defaultTries     = 3
	maxTries         = 10
	maxConns         = 32       // concurrent connections to Vault; further calls wait
	maxResponse      = 64 << 10 // response body bytes; normal responses have a few hundred
	maxHeader        = 16 << 10 // response header bytes
	maxBackoff       = 2 * time.Second
	minBackoff       = 100 * time.Millisecond
	minLoginInterval = 10 * time.Second // between logins caused by a rejected token
)

func (c *Config) validate() error {
	c.Address = strings.TrimSpace(c.Address)
	// The address may include a password or be a token, so keep it out of the error messages.
	if c.Address != "" && !strings.Contains(c.Address, "://") {
		return errors.New("vault: --vault-address has no scheme; use https://HOST:PORT")
	}
	u, err := url.Parse(c.Address)
	switch {
	case err != nil || u.Host == "" || u.User != nil || u.RawQuery != "" || u.Fragment != "" || strings.Trim(u.Path, "/") != "":
		return errors.New("vault: --vault-address is invalid; use https://HOST:PORT")
	case u.Scheme != "https" && (u.Scheme != "http" || !netutil.IsLoopbackHost(u.Hostname())):
		return errors.New("vault: --vault-address must start with https://; http:// is allowed only for loopback addresses")
	case c.Rand == nil || c.Now == nil:
		return errors.New("vault: Config.Rand and Config.Now are required")
	}
	authMethods := 0
	for _, set := range []bool{!c.Token.IsZero(), c.TokenFile != "", c.RoleID != ""} {
		if set {
			authMethods++
		}
	}
	if authMethods != 1 || (c.RoleID != "") != (c.SecretIDFile != "") {
		return errors.New("vault: set either --vault-token-file, or --vault-role-id with --vault-secret-id-file")
	}
	c.Address = u.Scheme + "://" + u.Host
	c.Mount = cmp.Or(strings.Trim(c.Mount, "/"), "transit")
	if !isValidMount(c.Mount) || strings.ContainsFunc(c.Namespace, func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errors.New("vault: --vault-mount or --vault-namespace is invalid; use letters, digits and - _ . /")
	}
	c.Timeout = cmp.Or(c.Timeout, defaultTimeout)
	c.Tries = min(cmp.Or(c.Tries, defaultTries), maxTries)
	return nil
}

// isValidMount reports whether mount is a slash-separated path of valid segments. "." and ".." are
// not valid segments.
func isValidMount(mount string) bool {
	for s := range strings.SplitSeq(mount, "/") {
		if !isValidSegment(s) {
			return false
		}
	}
	return true
}

// isValidSegment reports whether s is safe to use as a single segment of a URL path. An unsafe
// segment could be used to reach a different Vault endpoint.
func isValidSegment(s string) bool {
	return s != "" && s[0] != '.' && !strings.ContainsFunc(s, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9') && !strings.ContainsRune("-_.", r)
	})
}

// newHTTPClient returns a client that never follows redirects, so the token is sent only to the
// configured address.
func (c *Config) newHTTPClient() (*http.Client, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		conf.RootCAs = x509.NewCertPool()
		if err := pki.AddCertificates(conf.RootCAs, c.CAFile); err != nil {
			return nil, fmt.Errorf("vault: read certificates: %w", err)
		}
	}
	return &http.Client{
		Timeout:       c.Timeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		// Leave ForceAttemptHTTP2 unset, so that the client uses HTTP/1.1 and closes a connection
		// after a timeout. With HTTP/2, it would keep sending requests on a dead connection.
		Transport: &http.Transport{
			TLSClientConfig:        conf,
			MaxConnsPerHost:        maxConns,
			MaxIdleConnsPerHost:    maxConns,
			IdleConnTimeout:        time.Minute,
			MaxResponseHeaderBytes: maxHeader,
			ResponseHeaderTimeout:  c.Timeout,
			TLSHandshakeTimeout:    c.Timeout,
			DisableCompression:     true, // prevents decompression bombs
		},
	}, nil
}
