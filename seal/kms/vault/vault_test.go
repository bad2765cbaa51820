package vault_test

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/internal/secret"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/seal"
	"holdfast/seal/kms"
	"holdfast/seal/kms/vault"
)

type fakeClock struct {
	mu  sync.Mutex
	now time.Time
}

func newFakeClock() *fakeClock { return &fakeClock{now: time.UnixMilli(1_800_000_000_000)} }

func (c *fakeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *fakeClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

func newTestClient(t testing.TB, cfg vault.Config) *vault.Client {
	t.Helper()
	c, err := vault.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func wantCode(t testing.TB, err error, code kms.Code) {
	t.Helper()
	if err == nil || kms.CodeOf(err) != code {
		t.Fatalf("error %v (code %q), want %q", err, kms.CodeOf(err), code)
	}
	if strings.Contains(err.Error(), "canary") {
		t.Fatalf("secret leaked in %v", err)
	}
}

func keysEqual(t testing.TB, a, b *seal.KMSKey) bool {
	t.Helper()
	x, errX := a.Derive(nil, 32, "test")
	y, errY := b.Derive(nil, 32, "test")
	if errX != nil || errY != nil {
		t.Fatal(errX, errY)
	}
	return bytes.Equal(x, y)
}

func testContexts() (a, b seal.Context) {
	return seal.Context{"aws:s3:arn": "arn:aws:s3:::b/a"}, seal.Context{"aws:s3:arn": "arn:aws:s3:::b/b"}
}

// checkConformance tests the behavior that both the fake and a real Vault must have.
func checkConformance(t *testing.T, c *vault.Client, derived, plain string) {
	t.Helper()
	one, two := testContexts()
	var blobs [][]byte
	for mode, key := range map[byte]string{1: derived, 2: plain} {
		d, err := c.GenerateDataKey(t.Context(), key, one)
		if err != nil {
			t.Fatal(err)
		}
		if d.Blob[0] != kms.FormatVault || d.Blob[1] != mode || len(d.Blob) > seal.MaxKMSBlob {
			t.Errorf("%s: blob %.12q", key, d.Blob)
		}
		blobs = append(blobs, d.Blob)
		if got, err := c.Decrypt(t.Context(), key, d.Blob, one); err != nil || !keysEqual(t, got, d.Key) {
			t.Errorf("%s: %v", key, err)
		}
		_, err = c.Decrypt(t.Context(), key, d.Blob, two)
		wantCode(t, err, kms.Internal)
		_, err = c.Decrypt(t.Context(), key, d.Blob, nil)
		wantCode(t, err, kms.Internal)
		other := bytes.Clone(d.Blob)
		other[1] ^= 3
		if _, err = c.Decrypt(t.Context(), key, other, one); err == nil {
			t.Errorf("%s: a blob opens in the other mode", key)
		}
		f := bytes.Clone(d.Blob)
		f[len(f)-10] = map[bool]byte{true: 'A', false: 'B'}[f[len(f)-10] != 'A']
		_, err = c.Decrypt(t.Context(), key, f, one)
		wantCode(t, err, kms.Internal)
		if e, err := c.GenerateDataKey(t.Context(), key, one); err != nil || keysEqual(t, e.Key, d.Key) {
			t.Errorf("%s: two data keys are equal (%v)", key, err)
		}
	}
	_, err := c.Decrypt(t.Context(), derived, blobs[0][:1], one)
	wantCode(t, err, kms.Internal)
	_, err = c.GenerateDataKey(t.Context(), "nobody", one)
	wantCode(t, err, kms.NotFound)
	_, err = c.Decrypt(t.Context(), "nobody", blobs[0], one)
	wantCode(t, err, kms.NotFound)
}

func TestDataKeysAreBoundToContext(t *testing.T) {
	f := newFakeVault(t)
	c := newTestClient(t, f.config(t, newFakeClock()))
	checkConformance(t, c, "derived", "plain")
	one, _ := testContexts()
	_, err := c.GenerateDataKey(t.Context(), "rsa", one)
	wantCode(t, err, kms.InvalidUsage)
	for _, name := range []string{"a/b", "..", "", "a?b", "a%2fb", "../sys/seal", kms.KeyDefault} {
		_, err := c.GenerateDataKey(t.Context(), name, one)
		wantCode(t, err, kms.NotFound)
	}
	if f.countCalls("GET transit/keys/derived") != 1 {
		t.Error("key mode was not cached")
	}
	for _, call := range f.calls {
		if strings.HasPrefix(call, "POST transit/encrypt/nobody") || strings.Contains(call, "..") {
			t.Errorf("%s: request could create a key", call)
		}
	}
}

func TestAppRoleLoginAndTokenExpiry(t *testing.T) {
	f, clk := newFakeVault(t), newFakeClock()
	cfg := f.config(t, clk)
	cfg.Token, cfg.RoleID, cfg.SecretIDFile = secret.Text{}, "role", filepath.Join(t.TempDir(), "id")
	writeFile(t, cfg.SecretIDFile, "s-canary\n")
	c := newTestClient(t, cfg)
	one, _ := testContexts()
	use := func() {
		t.Helper()
		if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
			t.Fatal(err)
		}
	}
	logins := func(want int) {
		t.Helper()
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.logins != want {
			t.Fatalf("%d logins, want %d", f.logins, want)
		}
	}
	var wait sync.WaitGroup
	for range 8 {
		wait.Go(func() { _, _ = c.GenerateDataKey(t.Context(), "derived", one) })
	}
	wait.Wait()
	logins(1)
	clk.advance(55 * time.Minute) // more than 90% of the one-hour lease
	use()
	logins(2)
	clk.advance(time.Minute)
	f.update(func() { f.tokens = map[string]bool{} }) // revoked
	use()
	logins(3)
	// Requests that the policy forbids must not each trigger a login.
	for range 20 {
		_, err := c.GenerateDataKey(t.Context(), "forbidden", one)
		wantCode(t, err, kms.AccessDenied)
	}
	logins(3)
	writeFile(t, cfg.SecretIDFile, "wrong")
	clk.advance(time.Hour)
	_, err := c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.AccessDenied)
	if err := os.Chmod(cfg.SecretIDFile, 0o644); err != nil {
		t.Fatal(err)
	}
	_, err = c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
}

