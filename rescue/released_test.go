//go:build integration

package rescue

import (
	"bufio"
	"crypto/md5" //nolint:gosec // what S3 asks for
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"holdfast/internal/secret"
	"holdfast/scripts/stored/set"
	"holdfast/seal"
)

// releasedSets holds data directories written by past releases, each with a description of its
// contents.
const releasedSets = "../cmd/holdfast/testdata/released"

// openReleasedSet unpacks a data set and returns it with a Config that has all its drives and keys.
func openReleasedSet(t *testing.T, path string) (*set.Set, Config) {
	t.Helper()
	dir := t.TempDir()
	s, err := set.Open(path, dir)
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{}
	if cfg.Secret, err = secret.Load(filepath.Join(dir, set.SecretName)); err != nil {
		t.Fatal(err)
	}
	for _, node := range s.Nodes {
		for _, d := range node {
			cfg.Drives = append(cfg.Drives, filepath.Join(dir, d))
		}
	}
	cfg.CustomerKeys = []*seal.CustomerKey{customerKey(t)}
	return s, cfg
}

func customerKey(t *testing.T) *seal.CustomerKey {
	t.Helper()
	sum := md5.Sum(set.CustomerKey()) //nolint:gosec // what S3 asks for
	k, err := seal.ParseCustomerKey(seal.Algorithm, base64.StdEncoding.EncodeToString(set.CustomerKey()), base64.StdEncoding.EncodeToString(sum[:]))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// runInFolder runs a rescue into dir.
func runInFolder(t *testing.T, cfg Config, dir string) *Report {
	t.Helper()
	f, err := NewFolder(dir)
	check(t, err)
	cfg.Target, cfg.Has, cfg.List = f, f.Has, filepath.Join(dir, AuxDirName)
	report, err := Run(t.Context(), cfg)
	requireNoError(t, err, f.Close())
	return report
}

// rescueToDir runs a rescue into dir and returns the report and the list entries.
func rescueToDir(t *testing.T, cfg Config, dir string) (*Report, map[string]Entry) {
	t.Helper()
	report := runInFolder(t, cfg, dir)
	list, err := os.Open(filepath.Join(dir, AuxDirName, ListFileName))
	if err != nil {
		t.Fatal(err)
	}
	defer list.Close()
	all := map[string]Entry{}
	for lines := bufio.NewScanner(list); lines.Scan(); {
		var e Entry
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			t.Fatal(err)
		}
		name := e.Bucket + "/" + e.Key + "?" + e.Version
		if _, twice := all[name]; twice {
			t.Errorf("%s is in the list twice", name)
		}
		all[name] = e
	}
	return report, all
}

// verifyRecovered compares the recovered files with the objects in s and returns the number of
// recovered objects.
func verifyRecovered(t *testing.T, s *set.Set, dir string, all map[string]Entry) (recovered int) {
	t.Helper()
	for _, o := range s.Objects {
		version := o.Version
		if version == "" {
			version = "null"
		}
		e, ok := all[o.Bucket+"/"+o.Key+"?"+strings.ReplaceAll(version, "-", "")]
		if !ok {
			t.Errorf("%s/%s version %s is not in the list", o.Bucket, o.Key, version)
			continue
		}
		if e.State != Recovered {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.File))
		if err != nil {
			t.Error(err)
			continue
		}
		if sum := sha256.Sum256(b); hex.EncodeToString(sum[:]) != o.SHA256 {
			t.Errorf("%s/%s has the wrong content", o.Bucket, o.Key)
		}
		if etag := strings.Trim(o.Header["Etag"], `"`); e.ETag != etag {
			t.Errorf("%s/%s has ETag %s, want %s", o.Bucket, o.Key, e.ETag, etag)
		}
		recovered++
	}
	return recovered
}

// hashFiles returns the SHA-256 of every file under dirs, keyed by path.
func hashFiles(t *testing.T, dirs []string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			b, err := os.ReadFile(path)
			sum := sha256.Sum256(b)
			all[path] = base64.StdEncoding.EncodeToString(sum[:])
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// Everything stored by past releases must be recoverable without modifying the drives, even if the
// server was killed.
func TestReleasedDrivesAreRescued(t *testing.T) {
	sets, err := set.Find(releasedSets)
	if err != nil || len(sets) < 4 {
		t.Fatalf("found %q, %v", sets, err)
	}
	for _, path := range sets {
		t.Run(strings.TrimPrefix(path, releasedSets), func(t *testing.T) {
			t.Parallel()
			s, cfg := openReleasedSet(t, path)
			before, dir := hashFiles(t, cfg.Drives), t.TempDir()
			report, all := rescueToDir(t, cfg, dir)
			lostDrives := len(slices.Concat(s.Abandoned...))
			if s.Scenario == set.Standby {
				lostDrives++
			}
			if !report.IsComplete() || len(report.Notes) > 0 || len(report.MissingDrives) != lostDrives {
				t.Errorf("rescue is incomplete: %+v", report)
			}
			if n := verifyRecovered(t, s, dir, all); n != len(s.Objects) || n < 30 {
				t.Errorf("recovered %d of %d objects", n, len(s.Objects))
			}
			if e := all["history/deleted-after-recovery?null"]; e.State == Recovered {
				t.Errorf("a deleted object was saved as %s", e.File)
			}
			after := hashFiles(t, cfg.Drives)
			for path, sum := range before {
				if after[path] != sum {
					t.Errorf("%s was changed", path)
				}
			}
			if len(after) != len(before) {
				t.Errorf("the drives have %d files, want %d", len(after), len(before))
			}
		})
	}
}
