package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"time"

	"holdfast/api/audited"
	"holdfast/api/intake"
	"holdfast/api/rights"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
)

// Prefix is where the API lives; no bucket can have that name.
const Prefix = "/-/admin/v1/"

const (
	// maxBody bounds a request's body in bytes: a cluster secret, or the credentials and certificates of a source.
	maxBody = 256 << 10
	// bodyMemory is what the bodies of all requests may hold together, in bytes, and bodyPatience how long one waits for it.
	bodyMemory   = 8 << 20
	bodyPatience = 10 * time.Second
	// maxQuery bounds the arguments in bytes: a path and a name.
	maxQuery = 8 << 10
	// callTimeout bounds a call. Adding a drive formats it and opens a database; all else is faster.
	callTimeout = time.Minute
)

// Config is what a Server is made of.
type Config struct {
	// Credentials finds the secret of an access key. Required.
	Credentials sigv4.Lookup
	// Operates reports whether an access key may use this API. The refusal says so to others whose signature is right. nil: all
	// that Credentials finds.
	Operates func(accessKey string) bool
	// Region is what requests are signed for; "" is us-east-1.
	Region string
	// Operator answers. Required, but for a server that has the calls of Revival alone.
	Operator Operator
	// Revival is for metadata groups that have lost most of their replicas. nil leaves those calls out.
	Revival Revival
	// Lost finds versions that cannot be read. nil leaves those calls out.
	Lost Lost
	// Activity is what clients did in the last hour. nil leaves that call out.
	Activity Activity
	// Accounts are the cluster's. nil leaves those calls out.
	Accounts Accounts
	// Buckets are those of all accounts. Required with Accounts; nil leaves the calls about buckets out.
	Buckets Buckets
	// Growth is how the buckets grew. nil leaves that call out.
	Growth Growth
	// WhoMay tells who may use a bucket. nil leaves that call out.
	WhoMay func(ctx context.Context, bucket string) (rights.BucketUsers, error)
	// MasterKeys are those that the cluster keeps. nil leaves those calls out.
	MasterKeys MasterKeys
	// Secrets changes the cluster secret. nil leaves those calls out.
	Secrets Secrets
	// Tokens are those of identity providers. nil leaves the call about them out.
	Tokens Tokens
	// Imports copies buckets of other stores. nil leaves those calls out.
	Imports Imports
	// Targets are the receivers of events. nil leaves those calls out.
	Targets Targets
	// Replication looks through buckets for objects to replicate. nil leaves that call out.
	Replication Replication
	// Sources are the clusters that may replicate to this one. They need Buckets; nil leaves those calls out.
	Sources Sources
	// Secure reports whether a request came over TLS, which a new secret wants. Default: the connection has it.
	Secure func(*http.Request) bool
	// Private reports whether an answer may have a new secret key. Default: as Secure.
	Private func(*http.Request) bool
	// AuditLogs are those of all nodes. nil leaves that call out.
	AuditLogs Audit
	// Audit is asked whether changes must be refused, because nobody could tell of them later. nil: never.
	Audit *audit.Log
	// Now is time.Now but in tests.
	Now func() time.Time
	// Logger gets a line for each call that changes something.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Credentials == nil || c.Operator == nil && c.Revival == nil {
		return errors.New("admin: Config needs Credentials and an Operator")
	}
	if (c.Accounts != nil || c.Sources != nil) && c.Buckets == nil {
		return errors.New("admin: Accounts and Sources need Buckets")
	}
	if c.Secure == nil {
		c.Secure = func(r *http.Request) bool { return r.TLS != nil }
	}
	if c.Private == nil {
		c.Private = c.Secure
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Server is the API as an http.Handler.
type Server struct {
	cfg      Config
	verifier *sigv4.Verifier
	bodies   *intake.Intake
	calls    map[string]call // by method and path below Prefix
}

// New makes a Server.
func New(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, calls: map[string]call{}}
	s.bodies = intake.New(intake.Config{Bytes: bodyMemory, Longest: maxBody, Need: func(n int64) int64 { return 3 * n }, Patience: bodyPatience}) // as received, and what it says
	if cfg.Operator != nil {
		maps.Copy(s.calls, calls(cfg.Operator))
	}
	if cfg.Revival != nil {
		maps.Copy(s.calls, revivalCalls(cfg.Revival))
	}
	if cfg.Lost != nil {
		maps.Copy(s.calls, lostCalls(cfg.Lost))
	}
	if cfg.Activity != nil {
		maps.Copy(s.calls, activityCalls(cfg.Activity))
	}
	if cfg.AuditLogs != nil {
		maps.Copy(s.calls, auditCalls(cfg.AuditLogs))
	}
	if cfg.Growth != nil {
		maps.Copy(s.calls, growthCalls(cfg.Growth))
	}
	if cfg.WhoMay != nil {
		maps.Copy(s.calls, accessCalls(cfg.WhoMay))
	}
	if cfg.MasterKeys != nil {
		maps.Copy(s.calls, masterKeyCalls(cfg.MasterKeys))
	}
	if cfg.Secrets != nil {
		maps.Copy(s.calls, secretCalls(cfg.Secrets))
	}
	if cfg.Tokens != nil {
		maps.Copy(s.calls, tokenCalls(cfg.Tokens))
	}
	if cfg.Imports != nil {
		maps.Copy(s.calls, importCalls(cfg.Imports))
	}
	if cfg.Replication != nil {
		s.calls["GET replication"], s.calls["GET replication/versions"] = scans(cfg.Replication), tally(cfg.Replication)
	}
	if cfg.Sources != nil {
		maps.Copy(s.calls, sourceCalls(cfg.Sources, cfg.Buckets.HeadBucket))
	}
	if cfg.Targets != nil {
		maps.Copy(s.calls, targetCalls(cfg.Targets))
	}
	if cfg.Accounts != nil {
		maps.Copy(s.calls, accountCalls(cfg.Accounts, cfg.Buckets.OwnsBuckets))
	}
	if cfg.Buckets != nil {
		maps.Copy(s.calls, bucketCalls(cfg.Buckets, cfg.Accounts))
	}
	s.verifier = sigv4.New(sigv4.Config{Lookup: cfg.Credentials, Regions: []string{cfg.Region}, Now: cfg.Now})
	return s, nil
}

