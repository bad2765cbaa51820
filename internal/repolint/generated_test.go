//go:build integration

package repolint

import (
	"bytes"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"holdfast/internal/testsupport/slowtest"
)

// TestGeneratedCodeIsUpToDate regenerates the .pb.go files and compares them, ignoring the
// generator versions. It builds the version of protoc-gen-go that go.mod selects.
func TestGeneratedCodeIsUpToDate(t *testing.T) {
	if _, err := exec.LookPath("protoc"); err != nil {
		slowtest.Unavailable(t, "protoc is not installed")
	}
	plugin := filepath.Join(t.TempDir(), "protoc-gen-go")
	if out, err := exec.Command("go", "build", "-o", plugin, "google.golang.org/protobuf/cmd/protoc-gen-go").CombinedOutput(); err != nil {
		t.Fatalf("build protoc-gen-go: %v\n%s", err, out)
	}
	versions := regexp.MustCompile(`(?m)^//.*protoc(-gen-go)? +v.*$`)
	checked := 0
	for _, f := range trackedFiles(t) {
		if !strings.HasSuffix(f, ".proto") {
			continue
		}
		checked++
		into := t.TempDir()
		cmd := exec.Command("protoc", "--plugin="+plugin, "--proto_path=.", "--go_out="+into, "--go_opt=paths=source_relative", path.Base(f))
		cmd.Dir = filepath.Join(repoRoot(t), path.Dir(f))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("protoc %s: %v\n%s", f, err, out)
			continue
		}
		name := strings.TrimSuffix(f, ".proto") + ".pb.go"
		fresh, err := os.ReadFile(filepath.Join(into, path.Base(name)))
		if err != nil {
			t.Fatal(err)
		}
		have, err := os.ReadFile(filepath.Join(repoRoot(t), name))
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(versions.ReplaceAll(fresh, nil), versions.ReplaceAll(have, nil)) {
			t.Errorf("%s does not match %s: run go generate ./proto/...", name, f)
		}
	}
	if checked == 0 {
		t.Error("no .proto file was found")
	}
}
