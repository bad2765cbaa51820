package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/signer"

	"holdfast/cluster/operations"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
)

// fakeOperator is an Operator that records the calls it receives.
type fakeOperator struct {
	calls []string
	err   error
}

func (f *fakeOperator) recordCall(format string, args ...any) error {
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
	return f.err
}

func (f *fakeOperator) recordChange(format string, args ...any) (operations.Change, error) {
	return operations.Change{Changed: true, What: "drive", ID: "d1", State: operations.StateDraining, Message: "done"}, f.recordCall(format, args...)
}

func (f *fakeOperator) recordSetting(format string, args ...any) (operations.Settings, error) {
	return operations.Settings{Changed: true, Paused: true}, f.recordCall(format, args...)
}

func (f *fakeOperator) Status(context.Context) operations.Status {
	return operations.Status{Scheme: "4+2", RepairedDrives: 2}
}
func (f *fakeOperator) AddDrive(_ context.Context, node, path string) (operations.Change, error) {
	return f.recordChange("add %s on %q", path, node)
}
func (f *fakeOperator) Locate(_ context.Context, node, path string) (operations.Location, error) {
	return operations.Location{Path: path}, f.recordCall("place %s %s", node, path)
}
func (f *fakeOperator) PlanDrain(_ context.Context, drive, node string) (operations.DrainPlan, error) {
	return operations.DrainPlan{Bytes: 1}, f.recordCall("plan %s%s", drive, node)
}
func (f *fakeOperator) DrainDrive(_ context.Context, name string) (operations.Change, error) {
	return f.recordChange("drain drive %s", name)
}
func (f *fakeOperator) UndrainDrive(_ context.Context, name string) (operations.Change, error) {
	return f.recordChange("undrain drive %s", name)
}
func (f *fakeOperator) RemoveDrive(_ context.Context, name string, force bool) (operations.Change, error) {
	return f.recordChange("remove drive %s %v", name, force)
}
func (f *fakeOperator) DrainNode(_ context.Context, name string) (operations.Change, error) {
	return f.recordChange("drain node %s", name)
}
func (f *fakeOperator) UndrainNode(_ context.Context, name string) (operations.Change, error) {
	return f.recordChange("undrain node %s", name)
}
func (f *fakeOperator) RemoveNode(_ context.Context, name string, force bool) (operations.Change, error) {
	return f.recordChange("remove node %s %v", name, force)
}
func (f *fakeOperator) PauseRebalance(context.Context) (operations.Settings, error) {
	return f.recordSetting("pause")
}
func (f *fakeOperator) ResumeRebalance(context.Context) (operations.Settings, error) {
	return f.recordSetting("resume")
}
func (f *fakeOperator) SetRebalanceRate(_ context.Context, n int64) (operations.Settings, error) {
	return f.recordSetting("rate %d", n)
}
func (f *fakeOperator) SetScrubRate(_ context.Context, n int64) (operations.Settings, error) {
	return f.recordSetting("scrub rate %d", n)
}

func (f *fakeOperator) SetScrubPaused(_ context.Context, paused bool) (operations.Settings, error) {
	return f.recordSetting("scrub paused %t", paused)
}

func (f *fakeOperator) SetRepairRate(_ context.Context, n int64) (operations.Settings, error) {
	return f.recordSetting("repair rate %d", n)
}
func (f *fakeOperator) SetRepairAfter(_ context.Context, d time.Duration) (operations.Settings, error) {
	return f.recordSetting("after %s", d)
}
func (f *fakeOperator) PlanScheme(_ context.Context, scheme string) (operations.SchemePlan, error) {
	return operations.SchemePlan{}, f.recordCall("plan scheme %s", scheme)
}
func (f *fakeOperator) SetScheme(_ context.Context, scheme string, allowWeaker bool) (operations.SchemePlan, error) {
	return operations.SchemePlan{}, f.recordCall("scheme %s weaker=%t", scheme, allowWeaker)
}
func (f *fakeOperator) SetFullWidth(_ context.Context, full bool) (operations.Settings, error) {
	return f.recordSetting("full width %t", full)
}
func (f *fakeOperator) TriggerRebalance(context.Context) error { return f.recordCall("kick") }
func (f *fakeOperator) StartScrub(_ context.Context, deep bool) (operations.StartResult, error) {
	return operations.StartResult{Nodes: []string{"node1"}}, f.recordCall("scrub deep=%t", deep)
}

func (f *fakeOperator) UpgradeStatus(context.Context) operations.Upgrade {
	return operations.Upgrade{Level: 1, Step: operations.StepNone}
}
func (f *fakeOperator) FinishUpgrade(context.Context) (operations.FinishResult, error) {
	return operations.FinishResult{Changed: true, Level: 2}, f.recordCall("finish the upgrade")
}

type fixture struct {
	*Server
	fake fakeOperator
	log  bytes.Buffer
}

