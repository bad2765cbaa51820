package admin

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"holdfast/cluster/operations"
	"holdfast/internal/secret"
)

// fakeSecrets records the secrets and calls that it receives.
type fakeSecrets struct {
	fingerprints []string
	calls        []string
}

func (s *fakeSecrets) SecretStatus(context.Context) (operations.SecretStatus, error) {
	return operations.SecretStatus{Current: "abc"}, nil
}

func (s *fakeSecrets) RotateSecret(_ context.Context, next secret.Cluster) (operations.SecretStatus, error) {
	s.fingerprints = append(s.fingerprints, next.Fingerprint())
	return operations.SecretStatus{New: next.Fingerprint()}, nil
}

func (s *fakeSecrets) FinishSecretRotation(_ context.Context, force, endSessions bool) (operations.SecretStatus, error) {
	s.calls = append(s.calls, fmt.Sprint("finish ", force, endSessions))
	return operations.SecretStatus{}, nil
}

func (s *fakeSecrets) CancelSecretRotation(_ context.Context, force bool) (operations.SecretStatus, error) {
	s.calls = append(s.calls, fmt.Sprint("cancel ", force))
	return operations.SecretStatus{}, nil
}

func TestSecretAppearsOnlyInRequestBody(t *testing.T) {
	const text = "+/vv8g4fHh0cGxoZGBcWFRQTEhEQDw4NDAsKCQgHBgU="
	want, err := secret.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	v, f := &fakeSecrets{}, newServer(t)
	f.cfg.Secrets = v
	if f.Server, err = New(f.cfg); err != nil {
		t.Fatal(err)
	}
	if code, body := f.request(t, "POST", Prefix+"secret/rotate", rootSecret, text); code != 400 || !strings.Contains(body, "HTTPS") || len(v.fingerprints) > 0 {
		t.Errorf("without TLS: %d %s", code, body)
	}
	f.cfg.IsSecure = func(*http.Request) bool { return true }
	for _, wrong := range []string{"", "x", text + "x", strings.Repeat("A", 43) + "=", strings.Repeat(text, 100)} {
		if code, body := f.request(t, "POST", Prefix+"secret/rotate", rootSecret, wrong); code != 400 || len(v.fingerprints) > 0 || len(wrong) > 10 && strings.Contains(body, wrong) {
			t.Errorf("%.50q: %d %s", wrong, code, body)
		}
	}
	if code, _ := f.request(t, "POST", Prefix+"secret/rotate", "wrong", text); code != 403 || len(v.fingerprints) > 0 {
		t.Errorf("with an invalid signature: %d", code)
	}
	code, body := f.request(t, "POST", Prefix+"secret/rotate", rootSecret, text+"\n")
	if code != 200 || len(v.fingerprints) != 1 || v.fingerprints[0] != want.Fingerprint() {
		t.Errorf("%d %s, given %q", code, body, v.fingerprints)
	}
	if strings.Contains(body+f.log.String(), text) || !strings.Contains(f.log.String(), "call=secret/rotate") {
		t.Errorf("secret leaked into the response or log, or the call was not logged: %s %s", body, f.log.String())
	}
	f.request(t, "POST", Prefix+"secret/finish", rootSecret, "")
	f.request(t, "POST", Prefix+"secret/finish?force=true&end_sessions=true", rootSecret, "")
	f.request(t, "POST", Prefix+"secret/cancel?force=true", rootSecret, "")
	if got := strings.Join(v.calls, ", "); got != "finish false false, finish true true, cancel true" {
		t.Errorf("operator received calls: %s", got)
	}
	if code, body := f.request(t, "POST", Prefix+"secret/finish", rootSecret, text); code != 400 {
		t.Errorf("unexpected body: %d %s", code, body)
	}
}