// ServeHTTP authenticates before it looks at anything else.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	what := strings.TrimPrefix(r.URL.Path, Prefix)
	read := s.calls[r.Method+" "+what].body
	identity, payload, err := s.verifier.Verify(r)
	operator := err == nil && !identity.Anonymous && (s.cfg.Operates == nil || s.cfg.Operates(identity.AccessKey))
	audited.SetAdminCall(r, audited.CallName("admin", what), identity, operator, s.cfg.Credentials)
	var refused *sigv4.Error
	switch {
	case errors.As(err, &refused):
		code, message := refused.Told()
		refuse(w, http.StatusForbidden, code, message)
		return
	case err != nil:
		s.cfg.Logger.ErrorContext(r.Context(), "an admin call could not be authenticated", "error", err)
		refuse(w, http.StatusServiceUnavailable, "ServiceUnavailable", "Please try again.")
		return
	case identity.Anonymous:
		refuse(w, http.StatusForbidden, "AccessDenied", "Sign the request with the root credentials (SigV4, service s3).")
		return
	case !operator:
		refuse(w, http.StatusForbidden, "AccessDenied", rights.OnlyOperator)
		return
	case read != nil:
		if ctx, ok := s.takeBody(w, r, identity, payload, read); ok {
			s.serve(w, r.WithContext(ctx), identity.AccessKey)
		}
		return
	case payload.DecodedLength != 0 || r.ContentLength != 0:
		refuse(w, http.StatusBadRequest, "InvalidRequest", "This call has no body.")
		return
	case len(r.URL.RawQuery) > maxQuery:
		refuse(w, http.StatusBadRequest, "InvalidRequest", "The arguments are too long.")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	s.serve(w, r, identity.AccessKey)
}

func refuse(w http.ResponseWriter, status int, code, message string) {
	audited.SetError(w, code)
	reply(w, status, map[string]string{"code": code, "message": message})
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // the client may be gone; there is nobody else to tell
}
