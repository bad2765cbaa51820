// Command stored creates data directories with a release, along with a manifest of the data that
// later versions must be able to read. TestReleasedDataOpens in cmd/holdfast checks the current
// version against these data sets.
//
//	go run ./scripts/stored make --release 0.5.0                     # create a server and a cluster set from this checkout
//	go run ./scripts/stored make --release 0.4.0 --server BINARY     # create them with another binary
//	go run ./scripts/stored check --server BINARY                    # check all sets with that binary
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"syscall"

	"holdfast/scripts/stored/set"
)

// defaultDir contains one subdirectory per release.
const defaultDir = "cmd/holdfast/testdata/released"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "stored:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 || args[0] != "make" && args[0] != "check" {
		return errors.New("a command is required: make or check")
	}
	fs := flag.NewFlagSet(args[0], flag.ContinueOnError)
	binary := fs.String("server", "", "path to the holdfast binary (default: build it from this checkout)")
	release := fs.String("release", "", "name of the release, such as 0.2.0")
	dir := fs.String("dir", defaultDir, "directory that holds the data sets of all releases")
	if err := fs.Parse(args[1:]); err != nil {
		return err
	}
	if args[0] == "make" && *release == "" {
		return errors.New("--release is required")
	}
	if *binary == "" {
		dir, err := os.MkdirTemp("", "stored")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		*binary = filepath.Join(dir, "holdfast")
		if out, err := exec.CommandContext(ctx, "go", "build", "-trimpath", "-o", *binary, "./cmd/holdfast").CombinedOutput(); err != nil {
			return fmt.Errorf("build holdfast: %w: %s", err, out)
		}
	}
	if args[0] == "check" {
		return checkSets(ctx, *binary, *dir)
	}
	return createSets(ctx, *binary, filepath.Join(*dir, *release), *release)
}

func createSets(ctx context.Context, binary, dir, release string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, s := range []setSpec{
		{name: "server", nodes: 1, drives: 4, scheme: "2+2", stopSignal: syscall.SIGKILL},
		{name: "cluster", nodes: 3, drives: 1, metadataDrive: true, scheme: "1+2", stopSignal: syscall.SIGTERM},
	} {
		if err := createSet(ctx, binary, filepath.Join(dir, s.name), release, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// setSpec describes the deployment that produces a data set. If stopSignal is SIGKILL, the most
// recent commands exist only in the Raft log, and a server that opens the set must replay them. If
// the deployment is shut down cleanly, all commands have already been applied to the database.
type setSpec struct {
	name          string
	nodes, drives int
	metadataDrive bool   // each node also has a metadata drive
	scheme        string // scheme of most objects
	stopSignal    syscall.Signal
}

// createSet creates a data set. It fills a new server or cluster with data, stops it, and archives
// its drives. It then verifies the set with the same binary.
func createSet(ctx context.Context, binary, path, release string, spec setSpec) error {
	dir, err := os.MkdirTemp("", "stored")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s := &set.Set{
		Release: release, Warning: "All keys and passwords here are made for this test and protect nothing.",
		Identities: map[string]set.Identity{set.Root: {AccessKey: set.RootUser, SecretKey: set.RootPassword}},
		Killed:     spec.stopSignal == syscall.SIGKILL, AuditLines: make([]int, spec.nodes),
	}
	for n := range spec.nodes {
		var node []string
		for d := range spec.drives {
			node = append(node, fmt.Sprintf("node%d/drive%d", n+1, d+1))
		}
		if spec.metadataDrive {
			d := fmt.Sprintf("node%d/metadata", n+1)
			node, s.MetadataDrives = append(node, d), append(s.MetadataDrives, d)
		}
		s.Nodes = append(s.Nodes, node)
	}
	if err := createSecretFile(ctx, binary, filepath.Join(dir, set.SecretName)); err != nil {
		return err
	}
	// Start the servers three times, so that start.json contains both a recorded token and a list
	// of pending tokens. The first run lasts until the system group has recorded the start token.
	// The other two runs stop before their tokens are recorded.
	if err := withServers(ctx, binary, dir, s, syscall.SIGTERM, func(c *set.Client) error {
		if err := fillWithBackgroundWork(ctx, c, s, spec.scheme); err != nil {
			return err
		}
		return awaitStartTokens(ctx, dir, s)
	}); err != nil {
		return err
	}
	if err := withServers(ctx, binary, dir, s, syscall.SIGTERM, func(*set.Client) error { return nil }); err != nil {
		return err
	}
	if err := withServers(ctx, binary, dir, s, spec.stopSignal, func(c *set.Client) error { return fill(ctx, c, s) }); err != nil {
		return err
	}
	if err := errors.Join(recordStartTokens(dir, s), recordAuditLineCounts(dir, s)); err != nil {
		return err
	}
	if err := s.Save(path, dir); err != nil {
		return err
	}
	return checkSet(ctx, binary, path)
}

func checkSets(ctx context.Context, binary, dir string) error {
	all, err := set.Find(dir)
	if err == nil && len(all) == 0 {
		err = fmt.Errorf("no data sets found in %s", dir)
	}
	for _, path := range all {
		if err == nil {
			err = checkSet(ctx, binary, path)
		}
	}
	return err
}

func checkSet(ctx context.Context, binary, path string) error {
	dir, err := os.MkdirTemp("", "stored")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := set.Open(path, dir)
	if err != nil {
		return err
	}
	if err := withServers(ctx, binary, dir, s, syscall.SIGTERM, func(c *set.Client) error {
		if err := s.Check(ctx, c); err != nil || !s.SchemeChange {
			return err
		}
		return s.FinishSchemeChange(ctx, c)
	}); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	fmt.Printf("%s: verified %d objects, %d uploads and %d responses from release %s\n", path, len(s.Objects), len(s.Uploads), len(s.Answers), s.Release)
	return nil
}
