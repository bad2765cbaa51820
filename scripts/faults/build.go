package main

import (
	"context"
	"fmt"
	"os/exec"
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