func TestTokenFileIsRereadOnRejection(t *testing.T) {
	f, clk := newFakeVault(t), newFakeClock()
	cfg := f.config(t, clk)
	cfg.Token, cfg.TokenFile = secret.Text{}, filepath.Join(t.TempDir(), "token")
	writeFile(t, cfg.TokenFile, "t-root-canary\n")
	c := newTestClient(t, cfg)
	one, _ := testContexts()
	if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Fatal(err)
	}
	f.update(func() { f.tokens = map[string]bool{"t-second-canary": true} })
	clk.advance(time.Minute)
	writeFile(t, cfg.TokenFile, "t-second-canary")
	if err := os.Chmod(cfg.TokenFile, 0o640); err != nil { // Vault Agent's default file mode
		t.Fatal(err)
	}
	if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Fatal(err)
	}
	clk.advance(time.Minute)
	f.update(func() { f.tokens = nil })
	_, err := c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.AccessDenied)
}

func TestTransientErrorsAreRetried(t *testing.T) {
	slowtest.Integration(t)
	f := newFakeVault(t)
	c := newTestClient(t, f.config(t, newFakeClock()))
	one, _ := testContexts()
	if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil {
		t.Fatal(err)
	}
	fails := func(times, status int) {
		f.update(func() {
			f.calls = nil
			f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
				times--
				if times >= 0 {
					writeError(w, status, "later")
				}
				return times >= 0
			}
		})
	}
	const call = "POST transit/datakey/plaintext/derived"
	for _, status := range []int{412, 429, 500, 502, 503} {
		fails(2, status)
		if _, err := c.GenerateDataKey(t.Context(), "derived", one); err != nil || f.countCalls(call) != 3 {
			t.Errorf("%d: %d calls, %v", status, f.countCalls(call), err)
		}
	}
	fails(100, 503)
	_, err := c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	if n := f.countCalls(call); n != 3 {
		t.Errorf("%d calls", n)
	}
	fails(100, 412)
	_, err = c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	fails(100, 400) // a client error is not retried
	_, err = c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.InvalidUsage)
	if n := f.countCalls(call); n != 1 {
		t.Errorf("%d calls", n)
	}
	fails(0, 0)
	f.update(func() { f.sealed = true })
	_, err = c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	_, err = c.GenerateDataKey(gone, "derived", one)
	wantCode(t, err, kms.Unavailable)
	f.Close()
	_, err = c.GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
}

