package exchangecmd

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"holdfast/cli/session"
	"holdfast/exchange/importer"
)

func TestSourceAddAdvisesVariableForClusterCA(t *testing.T) {
	cluster := httptest.NewTLSServer(http.NotFoundHandler())
	defer cluster.Close()
	file := filepath.Join(t.TempDir(), "old.env")
	if err := os.WriteFile(file, []byte("AWS_ACCESS_KEY_ID=access\nAWS_SECRET_ACCESS_KEY=secret\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOLDFAST_ROOT_USER", "admin")
	t.Setenv("HOLDFAST_ROOT_PASSWORD", "password-of-admin")
	root := &cobra.Command{Use: "admin"}
	root.AddCommand(newImportSourceAddCmd(session.NewCLI(root.PersistentFlags())))
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	root.SetArgs([]string{"add", "old", "--url", cluster.URL, "--credentials-file", file, "--endpoint", cluster.URL})
	if err := root.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), "set HOLDFAST_CA to") || strings.Contains(err.Error(), "set --ca") {
		t.Errorf("got %v", err)
	}
}

func TestMinIOModeIsRecommendedOnlyIfItHelps(t *testing.T) {
	for _, option := range []string{"", "--any-region"} {
		var out strings.Builder
		printBehaviorChanges(&out, []importer.BehaviorChange{{Description: "a change", Option: option}})
		if strings.Contains(out.String(), "--minio-compatible") != (option != "") {
			t.Errorf("option %q: %s", option, &out)
		}
	}
}