func newServer(t *testing.T) *fixture {
	t.Helper()
	f := &fixture{}
	s, err := New(Config{
		Credentials: func(_ context.Context, accessKey string) (sigv4.Credentials, bool, error) {
			return sigv4.Credentials{AccessKey: "root", SecretKey: "secret-of-root"}, accessKey == "root", nil
		},
		Operator: &f.fake, Logger: slog.New(slog.NewTextHandler(&f.log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	f.Server = s
	return f
}

// request sends a request signed with secret, or an unsigned request if secret is empty.
func (f *fixture) request(t *testing.T, method, path, secret, body string) (int, string) {
	t.Helper()
	r := httptest.NewRequest(method, "http://127.0.0.1:9000"+path, strings.NewReader(body))
	if body == "" {
		r.Body, r.ContentLength = http.NoBody, 0
	}
	if secret != "" {
		r.Header.Set("X-Amz-Content-Sha256", "UNSIGNED-PAYLOAD")
		r = signer.SignV4(*r, "root", secret, "", "us-east-1")
	}
	w := httptest.NewRecorder()
	f.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

const rootSecret = "secret-of-root"

func TestUnauthenticatedCallsAreRejected(t *testing.T) {
	f := newServer(t)
	for _, secret := range []string{"", "wrong"} {
		for name := range f.routes {
			method, what, _ := strings.Cut(name, " ")
			if code, body := f.request(t, method, Prefix+what, secret, ""); code != 403 {
				t.Errorf("secret %q: %s: %d %s", secret, name, code, body)
			}
		}
		if code, _ := f.request(t, "GET", "/-/admin/v1/nonsense", secret, ""); code != 403 {
			t.Errorf("secret %q: unauthenticated caller can discover which calls exist", secret)
		}
	}
	if len(f.fake.calls) != 0 {
		t.Errorf("unauthenticated requests executed %v", f.fake.calls)
	}
}

// A non-operator with a valid signature must get an error about root credentials, not about the
// signature. Without the correct secret, the response must not reveal that the key exists.
func TestNonOperatorGetsAccessDenied(t *testing.T) {
	f := newServer(t)
	f.cfg.IsOperator = func(string) bool { return false }
	delete(f.routes, GetPermissions.name)
	f.routes["GET undeclared"] = &route{name: "GET undeclared", handle: GetStatus.handle}
	for name := range f.routes {
		method, what, _ := strings.Cut(name, " ")
		if code, body := f.request(t, method, Prefix+what, rootSecret, ""); code != 403 || !strings.Contains(body, "requires the server's root credentials") {
			t.Errorf("%s: %d %s", name, code, body)
		}
		if code, body := f.request(t, method, Prefix+what, "wrong", ""); code != 403 || !strings.Contains(body, "SignatureDoesNotMatch") {
			t.Errorf("%s with a wrong secret: %d %s", name, code, body)
		}
	}
	if len(f.fake.calls) != 0 {
		t.Errorf("non-operator requests executed %v", f.fake.calls)
	}
}

func TestCallsForwardArgumentsToOperator(t *testing.T) {
	f := newServer(t)
	for _, c := range []struct{ path, want string }{
		{"drives/add?path=/mnt/a%20b", `add /mnt/a b on ""`},
		{"drives/add?node=n1&path=/mnt/a", `add /mnt/a on "n1"`},
		{"drives/drain?drive=n1:/mnt/a", "drain drive n1:/mnt/a"},
		{"drives/undrain?drive=abcd", "undrain drive abcd"},
		{"drives/remove?drive=abcd", "remove drive abcd false"},
		{"drives/remove?drive=abcd&force=true", "remove drive abcd true"},
		{"nodes/drain?node=n1", "drain node n1"},
		{"nodes/undrain?node=n1", "undrain node n1"},
		{"nodes/remove?force=1&node=n1", "remove node n1 true"},
		{"rebalance/pause", "pause"},
		{"rebalance/resume", "resume"},
		{"rebalance/kick", "kick"},
		{"upgrade/finish", "finish the upgrade"},
		{"rebalance/rate?bytes_per_second=1048576", "rate 1048576"},
		{"scrub/rate?bytes_per_second=1048576", "scrub rate 1048576"},
		{"scrub/pause", "scrub paused true"},
		{"scrub/resume", "scrub paused false"},
		{"scheme/set?scheme=8%2B4", "scheme 8+4 weaker=false"},
		{"scheme/set?scheme=2%2B1&allow_weaker=true", "scheme 2+1 weaker=true"},
		{"scheme/width?width=full", "full width true"},
		{"repair/rate?bytes_per_second=1048576", "repair rate 1048576"},
		{"repair/after?seconds=90", "after 1m30s"},
		{"repair/after?seconds=9223372036854775807", "after 2386092h56m32s"},
		{"scrub", "scrub deep=false"},
		{"scrub?deep=true", "scrub deep=true"},
	} {
		f.fake.calls = nil
		code, body := f.request(t, "POST", Prefix+c.path, rootSecret, "")
		if code != 200 && (code != 202 || !strings.HasPrefix(c.path, "scrub")) || !slices.Equal(f.fake.calls, []string{c.want}) {
			t.Errorf("%s: %d %s, %q", c.path, code, body, f.fake.calls)
		}
	}
	if code, body := f.request(t, "GET", Prefix+"status", rootSecret, ""); code != 200 || !strings.Contains(body, `"scheme":"4+2"`) {
		t.Errorf("%d %s", code, body)
	}
}

func TestInvalidRequestsHaveNoEffect(t *testing.T) {
	f := newServer(t)
	for _, c := range []struct {
		method, path, body string
		want               int
	}{
		{"POST", "scrub", "x", 400},
		{"GET", "scrub", "", 405},
		{"POST", "status", "", 405},
		{"GET", "drives/remove?drive=a", "", 405},
		{"POST", "drives", "", 404},
		// drain has no force option, and ignoring it would be dangerous
		{"POST", "drives/drain?drive=a&force=true", "", 400},
		{"POST", "drives/drain?drive=a&drive=b", "", 400},
		{"POST", "drives/remove?drive=a&force=yes", "", 400},
		{"POST", "drives/remove?drive=a&Force=true", "", 400},
		{"POST", "rebalance/rate", "", 400},
		{"POST", "rebalance/rate?bytes_per_second=1MiB", "", 400},
		{"POST", "rebalance/rate?bytes_per_second=-1", "", 400},
		{"POST", "repair/after?seconds=", "", 400},
		{"POST", "drives/drain?drive=" + strings.Repeat("a", maxQuery), "", 400},
	} {
		code, body := f.request(t, c.method, Prefix+c.path, rootSecret, c.body)
		var e struct{ Code, Message string }
		if err := json.Unmarshal([]byte(body), &e); code != c.want || err != nil || e.Code == "" || e.Message == "" {
			t.Errorf("%s %.60s: %d %s", c.method, c.path, code, body)
		}
	}
	if len(f.fake.calls) > 0 {
		t.Errorf("%v", f.fake.calls)
	}
}

func TestErrorCodeMapping(t *testing.T) {
	f := newServer(t)
	for _, c := range []struct {
		err    error
		status int
		code   string
	}{
		{&operations.RejectedError{Code: operations.CodeTooFewDrives, Reason: "why"}, 409, operations.CodeTooFewDrives},
		{&operations.RejectedError{Code: operations.CodeNotEmpty, Reason: "why"}, 409, operations.CodeNotEmpty},
		{&operations.RejectedError{Code: operations.CodeUnknownDrive, Reason: "why"}, 404, operations.CodeUnknownDrive},
		{&operations.RejectedError{Code: operations.CodeInvalid, Reason: "why"}, 400, operations.CodeInvalid},
		{&operations.RejectedError{Code: operations.CodeUnsupported, Reason: "why"}, 501, operations.CodeUnsupported},
		{kind.New(kind.NotFound, "why"), 404, "NotFound"},
		{kind.New(kind.Unavailable, "why"), 503, "ServiceUnavailable"},
		{kind.New(kind.Timeout, "why"), 503, "ServiceUnavailable"},
		{context.DeadlineExceeded, 503, "ServiceUnavailable"},
		{fmt.Errorf("why"), 500, "InternalError"},
	} {
		f.fake.err = c.err
		code, body := f.request(t, "POST", Prefix+"drives/drain?drive=a", rootSecret, "")
		var e struct{ Code, Message string }
		if err := json.Unmarshal([]byte(body), &e); err != nil || code != c.status || e.Code != c.code || e.Message == "" {
			t.Errorf("%v: %d %s", c.err, code, body)
		}
	}
}

func TestChangesAreLoggedWithCaller(t *testing.T) {
	f := newServer(t)
	f.request(t, "GET", Prefix+"status", rootSecret, "")
	if f.log.Len() > 0 {
		t.Errorf("read-only call was logged: %s", f.log.String())
	}
	f.request(t, "POST", Prefix+"drives/remove?drive=abcd&force=true", rootSecret, "")
	for _, want := range []string{"call=drives/remove", "user=root", "peer=", "drive=abcd", "force=true", "state=draining"} {
		if !strings.Contains(f.log.String(), want) {
			t.Errorf("%s is not in %s", want, f.log.String())
		}
	}
	f.log.Reset()
	f.fake.err = &operations.RejectedError{Code: operations.CodeNotEmpty, Reason: "it holds shards"}
	f.request(t, "POST", Prefix+"drives/remove?drive=abcd", rootSecret, "")
	if text := f.log.String(); !strings.Contains(text, "it holds shards") || !strings.Contains(text, "user=root") {
		t.Errorf("rejected call not logged with its reason and user: %s", text)
	}
	if strings.Contains(f.log.String(), rootSecret) {
		t.Error("the secret is in the log")
	}
}

func TestConfigValidation(t *testing.T) {
	if _, err := New(Config{Operator: &fakeOperator{}}); err == nil {
		t.Error("New succeeded without Credentials")
	}
	if _, err := New(Config{Credentials: newServer(t).cfg.Credentials, Now: time.Now}); err == nil {
		t.Error("New succeeded without an Operator")
	}
}

func (f *fakeOperator) RemoveDriveWithDataLoss(context.Context, string, string) (operations.Change, error) {
	return operations.Change{}, nil
}
func (f *fakeOperator) RemoveNodeWithDataLoss(context.Context, string, string) (operations.Change, error) {
	return operations.Change{}, nil
}
