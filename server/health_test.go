package server

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/cluster"
	"holdfast/identity/oidc"
)

func newTestOpsHandler(reasons ...string) *opsHandler {
	return &opsHandler{
		token:          "t0ken",
		checkReadiness: func(*http.Request) ([]string, []string) { return reasons, nil },
		checkQuorum:    func(context.Context, bool, bool) ([]string, bool) { return reasons, len(reasons) == 0 },
		metrics:        http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write([]byte("figures")) }),
	}
}

func TestNodeThatWasCutOffWaitsForItsPolls(t *testing.T) {
	h, start := &handlers{}, time.Now()
	for i, c := range []struct {
		at                 time.Duration
		reached            int // of three nodes, including this one
		readsFailing, want bool
	}{
		{0, 2, true, false}, {0, 2, false, false}, // an election after the loss of another node
		{0, 1, true, false}, {time.Second, 1, false, true}, {time.Second, 2, false, true}, {reconnectPeriod, 2, false, false},
		{time.Minute, 1, true, false}, {time.Minute, 3, false, false},
	} {
		view := &cluster.View{}
		for n := range 3 {
			view.Nodes = append(view.Nodes, cluster.NodeView{Storage: true, Alive: n < c.reached})
		}
		if got := h.isReconnecting(c.readsFailing, view, start.Add(c.at)); got != c.want {
			t.Errorf("check %d: reconnecting is %t", i, got)
		}
	}
}

func TestReadyReportsReasons(t *testing.T) {
	ask := func(o *opsHandler) (int, Readiness) {
		w := httptest.NewRecorder()
		o.ServeHTTP(w, httptest.NewRequest("GET", "/-/ready", nil))
		var got Readiness
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
			t.Fatal(err)
		}
		return w.Code, got
	}
	if code, got := ask(newTestOpsHandler()); code != 200 || !got.Ready || got.Reasons != nil {
		t.Errorf("ready server: %d %+v", code, got)
	}
	if code, got := ask(newTestOpsHandler("group 3 has no leader")); code != 503 || got.Ready || !slices.Equal(got.Reasons, []string{"group 3 has no leader"}) {
		t.Errorf("server without leader: %d %+v", code, got)
	}
	stopping := newTestOpsHandler()
	stopping.stopping.Store(true)
	if code, got := ask(stopping); code != 503 || got.Ready || len(got.Reasons) != 1 {
		t.Errorf("stopping server: %d %+v", code, got)
	}
}

