package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

func TestVersionOrdering(t *testing.T) {
	at := time.Date(2026, 12, 21, 1, 30, 0, 0, time.UTC)
	const revision = "0c4abb4a72bd00000000"
	sorted := []struct {
		got, want buildVersion
	}{
		{newBuildVersion("0.1.0", revision, false, at), buildVersion{"0.1.0+0c4abb4a72bd", "0.1.0", "0.1.0", at}},
		{newBuildVersion("0.2.0-dev", "", false, at), buildVersion{"0.2.0-dev", "0.2.0-dev", "0.2.0~dev", at}},
		{newBuildVersion("0.2.0-dev", revision, false, at), buildVersion{"0.2.0-dev+0c4abb4a72bd", "0.2.0-dev.20261221013000.0c4abb4a72bd", "0.2.0~dev.20261221013000.0c4abb4a72bd", at}},
		{newBuildVersion("0.2.0-dev", revision, true, at), buildVersion{"0.2.0-dev+0c4abb4a72bd.modified", "0.2.0-dev.20261221013000.0c4abb4a72bd.modified", "0.2.0~dev.20261221013000.0c4abb4a72bd.modified", at}},
		{newBuildVersion("0.2.0-dev", "ff"+revision, false, at.Add(time.Hour)), buildVersion{"0.2.0-dev+ff0c4abb4a72", "0.2.0-dev.20261221023000.ff0c4abb4a72", "0.2.0~dev.20261221023000.ff0c4abb4a72", at.Add(time.Hour)}},
		{newBuildVersion("0.2.0", revision, false, at), buildVersion{"0.2.0+0c4abb4a72bd", "0.2.0", "0.2.0", at}},
	}
	dpkg, _ := exec.LookPath("dpkg")
	for i, v := range sorted {
		if v.got != v.want {
			t.Errorf("got %+v, want %+v", v.got, v.want)
		}
		if i > 0 && dpkg != "" {
			if err := exec.Command(dpkg, "--compare-versions", sorted[i-1].got.packages, "lt", v.got.packages).Run(); err != nil {
				t.Errorf("dpkg does not sort %s before %s", sorted[i-1].got.packages, v.got.packages)
			}
		}
	}
}

func TestArchiveIsReproducible(t *testing.T) {
	var archives [2][]byte
	for i := range archives {
		dir := filepath.Join(t.TempDir(), "holdfast_1")
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"holdfast", "LICENSE"} {
			file := filepath.Join(dir, name)
			if err := os.WriteFile(file, []byte(name), []os.FileMode{0o600, 0o755}[i]); err != nil {
				t.Fatal(err)
			}
			if err := os.Chtimes(file, time.Time{}, time.Unix(int64(i), 0)); err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(t.TempDir(), "a.tar.gz")
		err := writeArchive(path, dir, time.Unix(1, 0))
		if err == nil {
			archives[i], err = os.ReadFile(path)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if len(archives[0]) == 0 || !bytes.Equal(archives[0], archives[1]) {
		t.Error("archive depends on file modes or timestamps")
	}
}
