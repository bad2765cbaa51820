package vault

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"strings"
	"sync"
	"time"

	"holdfast/internal/keyfile"
	"holdfast/internal/secret"
	"holdfast/internal/wait"
	"holdfast/seal/kms"
)

// Client is a kms.KMS backed by Vault. It is safe for concurrent use.
type Client struct {
	cfg  Config
	http *http.Client

	mu             sync.Mutex
	token          secret.Text
	tokenIssued    time.Time // when the token was obtained
	tokenRefreshAt time.Time // when to log in again; zero if the expiry is unknown
	loginSem       chan struct{}
	loginFailures  int   // number of failed logins
	lastLoginErr   error // error from the last failed login
	modes          map[string]keyMode

	modeLookups map[string]*modeLookup // keyed by master key name
}

// New returns a Client. It does not contact Vault.
func New(cfg Config) (*Client, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	h, err := cfg.newHTTPClient()
	if err != nil {
		return nil, err
	}
	return &Client{cfg: cfg, http: h, loginSem: make(chan struct{}, 1), modes: map[string]keyMode{}, modeLookups: map[string]*modeLookup{}}, nil
}

// Close closes idle connections and discards the token.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = secret.Text{}
}

// statusError is an unsuccessful HTTP response from Vault.
type statusError struct {
	status  int
	message string // error message from Vault
}

func (e *statusError) Error() string { return fmt.Sprintf("vault: status %d: %s", e.status, e.message) }

// callWithRetry sends an authenticated request. It retries with backoff after a transient failure
// or if Vault is overloaded. If Vault rejects the token, it retries once with a new token.
func (c *Client) callWithRetry(ctx context.Context, method, path string, in, out any) error {
	renewed := false
	for try := 1; ; try++ {
		token, err := c.getToken(ctx, secret.Text{})
		status := 0
		if err == nil {
			status, err = c.doRequest(ctx, method, path, token, in, out)
		}
		if status == http.StatusForbidden && !renewed && c.cfg.Token.IsZero() {
			renewed = true
			if _, err := c.getToken(ctx, token); err != nil {
				return err
			}
			try-- // a rejected token does not count as an attempt
			continue
		}
		if err == nil || !isRetryable(err) || try >= c.cfg.Tries {
			return err
		}
		if err := wait.Sleep(ctx, c.backoff(try)); err != nil {
			return unavailableError(err)
		}
	}
}

// backoff returns the delay after the given number of consecutive failures.
func (c *Client) backoff(failures int) time.Duration {
	var random [1]byte
	_, _ = io.ReadFull(c.cfg.Rand, random[:]) // on failure, there is no jitter
	return wait.BackoffWithJitter(failures, minBackoff, maxBackoff, float64(random[0])/math.MaxUint8)
}

// isRetryable reports whether err is transient. Vault Enterprise returns 412 if the node has not
// yet replicated data that the request needs, such as a new token.
func isRetryable(err error) bool {
	if s, ok := errors.AsType[*statusError](err); ok {
		return s.status == http.StatusTemporaryRedirect || s.status == http.StatusPreconditionFailed ||
			s.status == http.StatusTooManyRequests || s.status >= http.StatusInternalServerError
	}
	return kms.CodeOf(err) == kms.Unavailable
}

func unavailableError(err error) error {
	return &kms.Error{Code: kms.Unavailable, Message: "The key management service is not available.", Err: err}
}

// doRequest sends a single request. It returns a *statusError for any status other than 200 and 204.
func (c *Client) doRequest(ctx context.Context, method, path string, token secret.Text, in, out any) (int, error) {
	var body []byte
	if in != nil {
		var err error
		if body, err = json.Marshal(in); err != nil {
			return 0, fmt.Errorf("vault: %w", err)
		}
		// body may contain a data key, but it cannot be cleared: the transport may still be reading
		// it after Do returns.
	}
	req, err := http.NewRequestWithContext(ctx, method, c.cfg.Address+"/v1/"+path, bytes.NewReader(body))
	if err != nil {
		return 0, fmt.Errorf("vault: %w", err)
	}
	req.Header.Set("X-Vault-Request", "true") // Vault Agent can require this header to prevent request forgery
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.cfg.Namespace != "" {
		req.Header.Set("X-Vault-Namespace", c.cfg.Namespace)
	}
	if !token.IsZero() {
		req.Header.Set("X-Vault-Token", token.Reveal())
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, unavailableError(fmt.Errorf("vault: %w", err)) // net/http errors include the URL but no headers
	}
	defer resp.Body.Close()
	respBody, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse+1))
	defer clear(respBody)
	switch {
	case err != nil:
		return 0, unavailableError(fmt.Errorf("vault: read response: %w", err))
	case len(respBody) > maxResponse:
		return 0, unavailableError(fmt.Errorf("vault: response exceeds %d bytes", maxResponse))
	case resp.StatusCode == http.StatusTemporaryRedirect:
		return resp.StatusCode, c.handleStandby(resp)
	case resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNoContent:
		return resp.StatusCode, &statusError{resp.StatusCode, extractErrorMessage(respBody)}
	case out == nil:
		return resp.StatusCode, nil
	}
	if err := json.Unmarshal(respBody, out); err != nil {
		// Do not wrap err, because it may quote secrets from the response.
		return resp.StatusCode, unavailableError(errors.New("vault: response is not valid Vault API JSON"))
	}
	return resp.StatusCode, nil
}

