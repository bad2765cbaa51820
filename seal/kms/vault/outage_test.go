package vault_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/internal/secret"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/seal/kms"
)

// blackholeListener is a listener whose connections can silently stop responding, as if a firewall
// had dropped their state.
type blackholeListener struct {
	net.Listener
	mu    sync.Mutex
	conns []*blackholeConn
}

type blackholeConn struct {
	net.Conn
	dead atomic.Bool
}

func (l *blackholeListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = append(l.conns, &blackholeConn{Conn: c})
	return l.conns[len(l.conns)-1], nil
}

func (c *blackholeConn) Write(b []byte) (int, error) {
	if c.dead.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// blackholeAll makes all existing connections discard their writes.
func (l *blackholeListener) blackholeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		c.dead.Store(true)
	}
}

// connKey is the context key for a request's connection.
type connKey struct{}

func TestDeadConnectionIsNotReused(t *testing.T) {
	slowtest.Integration(t)
	f := newFakeVault(t)
	var onDead atomic.Int32 // requests received on dead connections
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(connKey{}).(*blackholeConn).dead.Load() {
			onDead.Add(1)
		}
		f.ServeHTTP(w, r)
	}))
	s.Config.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c.(*tls.Conn).NetConn())
	}
	line := &blackholeListener{Listener: s.Listener}
	s.Listener, s.EnableHTTP2 = line, true // Vault enables HTTP/2
	s.StartTLS()
	defer s.Close()
	cfg := f.config(t, newFakeClock())
	// on a busy machine, even an attempt on a new connection may time out
	cfg.Address, cfg.Timeout, cfg.Tries = s.URL, time.Second, 5
	c := newTestClient(t, cfg)
	one, _ := testContexts()
	for range 2 {
		if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
			t.Fatal(err)
		}
		line.blackholeAll()
	}
	if n := onDead.Load(); n > 1 {
		t.Errorf("%d requests were sent on connections that had died", n)
	}
}

// notifyingContext calls onWait when a caller starts waiting on Done.
type notifyingContext struct {
	context.Context
	onWait func()
}

func (c notifyingContext) Done() <-chan struct{} {
	c.onWait()
	return c.Context.Done()
}

func TestWaitersShareLoginFailure(t *testing.T) {
	f := newFakeVault(t)
	cfg := f.config(t, newFakeClock())
	cfg.Token, cfg.RoleID, cfg.SecretIDFile, cfg.Tries = secret.Text{}, "role", filepath.Join(t.TempDir(), "id"), 1
	writeFile(t, cfg.SecretIDFile, "s-canary")
	c := newTestClient(t, cfg)
	asked, fail := make(chan struct{}, 100), make(chan struct{})
	f.update(func() {
		f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			asked <- struct{}{}
			<-fail
			writeError(w, http.StatusServiceUnavailable)
			return true
		}
	})
	one, _ := testContexts()
	var all, waiting sync.WaitGroup
	ask := func(ctx context.Context) {
		_, err := c.GenerateDataKey(ctx, "derived", one)
		if kms.CodeOf(err) != kms.Unavailable {
			t.Errorf("error %v", err)
		}
	}
	all.Go(func() { ask(t.Context()) })
	<-asked
	for range 20 {
		waiting.Add(1)
		all.Go(func() { ask(notifyingContext{t.Context(), sync.OnceFunc(waiting.Done)}) })
	}
	waiting.Wait()
	close(fail)
	all.Wait()
	if n := len(asked); n != 0 {
		t.Errorf("%d waiters attempted their own login", n)
	}
	f.update(func() { f.intercept = nil })
	if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Errorf("after the outage: %v", err)
	}
}
