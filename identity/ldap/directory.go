package ldap

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	goldap "github.com/go-ldap/ldap/v3"

	"holdfast/internal/kind"
)

const (
	// requestTimeout limits the time to connect to a server, and the duration of each request.
	requestTimeout = 5 * time.Second
	// maxErrorLen is the maximum length in bytes of a server's error message.
	maxErrorLen = 500
)

// ErrEmpty means that every server responded, but none has any user. A replica that is being loaded
// and a lookup account that has lost its permissions both cause this error.
var ErrEmpty = errors.New("the lookup account finds no users: check --ldap-user-base, --ldap-user-filter and the account's permissions")

// ErrNoGroupBase means that a server has users, but lacks a group base.
var ErrNoGroupBase = errors.New("the lookup account cannot find --ldap-group-base")

// Directory is a client for a set of equivalent servers. It is safe for concurrent use.
type Directory struct {
	cfg        Config
	servers    []server
	assertions []nameAssertion
	timeout    time.Duration // requestTimeout, except in tests
	preferred  atomic.Int64  // index of the server that worked last
	signIns    *signInLimiter

	mu       sync.Mutex
	failures []error // the outcome of the last use of each server
}

// New returns a Directory. It opens no connection.
func New(cfg Config) (*Directory, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	servers, serverErr := cfg.servers()
	assertions, filterErr := nameAssertions(cfg.UserFilter)
	d := &Directory{cfg: cfg, servers: servers, assertions: assertions, timeout: requestTimeout, signIns: newSignInLimiter(), failures: make([]error, len(servers))}
	return d, errors.Join(serverErr, filterErr)
}

// ServerStatus is the outcome of the last use of a server.
type ServerStatus struct {
	URL string
	Err error
}

// Status returns the status of each server. It does not block.
func (d *Directory) Status() []ServerStatus {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := make([]ServerStatus, len(d.servers))
	for i, s := range d.servers {
		all[i] = ServerStatus{s.url, d.failures[i]}
	}
	return all
}

// Probe connects to all servers and updates their status. It returns nil if any of them works.
func (d *Directory) Probe(ctx context.Context) error {
	errs := make([]error, len(d.servers))
	var all sync.WaitGroup
	for i := range d.servers {
		all.Go(func() { errs[i] = d.useServer(ctx, i, (*conn).checkGroupBases) })
	}
	all.Wait()
	for i := range d.servers {
		if i = (i + int(d.preferred.Load())) % len(d.servers); errs[i] == nil {
			d.preferred.Store(int64(i))
			return nil
		}
	}
	return d.combineErrors(errs)
}

// withConn calls use with a connection to one server after another, until a call succeeds.
func (d *Directory) withConn(ctx context.Context, use func(*conn) error) error {
	errs, first := make([]error, len(d.servers)), int(d.preferred.Load())
	for n := range d.servers {
		i := (first + n) % len(d.servers)
		if errs[i] = d.useServer(ctx, i, use); errs[i] == nil {
			d.preferred.Store(int64(i))
			return nil
		}
	}
	return d.combineErrors(errs)
}

// combineErrors returns the error for a failure of all servers.
func (d *Directory) combineErrors(errs []error) error {
	messages, empty := make([]string, len(errs)), true
	for i, err := range errs {
		if errors.Is(err, ErrNoGroupBase) {
			return err
		}
		messages[i], empty = d.servers[i].url+": "+err.Error(), empty && errors.Is(err, ErrEmpty)
	}
	if empty {
		return ErrEmpty
	}
	return errors.New(strings.Join(messages, "; "))
}