func TestMalformedResponsesAreRejected(t *testing.T) {
	f := newFakeVault(t)
	cfg := f.config(t, newFakeClock())
	cfg.Tries = 1
	c := newTestClient(t, cfg)
	one, _ := testContexts()
	d, err := c.GenerateDataKey(t.Context(), "plain", one)
	if err != nil {
		t.Fatal(err)
	}
	key := `"Y2FuYXJ5LWNhbmFyeS1jYW5hcnktY2FuYXJ5LTAxMjM="` // base64 of "canary-…"
	for what, body := range map[string]string{
		"no JSON":        "canary <html>",
		"no data":        `{}`,
		"no plaintext":   `{"data":{"ciphertext":"vault:v1:AAAA"}}`,
		"short key":      `{"data":{"plaintext":"Y2FuYXJ5","ciphertext":"vault:v1:AAAA"}}`,
		"no base64":      `{"data":{"plaintext":"canary!","ciphertext":"vault:v1:AAAA"}}`,
		"huge":           `{"data":{"plaintext":` + key + `,"ciphertext":"vault:v1:AAAA","x":"` + strings.Repeat("x", 1<<20) + `"}}`,
		"bad ciphertext": `{"data":{"ciphertext":"canary"}}`,
		"no version":     `{"data":{"ciphertext":"vault:v:AAAA"}}`,
		"long":           `{"data":{"ciphertext":"vault:v1:` + strings.Repeat("A", 1020) + `"}}`,
	} {
		f.update(func() {
			f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
				if strings.Contains(r.URL.Path, "/keys/") {
					return false
				}
				_, _ = io.WriteString(w, body)
				return true
			}
		})
		for _, key := range []string{"derived", "plain"} {
			if key == "plain" && (what == "no plaintext" || what == "short key" || what == "no base64") {
				continue // encrypt responses have no plaintext
			}
			_, err := c.GenerateDataKey(t.Context(), key, one)
			if kms.CodeOf(err) != kms.Unavailable || strings.Contains(err.Error(), "anary") {
				t.Errorf("%s, %s: %v", what, key, err)
			}
		}
		if _, err := c.Decrypt(t.Context(), "plain", d.Blob, one); what != "bad ciphertext" && kms.CodeOf(err) != kms.Unavailable {
			t.Errorf("%s: %v", what, err)
		}
	}
	f.update(func() {
		f.intercept = func(w http.ResponseWriter, r *http.Request) bool {
			http.Redirect(w, r, "/v1/elsewhere", http.StatusTemporaryRedirect)
			return true
		}
		f.calls = nil
	})
	_, err = c.Decrypt(t.Context(), "plain", d.Blob, one)
	wantCode(t, err, kms.Unavailable)
	if f.countCalls("POST elsewhere") != 0 {
		t.Error("redirect was followed")
	}
	f.update(func() {
		f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			writeError(w, 400, strings.Repeat("x\x00\n", 1000))
			return true
		}
	})
	if _, err = c.Decrypt(t.Context(), "plain", d.Blob, one); len(err.Error()) > 600 || strings.ContainsAny(err.Error(), "\x00\n") {
		t.Errorf("%d bytes of error", len(err.Error()))
	}
}

func TestResponseSizeIsLimited(t *testing.T) {
	f := newFakeVault(t)
	cfg := f.config(t, newFakeClock())
	cfg.Tries = 1
	sent := make(chan int, 1)
	f.update(func() {
		f.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
			n, block := 0, bytes.Repeat([]byte(" "), 1<<16)
			for n < 256<<20 {
				m, err := w.Write(block)
				if n += m; err != nil {
					break
				}
			}
			sent <- n
			return true
		}
	})
	one, _ := testContexts()
	_, err := newTestClient(t, cfg).GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
	if n := <-sent; n > 64<<20 { // allow for socket buffers
		t.Errorf("client accepted %d bytes", n)
	}
}

func TestUnresponsiveVaultTimesOut(t *testing.T) {
	f := newFakeVault(t)
	cfg := f.config(t, newFakeClock())
	cfg.Tries, cfg.Timeout = 2, 50*time.Millisecond
	stop := make(chan struct{})
	defer close(stop)
	f.Config.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-stop })
	one, _ := testContexts()
	_, err := newTestClient(t, cfg).GenerateDataKey(t.Context(), "derived", one)
	wantCode(t, err, kms.Unavailable)
}

// FuzzAnswer checks that any response from Vault or a proxy results in either a KMS error or a
// valid data key.
func FuzzAnswer(f *testing.F) {
	v := newFakeVault(f)
	cfg := v.config(f, newFakeClock())
	cfg.Tries = 1
	c := newTestClient(f, cfg)
	f.Add(200, []byte(`{"data":{"plaintext":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=","ciphertext":"vault:v1:AAAA","type":"aes256-gcm96","derived":true}}`))
	f.Add(400, []byte(`{"errors":["encryption key not found"]}`))
	f.Add(403, []byte(`[]`))
	one, _ := testContexts()
	f.Fuzz(func(t *testing.T, status int, body []byte) {
		if status < 200 || status > 599 {
			return
		}
		v.update(func() {
			v.calls = nil
			v.intercept = func(w http.ResponseWriter, _ *http.Request) bool {
				w.WriteHeader(status)
				_, _ = w.Write(body)
				return true
			}
		})
		d, err := c.GenerateDataKey(t.Context(), "derived", one)
		if (err == nil) != (d.Key != nil) || err == nil && (len(d.Blob) < 12 || len(d.Blob) > seal.MaxKMSBlob) || err != nil && kms.CodeOf(err) == "" {
			t.Fatalf("%+v, %v", d, err)
		}
	})
}
