//go:build integration

package rescue

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
)

// corruptDrive flips about one random bit per 256 KiB in every file of the drive except drive.json.
func corruptDrive(t *testing.T, drive string, seed uint64) {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 1))
	err := filepath.WalkDir(drive, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || filepath.Base(path) == "drive.json" {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil || len(b) == 0 {
			return err
		}
		for range 1 + len(b)>>18 {
			b[r.IntN(len(b))] ^= 1 << r.IntN(8)
		}
		return os.WriteFile(path, b, 0o600)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// With 2+2 coding, all objects are recovered when one drive is missing and another is corrupt. With
// fewer drives, no corrupt data is returned.
func TestParityRecoversMissingAndCorruptDrives(t *testing.T) {
	for seed, release := range []string{"0.1.0", "0.2.0"} {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			s, cfg := openReleasedSet(t, filepath.Join(releasedSets, release, "server"))
			all := cfg.Drives
			corruptDrive(t, all[seed], uint64(seed))
			cfg.Drives = []string{all[0], all[1], all[3]}
			dir := t.TempDir()
			report, list := rescueToDir(t, cfg, dir)
			// A group's last commands may exist only on the corrupt and the missing drive, so the
			// report may be incomplete.
			if n := verifyRecovered(t, s, dir, list); n != len(s.Objects) || len(report.Problems) > 0 || len(report.MissingDrives) != 1 {
				t.Errorf("recovered %d of %d objects: %+v", n, len(s.Objects), report)
			}
			cfg.Drives = []string{all[seed], all[3]}
			dir = t.TempDir()
			report, list = rescueToDir(t, cfg, dir)
			if n := verifyRecovered(t, s, dir, list); report.IsComplete() || report.States[Recovered].Versions == 0 {
				t.Errorf("recovered %d objects from one corrupt and one intact drive: %+v", n, report)
			}
		})
	}
}

// A single drive lacks the metadata of some groups. Objects with metadata are recovered, and the
// others are counted.
func TestLostGroupIsReported(t *testing.T) {
	s, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "server"))
	cfg.Drives = cfg.Drives[1:2]
	dir := t.TempDir()
	report, list := rescueToDir(t, cfg, dir)
	came := 0
	for _, o := range s.Objects {
		version := o.Version
		if version == "" {
			version = "null"
		}
		if e := list[o.Bucket+"/"+o.Key+"?"+version]; e.State == Recovered && o.Size <= 8192 {
			came++
		} else if e.State == Recovered && o.Size > 8192+1024 {
			t.Errorf("%s/%s was recovered from one shard, but needs two", o.Bucket, o.Key)
		}
	}
	if came == 0 || len(report.LostGroups) == 0 || report.Unnamed == 0 || report.IsComplete() || report.States[Lost].Versions == 0 {
		t.Errorf("recovered %d small objects: %+v", came, report)
	}
}

// If the only available Raft log has a corrupt record in the middle, the entries before that record
// are still used.
func TestCorruptLogRecordKeepsGroup(t *testing.T) {
	_, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "server"))
	cfg.Drives = cfg.Drives[:1]
	before, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	logs, err := filepath.Glob(filepath.Join(cfg.Drives[0], "raft", "*.log"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("%q, %v", logs, err)
	}
	b, err := os.ReadFile(logs[0])
	if err != nil {
		t.Fatal(err)
	}
	records := bytes.Split(b, []byte("HFL1"))
	middle := len(bytes.Join(records[:len(records)*2/3], []byte("HFL1"))) + 50 // past the record header
	b[middle] ^= 1
	if err := os.WriteFile(logs[0], b, 0o600); err != nil {
		t.Fatal(err)
	}
	after, err := Run(t.Context(), cfg)
	if err != nil || len(after.LostGroups) != len(before.LostGroups) || len(after.DamagedGroups) == 0 {
		t.Errorf("%d groups are lost, and were %d before; %d are damaged: %v", len(after.LostGroups), len(before.LostGroups), len(after.DamagedGroups), err)
	}
}

// With a single, heavily corrupted drive, all recovered objects are intact and the report shows
// that others may be missing.
func TestCorruptMetadataDoesNotAbortRun(t *testing.T) {
	for seed := range uint64(6) {
		s, cfg := openReleasedSet(t, filepath.Join(releasedSets, "0.2.0", "cluster"))
		cfg.Drives = cfg.Drives[seed%3:][:1]
		corruptDrive(t, cfg.Drives[0], seed)
		dir := t.TempDir()
		report, list := rescueToDir(t, cfg, dir)
		came := 0
		for _, o := range s.Objects {
			version := o.Version
			if version == "" {
				version = "null"
			}
			e, ok := list[o.Bucket+"/"+o.Key+"?"+version]
			if !ok || e.State != Recovered {
				continue
			}
			came++
			b, err := os.ReadFile(filepath.Join(dir, e.File))
			if sum := sha256.Sum256(b); err != nil || hex.EncodeToString(sum[:]) != o.SHA256 {
				t.Errorf("seed %d: %s/%s has the wrong content: %v", seed, o.Bucket, o.Key, err)
			}
		}
		if report.IsComplete() && came < len(s.Objects) {
			t.Errorf("seed %d: recovered %d of %d objects, but the report is marked complete: %+v", seed, came, len(s.Objects), report)
		}
	}
}
