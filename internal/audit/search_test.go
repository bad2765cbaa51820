package audit

import (
	"encoding/json"
	"slices"
	"testing"
)

// matchingLines writes the entries, given as JSON by name, and returns a function that lists the
// names of those that a filter finds.
func matchingLines(t *testing.T, entries map[string]string) func(Filter) []string {
	t.Helper()
	l := openLog(t, Config{})
	for name, text := range entries {
		e := &Entry{Trigger: Incoming, RequestID: name, API: &API{}}
		if err := json.Unmarshal([]byte(text), e); err != nil {
			t.Fatal(err)
		}
		if err := l.RecordChange(e); err != nil {
			t.Fatal(err)
		}
	}
	return func(f Filter) (names []string) {
		found, err := l.Search(f)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range found.Lines {
			w, err := parseLine(line)
			if err != nil {
				t.Fatal(err)
			}
			names = append(names, w.RequestID)
		}
		slices.Sort(names)
		return names
	}
}

func TestSearchByUser(t *testing.T) {
	find := matchingLines(t, map[string]string{
		"operator":     `{"user":"root","accessKey":"admin"}`,
		"root":         `{"user":"arn:aws:iam::1:root","accessKey":"admin"}`,
		"root user":    `{"user":"arn:aws:iam::1:user/staff/root"}`,
		"root session": `{"user":"arn:aws:sts::1:assumed-role/etl/root"}`,
		"root subject": `{"user":"arn:aws:sts::1:federated-user/root","subject":"root"}`,
		"ann":          `{"user":"arn:aws:iam::1:user/staff/ann","accessKey":"AKANN"}`,
		"ann session":  `{"user":"arn:aws:sts::1:assumed-role/user/ann"}`,
		"child":        `{"user":"arn:aws:sts::1:assumed-role/etl/job","accessKey":"ASIA2","parentKeys":["AKANN","ASIA1"]}`,
		"creation":     `{"user":"arn:aws:iam::1:user/bob","newAccessKey":"AKANN"}`,
		"claim":        `{"claimedAccessKey":"AKANN"}`,
		"0.3.0 claim":  `{"accessKey":"AKANN"}`,
		"carol":        `{"subject":"idp/carol"}`,
	})
	for user, want := range map[string][]string{
		"root":                {"operator", "root"},
		"arn:aws:iam::1:root": {"root"},
		"user/root":           {"root user"},
		"federated-user/root": {"root subject"},
		"role/etl":            {"child", "root session"},
		"role/etl/root":       {"root session"},
		"etl/root":            {"root session"},
		"ann":                 {"ann"},
		"staff/ann":           {"ann"},
		"user/ann":            {"ann"},
		"AKANN":               {"0.3.0 claim", "ann", "child", "claim", "creation"},
		"ASIA1":               {"child"},
		"idp/carol":           {"carol"},
	} {
		if got := find(Filter{User: user}); !slices.Equal(got, want) {
			t.Errorf("user %s: got %q, want %q", user, got, want)
		}
	}
}

func TestSearchByCopySource(t *testing.T) {
	find := matchingLines(t, map[string]string{
		"copy": `{"api":{"name":"CopyObject","bucket":"own","object":"b","source":{"bucket":"other","object":"a"}}}`,
		// Release 0.3.0 recorded x-amz-copy-source for every operation.
		"delete": `{"api":{"name":"DeleteObject","bucket":"own","object":"c","source":{"bucket":"other","object":"a"}}}`,
	})
	for _, c := range []struct {
		bucket, key string
		want        []string
	}{
		{"other", "a", []string{"copy"}},
		{"other", "", []string{"copy"}},
		{"", "a", []string{"copy"}},
		{"own", "", []string{"copy", "delete"}},
		{"other", "b", nil},
		{"own", "a", nil},
	} {
		if got := find(Filter{Bucket: c.bucket, Key: c.key}); !slices.Equal(got, c.want) {
			t.Errorf("bucket %q, key %q: got %q, want %q", c.bucket, c.key, got, c.want)
		}
	}
}
