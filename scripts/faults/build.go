package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// hostileFlag makes the buffer pool overwrite released memory, which exposes use after release.
const hostileFlag = "-ldflags=-X=holdfast/internal/buffer.mode=hostile"

// build writes the server under test to binary.
func build(ctx context.Context, binary string, flags ...string) error {
	return buildPackage(ctx, "./cmd/holdfast", binary, flags...)
}

// buildPackage writes the program pkg, with a hostile buffer pool, to binary.
//
// "go build" links again for every new output path, whereas "go run" keeps the executable in the
// build cache. With -exec=cp it copies the executable instead of running it, so all scenarios share
// one link step.
func buildPackage(ctx context.Context, pkg, binary string, flags ...string) error {
	args := append([]string{"run", "-exec=cp", hostileFlag}, flags...)
	if out, err := exec.CommandContext(ctx, "go", append(args, pkg, binary)...).CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, out)
	}
	return nil
}

// downloadModules adds the dependencies of commit to the module cache, using dir for temporary
// files. Earlier releases need modules that this version does not, and they are built inside a
// network namespace that cannot reach a proxy.
func downloadModules(ctx context.Context, dir, commit string) error {
	for _, name := range []string{"go.mod", "go.sum"} {
		content, err := exec.CommandContext(ctx, "git", "show", commit+":"+name).Output()
		if err != nil {
			return fmt.Errorf("read %s of %s: %w", name, commit, err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return err
		}
	}
	download := exec.CommandContext(ctx, "go", "mod", "download", "-modfile="+filepath.Join(dir, "go.mod"))
	if out, err := download.CombinedOutput(); err != nil {
		return fmt.Errorf("download the modules of %s: %w\n%s", commit, err, out)
	}
	return nil
}
