package redact

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestOpenErrorHidesNamesThatMayBeSecrets(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	for name, shown := range map[string]bool{
		"hunter2": false, "wJalrXUtnFEMI/K7MDENG/bPxRfiCY": false, "/JalrXUtnFEMI/K7MDENG": false, "hvs.CAESIJ": false, "My.Top.secret": false,
		"cluster.secret": true, "./hunter2": true, "/dev/missing/Token": true,
	} {
		for _, path := range []string{name, dir + "/" + name} {
			if name[0] == '/' {
				path = name
			}
			_, err := os.Open(path)
			if err = OpenError(err); !errors.Is(err, fs.ErrNotExist) || strings.Contains(err.Error(), name) != shown {
				t.Errorf("%s: %v", path, err)
			}
		}
	}
}