// If cluster-wide problems made nodes unready, a load balancer would remove all of them, and
// clients could neither read data nor delete it to free space. A starting node, however, is not
// ready until it has seen a healthy cluster.
func TestClusterWideProblemsKeepNodeReady(t *testing.T) {
	began := time.Now()
	full := []string{"4 drives take writes, 5 are needed"}
	h := &handlers{since: began}
	if !h.isUnready(full, false, began.Add(time.Second)) {
		t.Error("a starting node is ready while other nodes are still down")
	}
	if h.isUnready(full, false, began.Add(startupGracePeriod)) {
		t.Error("a node is still not ready after the grace period")
	}
	if h.isUnready(nil, false, began.Add(2*time.Second)) || h.isUnready(full, false, began.Add(3*time.Second)) {
		t.Error("drives that filled up took a node out of service")
	}
	if !h.isUnready(full, true, began.Add(time.Hour)) {
		t.Error("a node that reaches no group is ready")
	}
	o := newTestOpsHandler()
	o.checkReadiness = func(*http.Request) ([]string, []string) { return nil, full }
	w := httptest.NewRecorder()
	o.ServeHTTP(w, httptest.NewRequest("GET", "/-/ready", nil))
	if w.Code != 200 || w.Body.String() != `{"ready":true,"degraded":["4 drives take writes, 5 are needed"]}`+"\n" {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// Other users and containers on the machine also connect over loopback, so a configured token
// applies to them too. Without a token, only loopback clients have access.
func TestMetricsTokenAppliesToLoopback(t *testing.T) {
	for _, c := range []struct {
		name, token, peer, header, value string
		want                             int
	}{
		{"loopback", "", "127.0.0.1:5000", "", "", 200},
		{"loopback v6", "", "[::1]:5000", "", "", 200},
		{"loopback v4 in v6", "", "[::ffff:127.0.0.1]:5000", "", "", 200},
		{"a stranger", "", "192.0.2.7:5000", "", "", 401},
		{"no address", "", "", "", "", 401},
		{"an empty bearer", "", "192.0.2.7:5000", "Authorization", "Bearer ", 401},
		{"a proxy on this machine", "", "127.0.0.1:5000", "X-Forwarded-For", "192.0.2.7", 401},
		{"loopback with a token set", "t0ken", "127.0.0.1:5000", "", "", 401},
		{"a bearer", "t0ken", "192.0.2.7:5000", "Authorization", "Bearer t0ken", 200},
		{"a bearer on loopback", "t0ken", "127.0.0.1:5000", "Authorization", "Bearer t0ken", 200},
		{"a wrong bearer", "t0ken", "192.0.2.7:5000", "Authorization", "Bearer t0ke", 401},
		{"a wrong bearer on loopback", "t0ken", "127.0.0.1:5000", "Authorization", "Bearer x", 401},
	} {
		r := httptest.NewRequest("GET", "/-/metrics", nil)
		r.RemoteAddr = c.peer
		if c.header != "" {
			r.Header.Set(c.header, c.value)
		}
		w, o := httptest.NewRecorder(), newTestOpsHandler()
		o.token = c.token
		o.ServeHTTP(w, r)
		if w.Code != c.want || (w.Body.String() == "figures") != (c.want == 200) {
			t.Errorf("%s: status %d, want %d", c.name, w.Code, c.want)
		}
	}
}

func TestOpsEndpointsAllowOnlyGetAndHead(t *testing.T) {
	for _, c := range []struct {
		method, path string
		want         int
	}{{"GET", "/-/live", 200}, {"HEAD", "/-/live", 200}, {"POST", "/-/live", 405}, {"PUT", "/-/metrics", 405}, {"GET", "/-/", 404}, {"GET", "/-/nonsense", 404}} {
		w := httptest.NewRecorder()
		newTestOpsHandler().ServeHTTP(w, httptest.NewRequest(c.method, c.path, nil))
		if w.Code != c.want {
			t.Errorf("%s %s: status %d, want %d", c.method, c.path, w.Code, c.want)
		}
	}
}

// The server must not expose profiles, the environment or process variables under any of the paths
// that other servers use for them.
func TestAttack_A12_NoDebugEndpoints(t *testing.T) {
	t.Setenv("HOLDFAST_ROOT_PASSWORD", "canary-of-the-environment")
	for _, name := range []string{"debug", "debug/pprof", "debug/pprof/heap", "debug/vars", "pprof", "env", "config", "bootstrap", "bootstrap/verify",
		"metrics/", "metrics/../env", "Metrics", "live/", "ready/..", "version", "trace", "gc", "heap", "secret", "drives"} {
		r := httptest.NewRequest("GET", OperationsPrefix+name, nil)
		r.RemoteAddr = "127.0.0.1:5000"
		w := httptest.NewRecorder()
		newTestOpsHandler().ServeHTTP(w, r)
		if w.Code != 404 || strings.Contains(w.Body.String(), "canary") {
			t.Errorf("%s: status %d, %q", name, w.Code, w.Body)
		}
	}
}

// The console must be able to read the sign-in settings without authentication.
func TestSignInSettingsArePublic(t *testing.T) {
	o := newTestOpsHandler()
	for want, s := range map[string]oidc.SignIn{
		"{}": {},
		`{"issuer":"https://id.example.com","client_id":"holdfast","scopes":["openid"],"role_arn":"arn:aws:iam::123456789012:role/staff"}`: {
			Issuer: "https://id.example.com", ClientID: "holdfast", Scopes: []string{"openid"}, Role: "arn:aws:iam::123456789012:role/staff"},
	} {
		o.signIn = signInOptions{SignIn: s}
		w := httptest.NewRecorder()
		o.ServeHTTP(w, httptest.NewRequest("GET", "/-/oidc", nil))
		if got := strings.TrimSpace(w.Body.String()); w.Code != 200 || got != want {
			t.Errorf("%d %s; want %s", w.Code, got, want)
		}
	}
}
