package main

import (
	"encoding"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cluster/operations"
	"holdfast/internal/testsupport/servertest"
)

// checkAdminCoverage fails the test if an admin route or command is missing from adminRequests or
// adminCommands. The other tests would still pass, but the release's interface lists would be
// incomplete.
func checkAdminCoverage(t *testing.T, calls map[string]bool) {
	t.Helper()
	for c := range declaredAdminRoutes(t) {
		if !calls[c] {
			t.Errorf("add %s to adminRequests", c)
		}
	}
	walkCommands(newAdminCmd(), func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "admin ")
		if !c.HasSubCommands() && name != "ca" && !strings.Contains("\n"+strings.ReplaceAll(adminCommands, "!", ""), "\n"+name) {
			t.Errorf("add %q to adminCommands", name) // "ca" is exempt because it prints no JSON
		}
	})
}

// probeQueryParams discovers which query parameters each admin route accepts, without executing the
// route. It sends each parameter twice, which is rejected with a different message than an unknown
// parameter.
func probeQueryParams(t *testing.T, r *servertest.Server, calls []string) (lines []string) {
	t.Helper()
	var names []string
	for _, m := range regexp.MustCompile(`[?&](\w+)=`).FindAllStringSubmatch(adminRequests, -1) {
		names = append(names, m[1])
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, call := range calls {
		method, target, _ := strings.Cut(call, " ")
		rejection := func(name string) string {
			code, text := r.SendRequest(t, servertest.Root, "s3", method, admin.Prefix+target+"?"+name+"=&"+name+"=", "")
			if code != http.StatusBadRequest {
				t.Fatalf("%s with %s twice: %d %s", call, name, code, text)
			}
			return strings.ReplaceAll(text, `"`+name+`\"`, "NAME")
		}
		unknown := rejection("nonsense")
		for _, name := range names {
			if rejection(name) != unknown {
				lines = append(lines, call+" takes "+name)
			}
		}
	}
	return lines
}

// decodeLastJSON decodes the last JSON value in text. Commands that wait print their state
// repeatedly.
func decodeLastJSON(text string, dst *any) error {
	err := io.ErrUnexpectedEOF
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		var v any
		if next := d.Decode(&v); errors.Is(next, io.EOF) {
			return err
		} else if next != nil {
			return next
		}
		*dst, err = v, nil
	}
}

// describeJSON returns one line for each field of the JSON value v, consisting of prefix, the
// field's path and its type. It records the last string value of each field in seen.
func describeJSON(prefix string, v any, seen map[string]string) []string {
	var lines []string
	var visit func(path string, v any)
	visit = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			lines = append(lines, path+" object")
			for name, e := range v {
				// environment-dependent; covered by describeJSONType
				if slices.Contains([]string{"warnings", "moved", "finishes_at", "days"}, name) {
					continue
				}
				if text, ok := e.(string); ok {
					seen[name] = text
				}
				visit(path+"."+name, e)
			}
		case []any:
			lines = append(lines, path+" list")
			for _, e := range v {
				visit(path+"[]", e)
			}
		case nil: // null has no type information
		default:
			lines = append(lines, path+" "+map[reflect.Kind]string{reflect.Float64: "number", reflect.Bool: "bool", reflect.String: "string"}[reflect.TypeOf(v).Kind()])
		}
	}
	visit("", stripVolatileStatus(v))
	for i, line := range lines {
		lines[i] = prefix + " " + strings.TrimLeft(line, " .")
	}
	return lines
}

// stripVolatileStatus removes the timing-dependent parts of a cluster status, and returns other
// values unchanged. describeJSONType covers the full status type.
func stripVolatileStatus(v any) any {
	m, ok := v.(map[string]any)
	if _, status := m["layout_version"]; !ok || !status {
		return v
	}
	short := map[string]any{}
	for i, t := 0, reflect.TypeFor[operations.Status](); i < t.NumField(); i++ {
		name, options, _ := strings.Cut(t.Field(i).Tag.Get("json"), ",")
		switch e := m[name].(type) {
		case map[string]any:
			short[name] = map[string]any{}
		case []any:
			short[name] = []any{}
		default:
			short[name] = e
		}
		if options != "" {
			delete(short, name)
		}
	}
	return short
}

// describeJSONType returns one line for each JSON field of v's type, including nested fields.
func describeJSONType(prefix string, v any) (lines []string) {
	var visit func(path string, t reflect.Type)
	visit = func(path string, t reflect.Type) {
		switch kind := t.Kind(); {
		case kind == reflect.Pointer:
			visit(path, t.Elem())
		case t == reflect.TypeFor[json.RawMessage]():
			lines = append(lines, prefix+" "+path[1:]+" json")
		case t != reflect.TypeFor[time.Time]() && t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
			lines = append(lines, prefix+" "+path[1:]+" string")
		case kind == reflect.Slice:
			visit(path+"[]", t.Elem())
		case t == reflect.TypeFor[time.Time]():
			lines = append(lines, prefix+" "+path[1:]+" time")
		case kind == reflect.Struct:
			for i := range t.NumField() {
				f := t.Field(i)
				name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
				if f.Anonymous && name == "" {
					visit(path, f.Type)
				} else if f.IsExported() && name != "-" {
					visit(path+"."+name, f.Type)
				}
			}
		case kind >= reflect.Int && kind <= reflect.Float64:
			lines = append(lines, prefix+" "+path[1:]+" number")
		default:
			lines = append(lines, prefix+" "+path[1:]+" "+kind.String())
		}
	}
	visit("", reflect.TypeOf(v))
	return lines
}

// listMetrics returns the name, type and labels of each metric that the server exports.
func listMetrics(t *testing.T, r *servertest.Server) []string {
	t.Helper()
	_, text := r.Fetch(t, "https://"+r.Address+"/-/metrics")
	var lines []string
	sample, label := regexp.MustCompile(`^(holdfast_\w+?)(_bucket|_sum|_count)?({.*})? `), regexp.MustCompile(`[{,](\w+)="`)
	kinds := map[string]string{}
	for line := range strings.Lines(text) {
		if rest, ok := strings.CutPrefix(line, "# TYPE holdfast_"); ok {
			name, kind, _ := strings.Cut(strings.TrimSpace(rest), " ")
			kinds["holdfast_"+name] = kind
			lines = append(lines, "holdfast_"+name+" "+kind)
		}
		if m := sample.FindStringSubmatch(line); m != nil {
			name := m[1]
			if kinds[name] == "" { // a counter's own name may end in _count
				name += m[2]
			}
			for _, l := range label.FindAllStringSubmatch(m[3], -1) {
				lines = append(lines, name+" has label "+l[1])
			}
		}
	}
	return lines
}
