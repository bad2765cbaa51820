package exchangecmd

import (
	"os"
	"path/filepath"
	"testing"

	"holdfast/api/admin"
	"holdfast/exchange/targets"
)

func TestS3TargetCredentialsFile(t *testing.T) {
	for _, row := range []struct {
		name, text string
		valid      bool
	}{
		{"user and password", "USER=access\nPASSWORD=secret\n", true},
		{"AWS names", "AWS_ACCESS_KEY_ID=access\nAWS_SECRET_ACCESS_KEY=secret\n", true},
		{"unrelated USER", "USER=minio\nMINIO_ROOT_USER=access\nMINIO_ROOT_PASSWORD=secret\n", true},
		{"no password", "USER=access\n", false},
	} {
		t.Run(row.name, func(t *testing.T) {
			files := targetFiles{credentials: filepath.Join(t.TempDir(), "target.env")}
			if err := os.WriteFile(files.credentials, []byte(row.text), 0o600); err != nil {
				t.Fatal(err)
			}
			var got admin.TargetSecrets
			err := files.load(targets.S3, &got)
			if (err == nil) != row.valid {
				t.Fatalf("got error %v, want valid = %t", err, row.valid)
			}
			if row.valid && (got.User != "access" || got.Password != "secret") {
				t.Error("the request does not have the keys from the file")
			}
		})
	}
}
