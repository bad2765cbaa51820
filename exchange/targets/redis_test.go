//go:build integration

package targets

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gomodule/redigo/redis"
)

// startRedis starts a server, and returns its address and a connection for inspecting it.
func startRedis(t *testing.T, args ...string) (string, func(command string, args ...any) any) {
	port := freePort(t)
	runServer(t, port, nil, "redis-server", append([]string{"--port", port, "--bind", "127.0.0.1", "--save", ""}, args...)...)
	conn, err := redis.Dial("tcp", "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return "127.0.0.1:" + port, func(command string, args ...any) any {
		t.Helper()
		reply, err := conn.Do(command, args...)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		return reply
	}
}

func openRedis(t *testing.T, target Target, c Credentials) sender {
	t.Helper()
	target.Name, target.Kind, target.Topic = "x", Redis, "events"
	if err := target.Validate(); err != nil {
		t.Fatal(err)
	}
	s, err := newMessageSender(&target, &c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return s
}

func push(ctx context.Context, s sender) error { return s.send(ctx, &message{body: []byte("{}")}) }

func TestRedisSelectsDatabaseFromURL(t *testing.T) {
	address, do := startRedis(t)
	for suffix, db := range map[string]int{
		"": 0, "/": 0, "/3": 3, "//4/": 4, "/1?db=5": 5, "?db=1&db=6": 6, "/7?db=": 7,
		"/8?protocol=3&pool_size=2&max_retries=3&read_timeout=1s&idle_timeout=60&conn_max_lifetime=-1": 8,
	} {
		if err := push(t.Context(), openRedis(t, Target{URL: "redis://" + address + suffix}, Credentials{})); err != nil {
			t.Errorf("%q: %v", suffix, err)
		}
		if do("SELECT", db); do("DEL", "events") != int64(1) {
			t.Errorf("%q: no event in database %d", suffix, db)
		}
	}
	for _, suffix := range []string{"/x", "/-1", "/1/2", "?db=x", "?password=hidden", "?idle_timeout=hidden", "?skip_verify=true"} {
		target := Target{Name: "x", Kind: Redis, URL: "redis://" + address + suffix, Topic: "events"}
		if err := target.Validate(); err != nil {
			t.Fatal(err)
		}
		if _, err := newMessageSender(&target, &Credentials{}); err == nil || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: got %v, want an error without the value", suffix, err)
		}
	}
}

func TestRedisAuthenticates(t *testing.T) {
	address, do := startRedis(t)
	do("ACL", "SETUSER", "writer", "on", ">hidden", "~events", "+rpush")
	do("ACL", "SETUSER", "open", "on", "nopass", "~events", "+rpush")
	try := func(address, query string, c Credentials, want bool) {
		t.Helper()
		err := push(t.Context(), openRedis(t, Target{URL: "redis://" + address + query}, c))
		if (err == nil) != want || err != nil && strings.Contains(err.Error(), "hidden") {
			t.Errorf("user %q%s: got %v, want success %v", c.User, query, err, want)
		}
	}
	try(address, "", Credentials{Password: "hidden"}, true) // the server needs no password yet
	do("CONFIG", "SET", "requirepass", "hidden-default")
	try(address, "", Credentials{}, false)
	try(address, "", Credentials{Password: "hidden"}, false)
	try(address, "", Credentials{Password: "hidden-default"}, true)
	try(address, "", Credentials{User: "writer", Password: "hidden"}, true)
	try(address, "", Credentials{User: "writer", Password: "hidden-default"}, false)
	try(address, "", Credentials{User: "open"}, false)
	try(address, "?auth_empty_password=true", Credentials{User: "open"}, true)

	// Redis echoes the arguments of an unknown command.
	address, _ = startRedis(t, "--rename-command", "AUTH", "", "--rename-command", "HELLO", "")
	try(address, "", Credentials{Password: "hidden"}, false)
}

func TestRedisReconnectsAfterServerClosesIdleConnection(t *testing.T) {
	address, do := startRedis(t)
	s := openRedis(t, Target{URL: "redis://" + address + "?client_name=holdfast"}, Credentials{})
	if err := push(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if clients := do("CLIENT", "LIST").([]byte); !bytes.Contains(clients, []byte("name=holdfast ")) {
		t.Errorf("no idle connection has the name from the URL:\n%s", clients)
	}
	do("CLIENT", "KILL", "TYPE", "normal")
	if err := push(t.Context(), s); err != nil {
		t.Fatal(err)
	}
	if n := do("LLEN", "events"); n != int64(2) {
		t.Errorf("the list has %v events, want 2", n)
	}
}

func TestRedisVerifiesCertificate(t *testing.T) {
	ts := httptest.NewTLSServer(http.NotFoundHandler()) // used only for its certificate
	ts.Close()
	der, err := x509.MarshalPKCS8PrivateKey(ts.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ts.Certificate().Raw})
	file, port := filepath.Join(t.TempDir(), "server.pem"), freePort(t)
	if err := os.WriteFile(file, append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), cert...), 0o600); err != nil {
		t.Fatal(err)
	}
	runServer(t, port, nil, "redis-server", "--port", "0", "--tls-port", port, "--bind", "127.0.0.1", "--save", "",
		"--tls-cert-file", file, "--tls-key-file", file, "--tls-auth-clients", "no")
	address := "rediss://127.0.0.1:" + port
	if err := push(t.Context(), openRedis(t, Target{URL: address, CA: string(cert)}, Credentials{})); err != nil {
		t.Errorf("with the CA: %v", err)
	}
	if push(t.Context(), openRedis(t, Target{URL: address + "?skip_verify=true"}, Credentials{})) == nil {
		t.Error("skip_verify disabled verification")
	}
}

func TestRedisSendReturnsWhenCanceled(t *testing.T) {
	for _, scheme := range []string{"redis", "rediss"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() { // a server that never replies
			defer cancel()
			if conn, err := l.Accept(); err == nil {
				defer conn.Close()
				conn.Read(make([]byte, 1))
				cancel()
				io.Copy(io.Discard, conn)
			}
		}()
		s := openRedis(t, Target{URL: scheme + "://" + l.Addr().String()}, Credentials{})
		if err := push(ctx, s); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: got %v, want %v", scheme, err, context.Canceled)
		}
		l.Close()
	}
}
