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

	"holdfast/api/auditing"
	"holdfast/api/intake"
	"holdfast/api/permissions"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
)

// Prefix is the URL path prefix of the API. It cannot collide with a bucket name.
const Prefix = "/-/admin/v1/"

const (
	// maxBody is the maximum size of a request body in bytes. The largest bodies hold a cluster
	// secret, or the credentials and certificates of an import source.
	maxBody = 256 << 10
	// bodyMemory limits the total memory for request bodies, in bytes. bodyMemoryTimeout is how
	// long a request waits for memory to become available.
	bodyMemory        = 8 << 20
	bodyMemoryTimeout = 10 * time.Second
	// maxQuery is the maximum length of the query string in bytes. It is large enough for a
	// directory path and a name.
	maxQuery = 8 << 10
	// callTimeout limits the duration of a request. The slowest operation is adding a drive,
	// because it formats the drive and opens a database.
	callTimeout = time.Minute
)

// Config configures a Server.
type Config struct {
	// Credentials looks up the secret for an access key. Required.
	Credentials sigv4.Lookup
	// IsOperator reports whether an access key is the server's root key, which may use every route.
	// Other callers need an administrative policy. If nil, every key known to Credentials is root.
	IsOperator func(accessKey string) bool
	// ClientInfo returns the client's address and whether it used TLS, for policy conditions.
	ClientInfo func(*http.Request) (address string, secure bool)
	// Region is the signing region. The default is us-east-1.
	Region string
	// Operator executes the cluster operations. It is required unless the server offers only the
	// quorum recovery endpoints (see Revival).
	Operator Operator
	// Revival recovers metadata groups that have lost their quorum. If nil, the recovery endpoints
	// are disabled.
	Revival Revival
	// Backups starts metadata backups. If nil, the metadata/backup endpoint is disabled.
	Backups Backups
	// Lost finds unreadable object versions. If nil, the endpoints for lost versions are disabled.
	Lost LostVersionFinder
	// Activity reports client activity in the last hour. If nil, the activity endpoint is disabled.
	Activity Activity
	// Diagnostics runs speed tests and collects support bundles. If nil, those endpoints are
	// disabled.
	Diagnostics Diagnostics
	// Traces provides request traces from all nodes. If nil, the trace endpoints are disabled.
	Traces Traces
	// Accounts manages the cluster's accounts. If nil, the endpoints for accounts are disabled.
	Accounts Accounts
	// Buckets gives access to the buckets of all accounts. It is required if Accounts is set. If
	// nil, the endpoints for buckets are disabled.
	Buckets Buckets
	// Growth provides the history of storage usage. If nil, the usage/days endpoint is disabled.
	Growth Growth
	// ListBucketUsers lists the principals that can access a bucket. If nil, the buckets/access
	// endpoint is disabled.
	ListBucketUsers func(ctx context.Context, bucket string) (permissions.BucketUsers, error)
	// Simulator evaluates simulated requests, and Subjects looks up their callers. If either is
	// nil, the policy/simulate endpoint is disabled.
	Simulator permissions.Simulator
	Subjects  Subjects
	// MasterKeys manages the keys of the built-in KMS. If nil, the endpoints for master keys are
	// disabled.
	MasterKeys MasterKeys
	// Secrets rotates the cluster secret. If nil, the endpoints for secret rotation are disabled.
	Secrets Secrets
	// Tokens verifies tokens issued by identity providers. If nil, the oidc/test endpoint is
	// disabled.
	Tokens Tokens
	// Imports copies buckets from other stores. If nil, the endpoints for imports are disabled.
	Imports Imports
	// Targets manages event targets. If nil, the endpoints for targets are disabled.
	Targets Targets
	// Replication reports the progress of bucket replication. If nil, the corresponding endpoints
	// are disabled.
	Replication Replication
	// Sources manages the clusters that may replicate to this cluster. It requires Buckets to be
	// set. If nil, the replication/sources endpoints are disabled.
	Sources Sources
	// IsSecure reports whether a request arrived over TLS. Requests that contain secrets must use
	// TLS. By default, only the request's own connection is checked.
	IsSecure func(*http.Request) bool
	// CanSendSecrets reports whether the response to a request may contain a new secret key. The
	// default is IsSecure.
	CanSendSecrets func(*http.Request) bool
	// AuditLogs searches the audit logs of all nodes. If nil, the audit endpoint is disabled.
	AuditLogs Audit
	// Audit is the node's audit log, or nil. If audit logging is required and the log cannot be
	// written, mutating requests are rejected.
	Audit *audit.Log
	// Now returns the current time. The default is time.Now.
	Now func() time.Time
	// Logger receives one entry for each mutating request.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Credentials == nil || c.Operator == nil && c.Revival == nil {
		return errors.New("admin: Config.Credentials and Config.Operator are required")
	}
	if (c.Accounts != nil || c.Sources != nil) && c.Buckets == nil {
		return errors.New("admin: Config.Buckets is required when Accounts or Sources is set")
	}
	if c.IsSecure == nil {
		c.IsSecure = func(r *http.Request) bool { return r.TLS != nil }
	}
	if c.CanSendSecrets == nil {
		c.CanSendSecrets = c.IsSecure
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Server is the http.Handler for the admin API.
type Server struct {
	cfg      Config
	verifier *sigv4.Verifier
	bodies   *intake.Intake
	calls    map[string]call // keyed by method and path relative to Prefix
}

// New returns a Server with the given configuration.
func New(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, calls: map[string]call{}}
	// Reserve three times the body's length, to hold both the raw body and its parsed form.
	s.bodies = intake.New(intake.Config{TotalBytes: bodyMemory, MaxBodySize: maxBody, MemoryFor: func(n int64) int64 { return 3 * n }, MaxWait: bodyMemoryTimeout})
	s.calls[permissionsRoute] = call{handle: s.callerPermissions}
	if cfg.Operator != nil {
		maps.Copy(s.calls, operatorCalls(cfg.Operator))
	}
	if cfg.Revival != nil {
		maps.Copy(s.calls, revivalCalls(cfg.Revival))
	}
	if cfg.Backups != nil {
		s.calls["POST metadata/backup"] = backupCall(cfg.Backups)
	}
	if cfg.Lost != nil {
		maps.Copy(s.calls, lostVersionCalls(cfg.Lost))
	}
	if cfg.Activity != nil {
		maps.Copy(s.calls, activityCalls(cfg.Activity))
	}
	if cfg.Diagnostics != nil {
		maps.Copy(s.calls, diagnosticsCalls(cfg.Diagnostics))
	}
	if cfg.AuditLogs != nil {
		maps.Copy(s.calls, auditCalls(cfg.AuditLogs))
	}
	if cfg.Traces != nil {
		maps.Copy(s.calls, s.traceCalls())
	}
	if cfg.Growth != nil {
		maps.Copy(s.calls, growthCalls(cfg.Growth))
	}
	if cfg.ListBucketUsers != nil {
		maps.Copy(s.calls, bucketAccessCalls(cfg.ListBucketUsers))
	}
	if cfg.Simulator != nil && cfg.Subjects != nil {
		maps.Copy(s.calls, simulationCalls(cfg.Simulator, cfg.Subjects))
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
		s.calls["GET replication"], s.calls["GET replication/versions"] = replicationScansCall(cfg.Replication), replicationTallyCall(cfg.Replication)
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

// ServeHTTP authenticates and authorizes the request, and then dispatches it.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	route := strings.TrimPrefix(r.URL.Path, Prefix)
	read := s.calls[r.Method+" "+route].parseBody
	identity, payload, err := s.verifier.Verify(r)
	auditing.SetAdminCall(r, auditing.CallName("admin", route), identity, err == nil && s.gate().SignedByRoot(identity), s.cfg.Credentials)
	var refused *sigv4.Error
	switch {
	case errors.As(err, &refused):
		code, message := refused.CodeAndMessage()
		writeError(w, http.StatusForbidden, code, message)
		return
	case err != nil:
		s.cfg.Logger.ErrorContext(r.Context(), "cannot authenticate admin request", "error", err)
		writeError(w, http.StatusServiceUnavailable, "ServiceUnavailable", "This node cannot check your credentials, because it is overloaded or cannot reach the other nodes. Try again, or use another node as the endpoint.")
		return
	case identity.Anonymous:
		writeError(w, http.StatusForbidden, "AccessDenied", "Sign the request with the credentials of root or an administrator (SigV4, service s3).")
		return
	}
	if r = s.authorize(w, r, route, identity); r == nil {
		return
	}
	switch {
	case read != nil:
		if ctx, ok := s.readSecretBody(w, r, identity, payload, read); ok {
			s.serve(w, r.WithContext(ctx), identity.AccessKey)
		}
		return
	case payload.DecodedLength != 0 || r.ContentLength != 0:
		writeError(w, http.StatusBadRequest, "InvalidRequest", "This call does not accept a request body.")
		return
	case len(r.URL.RawQuery) > maxQuery:
		writeError(w, http.StatusBadRequest, "InvalidRequest", "The query string is too long.")
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, maxBody)
	s.serve(w, r, identity.AccessKey)
}

func writeError(w http.ResponseWriter, status int, code, message string) {
	auditing.SetError(w, code)
	writeJSON(w, status, map[string]string{"code": code, "message": message})
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // a write error means that the client disconnected
}
