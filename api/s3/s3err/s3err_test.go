package s3err

import (
	"context"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"testing"

	"holdfast/internal/kind"
	"holdfast/object"
)

// parseAllKinds reads the error kinds from their source file, so that new kinds are covered
// automatically.
func parseAllKinds(t *testing.T) map[string]kind.Kind {
	t.Helper()
	f, err := parser.ParseFile(token.NewFileSet(), "../../../internal/kind/kind.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]kind.Kind{}
	ast.Inspect(f, func(n ast.Node) bool {
		spec, ok := n.(*ast.ValueSpec)
		if !ok || len(spec.Values) != 1 {
			return true
		}
		if lit, ok := spec.Values[0].(*ast.BasicLit); ok && lit.Kind == token.INT {
			var v kind.Kind
			_, _ = fmt.Sscan(lit.Value, &v)
			all[spec.Names[0].Name] = v
		}
		return true
	})
	return all
}

func TestEveryKindHasAPIError(t *testing.T) {
	all := parseAllKinds(t)
	if len(all) < 70 {
		t.Fatalf("only %d kinds found", len(all))
	}
	for name, k := range all {
		r, ok := apiErrors[k]
		if !ok {
			t.Errorf("kind.%s (%d) has no row", name, k)
			continue
		}
		if r.Code == "" || r.Status < 300 || r.Status > 599 || r.Message == "" && k != kind.NotModified {
			t.Errorf("kind.%s has an incomplete row: %+v", name, r)
		}
	}
}

// Internal error messages reach the client only for kinds that have useErrorMessage set.
func TestErrorsHideInternalMessages(t *testing.T) {
	const inside = "drive 7 at /mnt/seven said EIO"
	for name, k := range parseAllKinds(t) {
		got := Of(fmt.Errorf("put: %w", kind.New(k, inside)))
		if (got.Message == inside) != apiErrors[k].useErrorMessage {
			t.Errorf("kind.%s says %q", name, got.Message)
		}
		if apiErrors[k].Status >= 500 && apiErrors[k].useErrorMessage && k != kind.NotImplemented && k != kind.SignatureNotImplemented {
			t.Errorf("kind.%s exposes an internal message with status %d", name, apiErrors[k].Status)
		}
	}
	for _, row := range []struct {
		err  error
		code string
	}{
		{errors.New(inside), "InternalError"},
		{kind.New(kind.Kind(999), inside), "InternalError"},
		{fmt.Errorf("x: %w", context.Canceled), "ClientClosedRequest"},
		{fmt.Errorf("x: %w", context.DeadlineExceeded), "ServiceUnavailable"},
	} {
		if got := Of(row.err); got.Code != row.code || got.Message == inside {
			t.Errorf("%v is %+v", row.err, got)
		}
	}
}

func TestLostDataIsNotRetryable(t *testing.T) {
	if r := Of(kind.Wrap(kind.Corrupt, object.ErrDataLost, "part 1")); r.Status != http.StatusGone || r.Code != "ObjectDataLost" {
		t.Errorf("got %d %s, want 410 ObjectDataLost", r.Status, r.Code)
	}
}
