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
	"holdfast/cluster/operate"
	"holdfast/server/servertest"
)

// checkComplete reports what the lists of a release would lack. Other tests may pass while something new is not in them.
func checkComplete(t *testing.T, calls map[string]bool) {
	t.Helper()
	for _, c := range adminCalls(t) {
		if !calls[c] {
			t.Errorf("add %s to adminRequests", c)
		}
	}
	eachCommand(newAdmin(), func(c *cobra.Command) {
		name := strings.TrimPrefix(c.CommandPath(), "admin ")
		if !c.HasSubCommands() && name != "ca" && !strings.Contains("\n"+strings.ReplaceAll(adminCommands, "!", ""), "\n"+name) {
			t.Errorf("add %q to adminCommands", name) // but for "ca", which prints no JSON
		}
	})
}

// listArguments finds out which arguments each call takes. One that is given twice is refused, and in other words than one that
// the call does not know; so nothing is carried out.
func listArguments(t *testing.T, r *servertest.Server, calls []string) (lines []string) {
	t.Helper()
	var names []string
	for _, m := range regexp.MustCompile(`[?&](\w+)=`).FindAllStringSubmatch(adminRequests, -1) {
		names = append(names, m[1])
	}
	slices.Sort(names)
	names = slices.Compact(names)
	for _, call := range calls {
		method, target, _ := strings.Cut(call, " ")
		refusal := func(name string) string {
			code, text := r.Ask(t, servertest.Root, "s3", method, admin.Prefix+target+"?"+name+"=&"+name+"=", "")
			if code != http.StatusBadRequest {
				t.Fatalf("%s with %s twice: %d %s", call, name, code, text)
			}
			return strings.ReplaceAll(text, `"`+name+`\"`, "NAME")
		}
		unknown := refusal("nonsense")
		for _, name := range names {
			if refusal(name) != unknown {
				lines = append(lines, call+" takes "+name)
			}
		}
	}
	return lines
}

// lastJSON reads the last of some JSON values: a command that waits prints the state again and again.
func lastJSON(text string, into *any) error {
	err := io.ErrUnexpectedEOF
	for d := json.NewDecoder(strings.NewReader(text)); ; {
		var v any
		if next := d.Decode(&v); errors.Is(next, io.EOF) {
			return err
		} else if next != nil {
			return next
		}
		*into, err = v, nil
	}
}

// shape lists the fields of a JSON value with their types, a line each behind prefix. It notes the last text of each name in seen.
func shape(prefix string, v any, seen map[string]string) []string {
	var lines []string
	var visit func(path string, v any)
	visit = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			lines = append(lines, path+" object")
			for name, e := range v {
				if slices.Contains([]string{"warnings", "moved", "finishes_at", "days"}, name) { // they depend on the machine or the moment; their types are listed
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
		case nil: // says nothing of the type
		default:
			lines = append(lines, path+" "+map[reflect.Kind]string{reflect.Float64: "number", reflect.Bool: "bool", reflect.String: "string"}[reflect.TypeOf(v).Kind()])
		}
	}
	visit("", steady(v))
	for i, line := range lines {
		lines[i] = prefix + " " + strings.TrimLeft(line, " .")
	}
	return lines
}

// steady leaves out of the status of a cluster what depends on the moment. Its type is listed in full.
func steady(v any) any {
	m, ok := v.(map[string]any)
	if _, status := m["layout_version"]; !ok || !status {
		return v
	}
	short := map[string]any{}
	for i, t := 0, reflect.TypeFor[operate.Status](); i < t.NumField(); i++ {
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

// fieldsOf lists the JSON fields of a type with those of the types in it.
func fieldsOf(prefix string, v any) (lines []string) {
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

// listMetrics lists the names of the server's metrics with type and labels.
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
			if kinds[name] == "" { // a counter may end in _count
				name += m[2]
			}
			for _, l := range label.FindAllStringSubmatch(m[3], -1) {
				lines = append(lines, name+" has label "+l[1])
			}
		}
	}
	return lines
}
