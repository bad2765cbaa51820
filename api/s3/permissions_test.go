package s3

import (
	"go/ast"
	"go/parser"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/api/s3/params"
)

// harmlessHeaders lists the headers that require no permission. They are only validated, compared,
// or stored with an object that the caller may write.
var harmlessHeaders = strings.Fields(`
	X-Holdfast-May
	X-Amz-Account-Id X-Amz-Expected-Bucket-Owner X-Amz-Source-Expected-Bucket-Owner X-Forwarded-For X-Forwarded-Proto
	X-Amz-Algorithm X-Amz-Content-Sha256 X-Amz-Credential X-Amz-Date X-Amz-Decoded-Content-Length X-Amz-Security-Token X-Amz-Signature X-Amz-Trailer
	X-Amz-Checksum-Algorithm X-Amz-Checksum-Crc32 X-Amz-Checksum-Crc32c X-Amz-Checksum-Crc64nvme X-Amz-Checksum-Mode
	X-Amz-Checksum-Md5 X-Amz-Checksum-Sha512 X-Amz-Checksum-Xxhash3 X-Amz-Checksum-Xxhash64 X-Amz-Checksum-Xxhash128
	X-Amz-Checksum-Sha1 X-Amz-Checksum-Sha256 X-Amz-Checksum-Type X-Amz-Sdk-Checksum-Algorithm
	X-Amz-Copy-Source- X-Amz-Copy-Source-Range X-Amz-Copy-Source-Server-Side-Encryption- X-Amz-Copy-Source-Server-Side-Encryption-Customer-
	X-Amz-Server-Side-Encryption-Customer- X-Amz-Meta- X-Amz-Meta-Snowball-Auto-Extract X-Amz-Metadata-Directive X-Amz-Storage-Class X-Amz-Website-Redirect-Location
	X-Amz-Server-Side-Encryption-Customer-Algorithm X-Amz-Request-Payer X-Amz-Mfa X-Amz-Confirm-Remove-Self-Bucket-Access
	X-Amz-Max-Parts X-Amz-Mp-Object-Size X-Amz-Object-Attributes X-Amz-Part-Number-Marker X-Amz-If-Match-Initiated-Time X-Amz-Write-Offset-Bytes
	X-Amz-Bucket-Namespace X-Amz-Skip-Destination-Validation X-Amz-Transition-Default-Minimum-Object-Size
	X-Amz-Object-Lock-Event-Hold X-Amz-Object-Lock-Event-Hold-Duration-Days X-Amz-Object-Lock-Event-Hold-Duration-Years`)

// Every header that the code reads must be in the permissions table or in harmlessHeaders.
func TestPermissionsCoverAllHeaders(t *testing.T) {
	known := append(slices.Clone(harmlessHeaders), params.HeaderCopySource) // copies have their own routes and requirements
	for _, row := range newTestServer(t).server.Permissions() {
		known = append(known, row.Headers...)
	}
	read := map[string]bool{}
	name := regexp.MustCompile(`^X-(Amz|Holdfast|Forwarded)-[A-Za-z0-9-]+$`)
	walkPackage(t, ".", func(n ast.Node) {
		if text := stringLiteral(n); name.MatchString(text) {
			read[text] = true
		}
	})
	for h := range read {
		if !slices.Contains(known, h) {
			t.Errorf("%s has no known permission; add it to operationRequirements, conditionalPermissions or harmlessHeaders", h)
		}
	}
	for _, h := range harmlessHeaders {
		if !read[h] {
			t.Errorf("%s: nothing reads it", h)
		}
	}
}

// Every action that the code checks must be in the permissions table.
func TestPermissionsCoverAllActions(t *testing.T) {
	table := ""
	for _, row := range newTestServer(t).server.Permissions() {
		table += row.Permission + " "
	}
	actions := map[string]string{} // by constant name
	walkPackage(t, "../../identity/policy", func(n ast.Node) {
		if v, ok := n.(*ast.ValueSpec); ok && len(v.Names) == 1 && len(v.Values) == 1 {
			if text := stringLiteral(v.Values[0]); strings.Contains(strings.TrimSuffix(text, ":"), ":") && !strings.ContainsAny(text, " *") {
				actions[v.Names[0].Name] = text
			}
		}
	})
	asked := 0
	walkPackage(t, ".", func(n ast.Node) {
		sel, ok := n.(*ast.SelectorExpr)
		if !ok {
			return
		}
		if pkg, ok := sel.X.(*ast.Ident); !ok || pkg.Name != "policy" || actions[sel.Sel.Name] == "" {
			return
		}
		if asked++; !strings.Contains(table, actions[sel.Sel.Name]+" ") && !strings.Contains(table, actions[sel.Sel.Name]+",") {
			t.Errorf("the code checks %s, which is not in the table; add it to operationRequirements or conditionalPermissions", actions[sel.Sel.Name])
		}
	})
	if asked < 50 {
		t.Errorf("only %d uses of actions were found", asked)
	}
}

// Every implemented operation must require a permission unless its route is public.
func TestPermissionsCoverAllRoutes(t *testing.T) {
	s := newTestServer(t).server
	for _, r := range routes() {
		if r.run != nil && !r.public && len(s.authorizer.Requirements(r.op)) == 0 {
			t.Errorf("%s requires no permission; add it to operationRequirements", r.op)
		}
	}
}

// walkPackage calls visit for every AST node in the non-test files of dir and its subpackages.
func walkPackage(t *testing.T, dir string, visit func(ast.Node)) {
	t.Helper()
	for _, f := range packageSources(t, dir) {
		if strings.HasSuffix(f, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), f, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(parsed, func(n ast.Node) bool { visit(n); return true })
	}
}

// stringLiteral returns the value of n if it is a string literal, and "" otherwise.
func stringLiteral(n ast.Node) string {
	lit, ok := n.(*ast.BasicLit)
	if !ok || lit.Kind != token.STRING {
		return ""
	}
	text, err := strconv.Unquote(lit.Value)
	if err != nil {
		return ""
	}
	return text
}