// handleStandby handles a redirect from a Vault standby node. It closes the idle connections and
// returns a retryable error. A standby sends a redirect if it does not forward requests, or if it
// has just lost contact with the active node. A retry may reach the active node after a failover,
// or if a load balancer routes the new connection differently.
//
// The redirect is not followed, because that would send the token to a host that the operator did
// not configure.
func (c *Client) handleStandby(resp *http.Response) error {
	resp.Body.Close() // makes the connection idle, so that it is closed below
	c.http.CloseIdleConnections()
	text := "server is a standby node"
	if to, err := resp.Location(); err == nil && to.Host != "" && to.Host != resp.Request.URL.Host {
		text = fmt.Sprintf("server is a standby for %.100q; set --vault-address to that address, or to a load balancer that routes to the active node", to.Scheme+"://"+to.Host)
	}
	return &statusError{resp.StatusCode, text}
}

// extractErrorMessage returns the error messages in a response body, truncated and stripped of
// control characters. The body is untrusted, because it may come from a proxy.
func extractErrorMessage(body []byte) string {
	const maxLen = 300
	var e struct {
		Errors []string `json:"errors"`
	}
	if json.Unmarshal(body, &e) != nil || len(e.Errors) == 0 {
		return "no reason given"
	}
	text := strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(strings.Join(e.Errors, "; "), "?"))
	if len(text) > maxLen {
		text = strings.ToValidUTF8(text[:maxLen], "") + "…"
	}
	return text
}

// getToken returns a token from the configuration, the token file or an AppRole login. If Vault has
// rejected a token, the caller passes it in the rejected argument. getToken replaces the cached
// token if it has expired or was rejected. Concurrent callers that need a new token share a single
// login and its result.
func (c *Client) getToken(ctx context.Context, rejected secret.Text) (secret.Text, error) {
	if !c.cfg.Token.IsZero() {
		return c.cfg.Token, nil
	}
	c.mu.Lock()
	seen := c.loginFailures
	c.mu.Unlock()
	select {
	case c.loginSem <- struct{}{}:
		defer func() { <-c.loginSem }()
	case <-ctx.Done():
		return secret.Text{}, unavailableError(ctx.Err())
	}
	c.mu.Lock()
	token, since, until, failed, loginErr := c.token, c.tokenIssued, c.tokenRefreshAt, c.loginFailures, c.lastLoginErr
	c.mu.Unlock()
	now := c.cfg.Now()
	expired := !until.IsZero() && !now.Before(until)
	// If a token is rejected soon after it was obtained, the Vault policy probably forbids the
	// request. Keep the token, to avoid a new login for every forbidden request.
	reusable := token.Reveal() != rejected.Reveal() || now.Sub(since) < minLoginInterval
	if !token.IsZero() && !expired && reusable {
		return token, nil
	}
	if failed != seen { // a login failed while this caller was waiting
		return secret.Text{}, loginErr
	}
	token, until, err := c.fetchToken(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		if ctx.Err() == nil { // do not share this caller's cancellation with the waiters
			c.loginFailures, c.lastLoginErr = c.loginFailures+1, err
		}
		return secret.Text{}, err
	}
	c.token, c.tokenIssued, c.tokenRefreshAt = token, now, until
	return token, nil
}

func (c *Client) fetchToken(ctx context.Context) (secret.Text, time.Time, error) {
	if c.cfg.TokenFile != "" {
		text, err := readSecretFile(c.cfg.TokenFile)
		if err != nil {
			return secret.Text{}, time.Time{}, unavailableError(err)
		}
		return secret.NewText(text), time.Time{}, nil
	}
	id, err := readSecretFile(c.cfg.SecretIDFile)
	if err != nil {
		return secret.Text{}, time.Time{}, unavailableError(err)
	}
	in := struct {
		RoleID   string `json:"role_id"`
		SecretID string `json:"secret_id"`
	}{c.cfg.RoleID, id}
	var out struct {
		Auth struct {
			Token   string `json:"client_token"`
			Seconds int64  `json:"lease_duration"`
		} `json:"auth"`
	}
	if _, err := c.doRequest(ctx, http.MethodPost, "auth/approle/login", secret.Text{}, in, &out); err != nil {
		if s := (*statusError)(nil); errors.As(err, &s) && !isRetryable(err) {
			return secret.Text{}, time.Time{}, &kms.Error{Code: kms.AccessDenied, Message: "Access Denied", Err: fmt.Errorf("AppRole login: %w", err)}
		}
		return secret.Text{}, time.Time{}, err
	}
	if out.Auth.Token == "" {
		return secret.Text{}, time.Time{}, unavailableError(errors.New("vault: AppRole login returned no token"))
	}
	until := time.Time{}
	if s := min(out.Auth.Seconds, int64(365*24*time.Hour/time.Second)); s > 0 {
		until = c.cfg.Now().Add(time.Duration(s) * time.Second * 9 / 10)
	}
	return secret.NewText(out.Auth.Token), until, nil
}

// readSecretFile reads a token or secret ID from a file. The file must be writable only by its
// owner and must not be world-readable.
func readSecretFile(path string) (string, error) {
	text, err := keyfile.ReadLineAllowGroup(path)
	if err == nil && strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
		err = fmt.Errorf("%s must not contain whitespace, control characters or non-ASCII characters", path)
	}
	if err != nil {
		return "", fmt.Errorf("vault: read secret file: %w", err)
	}
	return text, nil
}

// CheckFiles returns an error if the token file or secret ID file is currently unusable.
func (c *Config) CheckFiles() error {
	for _, path := range []string{c.TokenFile, c.SecretIDFile} {
		if path == "" {
			continue
		}
		if _, err := readSecretFile(path); err != nil {
			return err
		}
	}
	return nil
}
