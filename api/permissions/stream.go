package permissions

import (
	"cmp"
	"encoding/json"
	"net/http"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
)

const (
	// recheckInterval is how often a stream checks that the caller is still authorized.
	recheckInterval = time.Second
	// streamWriteTimeout is how long a client may stop reading before it is disconnected.
	streamWriteTimeout = 30 * time.Second
)

// Stream is a long-lived response of newline-delimited JSON values. It ends when the caller is no
// longer authorized. All exported fields are required.
type Stream struct {
	Gate        Gate
	Credentials sigv4.Lookup
	Writer      http.ResponseWriter
	Request     *http.Request
	Identity    sigv4.Identity // the verified signer of Request
	Action      string

	started bool
	checked time.Time
}

// Started reports whether the response header has been sent.
func (s *Stream) Started() bool { return s.started }

// Listener returns the name under which the caller's streams are counted, or "" for root. All keys
// and sessions of a user or role share one name.
func (s *Stream) Listener() string {
	if s.Gate.SignedByRoot(s.Identity) {
		return ""
	}
	return cmp.Or(access.From(s.Identity).ARN, s.Identity.AccessKey)
}

// Send writes and flushes one line for each value. It returns kind.AccessDenied instead if the
// caller's credentials have expired or no longer allow the action.
func (s *Stream) Send(values ...any) error {
	if now := s.Gate.Now(); now.Sub(s.checked).Abs() >= recheckInterval {
		if err := s.reauthorize(now); err != nil {
			return err
		}
		s.checked = now
	}
	return s.SendFinal(values...)
}

// SendKeepAlive is like Send, but writes only white space, so that proxies keep the connection open.
func (s *Stream) SendKeepAlive() error {
	if err := s.Send(); err != nil {
		return err
	}
	if _, err := s.Writer.Write([]byte{' '}); err != nil {
		return err
	}
	return http.NewResponseController(s.Writer).Flush()
}

// SendFinal is like Send, but skips the authorization check. Use it to tell the client why the
// stream is ending.
func (s *Stream) SendFinal(values ...any) error {
	if !s.started {
		s.started = true
		h := s.Writer.Header()
		h.Set("Content-Type", "application/x-ndjson")
		h.Set("Cache-Control", "no-store")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-Accel-Buffering", "no") // nginx would otherwise hold lines back
		s.Writer.WriteHeader(http.StatusOK)
	}
	control, out := http.NewResponseController(s.Writer), json.NewEncoder(s.Writer)
	_ = control.SetWriteDeadline(time.Now().Add(streamWriteTimeout)) // not every writer has deadlines
	for _, v := range values {
		if err := out.Encode(v); err != nil {
			return err
		}
	}
	return control.Flush()
}

// reauthorize repeats the authorization with the caller's current key and policies. The signature
// cannot be verified again, because it expires after 15 minutes.
func (s *Stream) reauthorize(now time.Time) error {
	found, known, err := SignerCredentials(s.Request, s.Credentials, s.Identity.AccessKey)
	if err != nil {
		return kind.Wrap(kind.Unavailable, err, "cannot check the credentials")
	}
	current := s.Identity
	current.Who = found.Who
	expired := !found.Expires.IsZero() && !now.Before(found.Expires)
	if !known || expired || !access.From(s.Identity).SameSecret(access.From(current)) {
		return kind.New(kind.AccessDenied, "The credentials have expired or are no longer valid.")
	}
	if denial := s.Gate.DenialMessage(s.Request, current, s.Action); denial != "" {
		return kind.New(kind.AccessDenied, "%s", denial)
	}
	return nil
}

// SignerCredentials returns the current credentials of the access key that signed r. If the key
// belongs to a session, they come from the request's session token.
func SignerCredentials(r *http.Request, lookup sigv4.Lookup, accessKey string) (found sigv4.Credentials, known bool, err error) {
	const tokenName = "X-Amz-Security-Token" //nolint:gosec // not a credential
	ctx := r.Context()
	found, known, err = lookup(ctx, accessKey)
	if err == nil && known && found.Session != nil {
		token := r.Header.Get(tokenName)
		if token == "" {
			token = r.URL.Query().Get(tokenName)
		}
		if found, err = found.Session(ctx, token); kind.Is(err, kind.InvalidToken) {
			known, err = false, nil
		}
	}
	return found, known && found.SecretKey != "", err
}
