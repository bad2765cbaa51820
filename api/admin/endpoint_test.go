package admin

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"
)

type sampleRequest struct {
	Name    string        `query:"name"`
	Email   *string       `query:"email"`
	Force   bool          `query:"force"`
	Size    int64         `query:"size,required"`
	Limit   int64         `query:"limit,blank"`
	Count   int64         `query:"count"`
	Buckets []string      `query:"buckets"`
	Slow    time.Duration `query:"slow"`
	TimeRange
}

func TestQueryRoundTrip(t *testing.T) {
	for want, request := range map[string]sampleRequest{
		"size=0":        {},
		"email=&size=0": {Email: new("")},
		"buckets=a%2Cb&count=3&force=true&limit=2&name=a+b&since=2026-12-24T18%3A00%3A00.5Z&size=1&slow=200ms": {
			Name: "a b", Force: true, Size: 1, Limit: 2, Count: 3, Buckets: []string{"a", "b"}, Slow: 200 * time.Millisecond,
			TimeRange: TimeRange{Since: time.Date(2026, 12, 24, 18, 0, 0, 5e8, time.UTC)},
		},
	} {
		q := encodeQuery(&request)
		var got sampleRequest
		if err := decodeQuery(q, &got); err != nil || q.Encode() != want || !reflect.DeepEqual(got, request) {
			t.Errorf("%+v was encoded as %s and decoded as %+v, %v; want %s", request, q.Encode(), got, err, want)
		}
	}
}

func TestInvalidParameterIsNamed(t *testing.T) {
	for query, want := range map[string]string{
		"": "size", "size=-1": "size", "size=1&force=": "force", "size=1&count=": "count", "size=1&limit=x": "limit",
		"size=1&slow=-1s": "slow", "size=1&until=today": "until", "size=1&limit=&since=": "",
	} {
		q, err := url.ParseQuery(query)
		if err != nil {
			t.Fatal(err)
		}
		if err = decodeQuery(q, new(sampleRequest)); err == nil && want == "" {
			continue
		} else if err == nil {
			t.Errorf("%q was accepted", query)
		} else if status, _, message := errorResponse(err); status != http.StatusBadRequest || !strings.HasPrefix(message, want+" must be") {
			t.Errorf("%q: %d %s", query, status, message)
		}
	}
}

// cannedTransport records a message and returns a fixed response.
type cannedTransport struct {
	sent     Message
	response string
}

func (c *cannedTransport) Send(_ context.Context, m Message, result any) error {
	c.sent = m
	return json.Unmarshal([]byte(c.response), result)
}

func TestCallSendsSecretsOnlyInBody(t *testing.T) {
	c := &cannedTransport{response: `{"name":"old"}`}
	added, err := AddImportSource.Call(t.Context(), c, ImportSource{Source: "old", SourceKeys: SourceKeys{AccessKey: "a", SecretKey: "canary"}})
	if err != nil || added.Name != "old" {
		t.Fatal(added, err)
	}
	if m := c.sent; m.Method != "POST" || m.Path != Prefix+"imports/sources/add" || m.Query.Encode() != "source=old" || !strings.Contains(string(m.Secret), "canary") {
		t.Errorf("sent %s %s?%s", m.Method, m.Path, m.Query.Encode())
	}
}

func TestCallRejectsNullUnlessDeclared(t *testing.T) {
	c := &cannedTransport{response: "null"}
	if _, err := StopImport.Call(t.Context(), c, SourceRef{}); err == nil {
		t.Error("a nil job was returned without an error")
	}
	if users, err := PlanUserImport.Call(t.Context(), c, SourceUsers{}); users != nil || err != nil {
		t.Errorf("got %v, %v; want nil, nil", users, err)
	}
}