// useServer calls use with a connection to a server, and records the outcome.
func (d *Directory) useServer(ctx context.Context, index int, use func(*conn) error) (err error) {
	defer func() {
		if ctx.Err() == nil { // a canceled request reveals nothing about the server
			d.mu.Lock()
			defer d.mu.Unlock()
			d.failures[index] = err
		}
	}()
	s := d.servers[index]
	socket, err := (&net.Dialer{Timeout: d.timeout}).DialContext(ctx, "tcp", s.address)
	if err != nil {
		return fmt.Errorf("cannot connect: %w", err)
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	c := &conn{Directory: d, socket: socket, parents: map[string][]Ref{}}
	defer c.close()
	if err := c.start(ctx, s); err != nil {
		return err
	}
	if err := c.bindLookupAccount(); err != nil {
		return err
	}
	if err := c.checkNotEmpty(); err != nil {
		return err
	}
	return use(c)
}

// conn is a connection that is bound as the lookup account.
type conn struct {
	*Directory
	socket  net.Conn
	ldap    *goldap.Conn
	parents map[string][]Ref // cache from a group's DN to the groups that contain it
}

func (c *conn) close() {
	c.socket.Close() // first, so that the library cannot wait for the server
	if c.ldap != nil {
		c.ldap.Close()
	}
}

// start starts the LDAP session, with TLS unless the server uses plain LDAP.
func (c *conn) start(ctx context.Context, s server) error {
	if s.tls != nil && !s.startTLS {
		secure := tls.Client(c.socket, s.tls)
		if err := c.request(func() error { return secure.HandshakeContext(ctx) }); err != nil {
			return tlsError("TLS failed (check the port, the host name and --ldap-ca)", err)
		}
		c.ldap = goldap.NewConn(secure, true)
	} else {
		c.ldap = goldap.NewConn(c.socket, false)
	}
	c.ldap.Start()
	if !s.startTLS {
		return nil
	}
	if err := c.request(func() error { return c.ldap.StartTLS(s.tls) }); err != nil {
		return tlsError("StartTLS failed (check the port, the host name and --ldap-ca; plain LDAP requires --ldap-plaintext)", err)
	}
	return nil
}

var errTimeout = errors.New("no response")

// tlsError adds advice on the settings to err, unless the server has not responded at all.
func tlsError(advice string, err error) error {
	if errors.Is(err, errTimeout) {
		return err
	}
	return fmt.Errorf("%s: %w", advice, err)
}

// request runs one request with a timeout. It uses a deadline on the socket, because the library's
// own timeout covers neither writes nor the TLS handshake.
func (c *conn) request(send func() error) error {
	deadline := time.Now().Add(c.timeout)
	if err := c.socket.SetDeadline(deadline); err != nil {
		return err
	}
	err := send()
	if err != nil && time.Now().After(deadline) {
		return fmt.Errorf("%w within %s", errTimeout, c.timeout)
	}
	_ = c.socket.SetDeadline(time.Time{}) // if the socket is closed, the next request fails
	if e, ok := errors.AsType[*goldap.Error](err); ok && e.ResultCode < goldap.ErrorNetwork {
		return &resultError{e.ResultCode, strings.Trim(e.Err.Error(), "\x00\n ")}
	}
	return err
}

// resultError is an error that a server returned for a request. The connection is still usable.
type resultError struct {
	code    uint16
	message string
}

func (e *resultError) Error() string {
	text := strings.ToLower(goldap.LDAPResultCodeMap[e.code]) + fmt.Sprintf(" (LDAP result %d)", e.code)
	if e.message != "" {
		text += fmt.Sprintf(": %q", kind.TruncateMessage(e.message, maxErrorLen))
	}
	return text
}

// hasResult reports whether err is a response with one of the result codes.
func hasResult(err error, codes ...uint16) bool {
	e, ok := errors.AsType[*resultError](err)
	return ok && slices.Contains(codes, e.code)
}

func (c *conn) bindLookupAccount() error {
	password, err := c.cfg.bindPassword()
	if err != nil {
		return err
	}
	if err := c.request(func() error { return c.ldap.Bind(c.cfg.BindDN, password) }); err != nil {
		return fmt.Errorf("cannot bind as the lookup account %q: %w", c.cfg.BindDN, err)
	}
	return nil
}

// search returns the matching entries. If there are more than limit, or the server has truncated the
// result, it returns the received entries together with an error. It does not follow referrals.
func (c *conn) search(base string, scope int, filter string, limit int, attributes ...string) (entries []*goldap.Entry, err error) {
	if len(attributes) == 0 {
		attributes = []string{"1.1"} // no attributes (RFC 4511)
	}
	r := goldap.NewSearchRequest(base, scope, goldap.NeverDerefAliases, limit, 0, false, filter, attributes, nil)
	r.EnforceSizeLimit = true
	err = c.request(func() error {
		result, err := c.ldap.Search(r)
		if result != nil {
			entries = result.Entries
		}
		return err
	})
	if errors.Is(err, goldap.ErrSizeLimitExceeded) { // the server has ignored the limit
		err = &resultError{code: goldap.LDAPResultSizeLimitExceeded}
	}
	return entries, err
}

// readEntry returns the entry with the given DN, or nil if there is none.
func (c *conn) readEntry(dn string, attributes ...string) (*goldap.Entry, error) {
	entries, err := c.search(dn, goldap.ScopeBaseObject, "(objectClass=*)", 0, attributes...)
	if len(entries) > 0 && err == nil {
		return entries[0], nil
	}
	if hasResult(err, goldap.LDAPResultNoSuchObject, goldap.LDAPResultInvalidDNSyntax, goldap.LDAPResultReferral) {
		err = nil
	}
	return nil, err
}

// checkNotEmpty returns ErrEmpty if no entry below the user bases has a name attribute. It ignores
// the rest of the user filter, because removing all users from a required group is not a fault.
func (c *conn) checkNotEmpty() error {
	var filter strings.Builder
	for _, a := range c.assertions {
		filter.WriteString("(" + a.attribute + "=*)")
	}
	for _, base := range c.cfg.UserBases {
		entries, err := c.search(base, goldap.ScopeWholeSubtree, "(|"+filter.String()+")", 1)
		// A server may also reject the search because it has too many candidates.
		if len(entries) > 0 || hasResult(err, goldap.LDAPResultSizeLimitExceeded, goldap.LDAPResultAdminLimitExceeded) {
			return nil
		}
		if err != nil && !hasResult(err, goldap.LDAPResultNoSuchObject) {
			return fmt.Errorf("cannot search for users below %q: %w", base, err)
		}
	}
	return ErrEmpty
}

func (c *conn) checkGroupBases() error {
	for _, base := range c.cfg.GroupBases {
		if entry, err := c.readEntry(base); err != nil {
			return fmt.Errorf("cannot read %q: %w", base, err)
		} else if entry == nil {
			return fmt.Errorf("%w %q", ErrNoGroupBase, base)
		}
	}
	return nil
}
