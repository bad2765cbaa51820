package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// linkFlags makes the buffer pool overwrite released memory, which exposes use-after-release bugs.
// It also enables envSmallLimits.
const linkFlags = "-ldflags=-X=holdfast/internal/buffer.mode=hostile -X=holdfast/server.smallLimitsEnv=" + envSmallLimits

// buildServer compiles the server under test and writes the executable to outputPath.
func buildServer(ctx context.Context, outputPath string, flags ...string) error {
	return buildPackage(ctx, "./cmd/holdfast", outputPath, flags...)
}

// buildPackage compiles the program pkg with buffer poisoning enabled and writes the executable to
// outputPath.
//
// It uses "go run -exec=cp", which copies the executable instead of running it. "go run" caches the
// executable, so all scenarios share one link step, whereas "go build" would link again for every
// new output path.
func buildPackage(ctx context.Context, pkg, outputPath string, flags ...string) error {
	args := append([]string{"run", "-exec=cp", linkFlags}, flags...)
	if out, err := exec.CommandContext(ctx, "go", append(args, pkg, outputPath)...).CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// levelFile is the source file that defines the protocol levels. To add a level,
// buildWithExtraLevel replaces the text currentLevelSource in that file with nextLevelSource.
const (
	levelFile          = "internal/release/release.go"
	currentLevelSource = "maxLevel = "
	nextLevelSource    = "maxLevel = 1 + "
)

// buildWithExtraLevel is like buildServer, but builds a server that supports one additional
// protocol level. Upgrading to that binary always raises the cluster's level, even if the current
// version does not define a new level. Temporary files are written to tempDir.
func buildWithExtraLevel(ctx context.Context, tempDir, outputPath string) error {
	source, err := os.ReadFile(levelFile)
	if err != nil {
		return err
	}
	if bytes.Count(source, []byte(currentLevelSource)) != 1 {
		return fmt.Errorf("%s must contain %q exactly once", levelFile, currentLevelSource)
	}
	path, err := filepath.Abs(levelFile)
	if err != nil {
		return err
	}
	changed, overlay := filepath.Join(tempDir, "release.go"), filepath.Join(tempDir, "overlay.json")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {path: changed}})
	if err != nil {
		return err
	}
	source = bytes.Replace(source, []byte(currentLevelSource), []byte(nextLevelSource), 1)
	if err := errors.Join(os.WriteFile(changed, source, 0o600), os.WriteFile(overlay, replace, 0o600)); err != nil {
		return err
	}
	return buildServer(ctx, outputPath, "-overlay="+overlay)
}

var errNoCommit = errors.New("commit not found in this clone; run git fetch or specify a different commit")

// buildCommit builds the server at the given Git commit and returns the path of the binary.
// Temporary files are written to tempDir. The binary is cached by commit, Go version and platform,
// so callers must not modify it.
func buildCommit(ctx context.Context, tempDir, commit string) (string, error) {
	out, err := exec.CommandContext(ctx, "git", "rev-parse", "--verify", commit+"^{commit}").Output()
	if err != nil {
		return "", fmt.Errorf("build %s: %w", commit, errNoCommit)
	}
	hash := strings.TrimSpace(string(out))
	toolchain, err := exec.CommandContext(ctx, "go", "env", "GOVERSION", "GOOS", "GOARCH").Output()
	if err != nil {
		return "", fmt.Errorf("build %s: go env: %w", commit, err)
	}
	name := "holdfast-" + hash + "-" + strings.Join(strings.Fields(string(toolchain)), "-")
	return cachedFile(filepath.Join(cacheDir(), "releases", name), func(binary string) error {
		const script = `mkdir "$1" && git archive "$2" | tar -x -C "$1" && cd "$1" &&
			go build -buildvcs=false -ldflags "-X main.version=$3" -o "$4" ./cmd/holdfast`
		source, version := filepath.Join(tempDir, "source"), "0.0.0+"+hash[:12]
		if out, err := exec.CommandContext(ctx, "sh", "-c", script, "sh", source, hash, version, binary).CombinedOutput(); err != nil {
			return fmt.Errorf("build %s: %w\n%s", commit, err, out)
		}
		return os.RemoveAll(source)
	})
}

// cacheDir returns the directory for cached binaries. It must match the CACHE variable in the
// Makefile.
func cacheDir() string {
	base := cmp.Or(os.Getenv("XDG_CACHE_HOME"), filepath.Join(os.Getenv("HOME"), ".cache"))
	return cmp.Or(os.Getenv("HOLDFAST_CACHE"), filepath.Join(base, "holdfast"))
}

// cachedFile creates the file at path if it does not exist, and returns its absolute path. The
// create callback writes the content to a temporary file, which is then synced and renamed, so
// other runs never see a partial file.
func cachedFile(path string, create func(temp string) error) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	var dir string
	if err = os.MkdirAll(filepath.Dir(path), 0o750); err == nil {
		dir, err = os.MkdirTemp(filepath.Dir(path), "tmp-")
	}
	if err != nil {
		return "", fmt.Errorf("cannot write to the cache; set HOLDFAST_CACHE to a writable directory: %w", err)
	}
	defer os.RemoveAll(dir)
	temp := filepath.Join(dir, filepath.Base(path))
	if err := create(temp); err != nil {
		return "", err
	}
	f, err := os.Open(temp)
	if err != nil {
		return "", err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return "", err
	}
	return path, os.Rename(temp, path)
}

// downloadModules adds the dependencies of the given commit to the module cache. Earlier releases
// need modules that the current version does not use. They must be downloaded in advance, because
// the build runs in a network namespace that cannot reach a module proxy. Temporary files are
// written to tempDir.
func downloadModules(ctx context.Context, tempDir, commit string) error {
	for _, name := range []string{"go.mod", "go.sum"} {
		content, err := exec.CommandContext(ctx, "git", "show", commit+":"+name).Output()
		if err != nil {
			return fmt.Errorf("read %s of %s: %w", name, commit, err)
		}
		if err := os.WriteFile(filepath.Join(tempDir, name), content, 0o600); err != nil {
			return err
		}
	}
	download := exec.CommandContext(ctx, "go", "mod", "download", "-modfile="+filepath.Join(tempDir, "go.mod"))
	if out, err := download.CombinedOutput(); err != nil {
		return fmt.Errorf("downloading the modules of commit %s: %w\n%s", commit, err, out)
	}
	return nil
}
