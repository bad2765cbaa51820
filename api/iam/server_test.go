package iam

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"holdfast/api/intake"
)

// TestFormLimits checks the limits on the number of parameters and on the memory for forms.
func TestFormLimits(t *testing.T) {
	b := newFixture(t)
	form := func(n int) string {
		var s strings.Builder
		s.WriteString("Action=GetCallerIdentity&Version=2011-06-15")
		for i := range n - 2 {
			s.WriteString("&p" + strconv.Itoa(i) + "=")
		}
		return s.String()
	}
	if r := b.send(b.root, ServiceSTS, form(maxParameters)); r.status != 200 {
		t.Errorf("%d parameters: %d %s", maxParameters, r.status, r.text)
	}
	r := b.send(b.root, ServiceSTS, form(maxParameters+1))
	b.wantError(codeMalformedQuery, r)
	if !strings.Contains(r.value("Message"), "more than 1000 parameters") {
		t.Error(r.text)
	}
	if n := b.server.forms.InUse(); n != 0 {
		t.Errorf("%d bytes still reserved", n)
	}
	b.server.forms = intake.New(intake.Config{TotalBytes: 1, MaxBodySize: maxBody, MemoryFor: formMemorySize, MaxWait: time.Millisecond})
	if _, err := b.server.forms.Reserve(t.Context(), httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", strings.NewReader("other"))); err != nil {
		t.Fatal(err)
	}
	if r := b.call(b.root, ServiceSTS, "GetCallerIdentity"); r.status != 503 || r.code != codeUnavailable {
		t.Errorf("without memory: %d %s", r.status, r.text)
	}
}
