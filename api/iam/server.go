package iam

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"holdfast/api/audited"
	"holdfast/api/intake"
	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
	"holdfast/internal/kind"
	"holdfast/internal/loopback"
)

// The services, as signatures name them.
const (
	ServiceIAM = "iam"
	ServiceSTS = "sts"
)

const (
	// maxBody bounds a form in bytes: a managed policy has 6 KiB, encoded up to three times that, and sessions
	// take ten tags and policies besides.
	maxBody = 256 << 10
	// callTimeout bounds an operation.
	callTimeout = 30 * time.Second
	// maxParameters bounds those of a form: 50 tags are 100.
	maxParameters = 1000
	// parameterCost is what a parameter takes besides its text, in bytes.
	parameterCost = 256
	// formMemory is what the forms of all requests may hold together, in bytes, and formPatience how long one waits for it.
	formMemory   = 32 << 20
	formPatience = 10 * time.Second
)

// Config is what a Server is made of.
type Config struct {
	// Store holds what is administered. Required.
	Store *access.Store
	// Now is time.Now but in tests.
	Now func() time.Time
	// Client tells whence a request comes, and whether under TLS, also behind proxies that are trusted: what policies
	// decide by. nil goes by the connection.
	Client func(r *http.Request) (address string, secure bool)
	// Private reports whether an answer may have a new secret key. nil: under TLS, and on this machine.
	Private func(r *http.Request) bool
	// Audit is asked whether changes must be refused, because nobody could tell of them later. nil: never.
	Audit *audit.Log
	// Logger gets a line for each change, and for what fails by the server's fault.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Store == nil {
		return errors.New("iam: Config needs a Store")
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Client == nil {
		c.Client = connection
	}
	if c.Private == nil {
		c.Private = func(r *http.Request) bool { return r.TLS != nil || loopback.Peer(r.RemoteAddr) }
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

func connection(r *http.Request) (address string, secure bool) {
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host, r.TLS != nil
}

// Server is both APIs as an http.Handler.
type Server struct {
	cfg       Config
	verifiers map[string]*sigv4.Verifier // by service
	ops       map[string]operation       // by service and Action
	forms     *intake.Intake
}

// New makes a Server.
func New(cfg Config) (*Server, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	verifier := func(service string) *sigv4.Verifier {
		return sigv4.New(sigv4.Config{Lookup: cfg.Store.Lookup, Service: service, Now: cfg.Now})
	}
	return &Server{
		cfg: cfg, ops: operations(),
		verifiers: map[string]*sigv4.Verifier{ServiceIAM: verifier(ServiceIAM), ServiceSTS: verifier(ServiceSTS)},
		forms:     intake.New(intake.Config{Bytes: formMemory, Longest: maxBody, Need: formNeed, Patience: formPatience}),
	}, nil
}

// formNeed is how much memory a form of some length takes: as received, as a string, and decoded.
func formNeed(length int64) int64 {
	return 3*length + min(length, maxParameters)*parameterCost
}

// Claims reports whether a request says that it is for one of these APIs.
func Claims(r *http.Request) bool {
	s := sigv4.ClaimedService(r)
	return s == ServiceIAM || s == ServiceSTS
}

// operation is one Action.
type operation struct {
	// about is what it is about; nil for all there is. It must not tell whether that exists.
	about func(c *call) (resource, error)
	do    func(c *call) error
	// free needs no policy: whoever has credentials may (GetCallerIdentity), or the operation decides (AssumeRole).
	free bool
	// open needs no signature either.
	open    bool
	changes bool // is logged
	secret  bool // its answer has a new secret key
}

// call is one request.
type call struct {
	ctx     context.Context
	s       *Server
	r       *http.Request
	service string
	action  string
	form    formValues
	key     string // the access key that signed it
	who     *access.Identity
	account string // the caller's, which is what all operations are about
	out     *answer
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), callTimeout)
	defer cancel()
	c := &call{ctx: ctx, s: s, r: r, service: claimedService(r), out: newAnswer(rand.Text())}
	err := c.serve(w)
	c.note(err)
	if err != nil {
		s.refuse(w, c, err)
		return
	}
	c.out.send(w, c.service, c.action)
}

func (c *call) serve(w http.ResponseWriter) error {
	held, err := c.s.forms.Hold(c.ctx, w, c.r)
	if err != nil {
		return fail(codeUnavailable, "The server has too many requests at once. Send this one again later.")
	}
	defer held.Release()
	body, err := held.All(c.r.Body)
	if kind.Is(err, kind.RequestTimeout) {
		return fail(codeUnavailable, "The request came too slowly while others waited. Send it again.")
	}
	if err != nil {
		return fail(codeRequestTooLarge, "The request is longer than %d bytes, or did not arrive.", maxBody)
	}
	if err := c.authenticate(body); err != nil {
		if c.parse(body) == nil { // the audit log gets the operation, but no unverified arguments
			c.form = formValues{}
		}
		return err
	}
	if err := c.parse(body); err != nil {
		return err
	}
	op, ok := c.s.ops[c.service+" "+c.action]
	if c.key == "" && !op.open {
		return unsigned()
	}
	if !ok {
		return c.unknown()
	}
	if err := c.refuseUnbuilt(); err != nil {
		return err
	}
	if err := c.authorise(&op); err != nil {
		return err
	}
	if op.secret && !c.s.cfg.Private(c.r) {
		return fail(access.CodeInvalidInput, "%s", access.SecretsNeedTLS)
	}
	if !op.changes {
		return op.do(c)
	}
	return c.change(&op)
}

func unsigned() error {
	return fail(codeMissingToken, "The request must contain a valid signature for iam or sts.")
}

// authenticate finds out who signed the request. Without a signature it is for STS, and nobody's.
func (c *call) authenticate(body []byte) error {
	if c.service == "" && ClaimsUnsigned(c.r) {
		c.service, c.who = ServiceSTS, access.Nobody()
		return nil
	}
	verifier := c.s.verifiers[c.service]
	if verifier == nil {
		return unsigned()
	}
	identity, err := verifier.VerifyForm(c.r, body)
	if err != nil {
		return err
	}
	if identity.Anonymous {
		return unsigned()
	}
	c.key, c.who = identity.AccessKey, access.From(identity)
	c.account = c.who.Account.ID
	return nil
}

// parse takes the form, which is the body, or of a GET the query. Programs for MinIO send unsigned ones with parameters in the query of a POST.
func (c *call) parse(body []byte) error {
	text := string(body)
	if c.r.Method == http.MethodGet {
		text = c.r.URL.RawQuery
	} else if c.r.Method != http.MethodPost {
		return fail(codeInvalidAction, "The request must be a POST of a form.")
	} else if c.key == "" && c.r.URL.RawQuery != "" {
		text = strings.Trim(c.r.URL.RawQuery+"&"+text, "&")
	}
	if strings.Count(text, "&") >= maxParameters {
		return fail(codeMalformedQuery, "The form has more than %d parameters.", maxParameters)
	}
	form, err := url.ParseQuery(text)
	if err != nil {
		return fail(codeMalformedQuery, "The form cannot be read.")
	}
	for name, values := range form {
		if len(values) > 1 {
			return fail(codeMalformedQuery, "The parameter %s is there twice.", name)
		}
	}
	c.form, c.action = formValues{Values: form}, form.Get("Action")
	return nil
}

// unknown tells an operation that AWS has and this package has not from one that there is not.
func (c *call) unknown() error {
	for _, verb := range verbs {
		if rest, ok := strings.CutPrefix(c.action, verb); ok && rest != "" && rest[0] >= 'A' && rest[0] <= 'Z' && len(c.action) < 64 {
			return fail(codeNotImplemented, "%s is not implemented.", c.action)
		}
	}
	return fail(codeInvalidAction, "Could not find that operation.")
}

// verbs begin the names of all of AWS's operations.
var verbs = [...]string{"Accept", "Add", "Assume", "Attach", "Change", "Create", "Deactivate", "Decode", "Delete", "Detach", "Disable", "Enable",
	"Generate", "Get", "List", "Put", "Remove", "Reset", "Resync", "Send", "Set", "Simulate", "Tag", "Untag", "Update", "Upload"}

// authorise decides by the caller's policies.
func (c *call) authorise(op *operation) error {
	if op.free {
		return nil
	}
	if c.service == ServiceIAM {
		if err := c.checkIAMCaller(op); err != nil {
			return err
		}
	}
	about := resource{arn: everything}
	if op.about != nil {
		var err error
		if about, err = op.about(c); err != nil {
			return err
		}
	}
	return c.permit(about)
}

// permit answers nil if the caller may do the operation to something.
func (c *call) permit(to resource) error {
	action := c.service + ":" + c.action
	req := policy.Request{Action: action, Resource: policy.Resource{ARN: to.arn}, Principal: c.who.Principal, Keys: c.keys(to.tags), Time: c.s.cfg.Now()}
	if d := policy.Evaluate(&req, &policy.Policies{Identity: c.who.Policies, Session: c.who.Session}); !d.Allowed() {
		return c.denied(action, cmp.Or(to.told, to.arn), d)
	}
	return nil
}

func (c *call) denied(action, arn string, d policy.Decision) error {
	return fail(codeAccessDenied, "User: %s is not authorized to perform: %s on resource: %s %s", c.who.Caller(), action, arn, d.Reason(action))
}

// log says who changed what, without any document or secret.
func (c *call) log(err error) {
	attrs := []slog.Attr{slog.String("action", c.action), slog.String("principal", c.who.ARN), slog.String("peer", c.r.RemoteAddr)}
	for _, name := range []string{"UserName", "GroupName", "RoleName", "PolicyName", "PolicyArn", "RoleArn", parameterKey, "Status", parameterProvider, "Url", "ClientID"} {
		v := c.form.Get(name)
		if name == parameterKey && v != "" && err != nil {
			v, err = audited.KeyArgument(c.ctx, c.s.cfg.Store.Lookup, v, err)
		}
		if v != "" && len(v) <= 256 {
			attrs = append(attrs, slog.String(name, v))
		}
	}
	if err != nil {
		attrs = append(attrs, slog.Any("error", err))
	}
	c.s.cfg.Logger.LogAttrs(c.ctx, slog.LevelInfo, "identities were to be changed", attrs...)
}
