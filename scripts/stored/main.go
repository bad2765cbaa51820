// Command stored creates data directories with a release, along with a manifest of the data that
// later versions must be able to read. The TestReleased tests in cmd/holdfast check the current
// version against these data sets. The set "minio" needs slapd, and to create it, mc in PATH.
//
//	go run ./scripts/stored make --release 0.6.0                     # create the sets from this checkout
//	go run ./scripts/stored make --release 0.5.0 --server BINARY     # create them with another binary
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
	"slices"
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
	only := fs.String("only", "", "with make, create only the set of this name")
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
	return createSets(ctx, *binary, filepath.Join(*dir, *release), *release, *only)
}

func createSets(ctx context.Context, binary, dir, release, only string) error {
	specs := slices.DeleteFunc([]setSpec{
		{name: "server", nodes: 1, drives: 4, record: recordEverything("2+2", syscall.SIGKILL)},
		{name: "cluster", nodes: 3, drives: 1, metadataDrive: true, record: recordEverything("1+2", syscall.SIGTERM)},
		{name: "minio", nodes: 1, drives: 1, record: recordMinIO},
		{name: "forced", nodes: 3, drives: 1, record: recordForcedQuorum},
		{name: "revived", nodes: 3, drives: 1, record: recordRevival},
		{name: "standby", nodes: 1, drives: 3, metadataDrive: true, record: recordStandbyRecovery},
		{name: "rolledback", nodes: 1, drives: 3, record: recordRollback},
	}, func(s setSpec) bool { return only != "" && s.name != only })
	if len(specs) == 0 {
		return fmt.Errorf("--only must be the name of a set, such as server, got %q", only)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	for _, s := range specs {
		if err := createSet(ctx, binary, filepath.Join(dir, s.name), release, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// setSpec describes the deployment that produces a data set.
type setSpec struct {
	name          string
	nodes, drives int
	metadataDrive bool // each node also has a metadata drive
	record        func(context.Context, *set.Deployment)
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
	}
	for range spec.nodes {
		if n := s.AddNode(spec.drives); spec.metadataDrive {
			d := s.NodeDir(n) + "/metadata"
			s.Nodes[n], s.MetadataDrives = append(s.Nodes[n], d), append(s.MetadataDrives, d)
		}
	}
	if out, err := exec.CommandContext(ctx, binary, "secret", "new", "--file", filepath.Join(dir, set.SecretName)).CombinedOutput(); err != nil {
		return fmt.Errorf("secret new: %w: %s", err, out)
	}
	if err := s.Deploy(ctx, binary, dir, spec.record); err != nil {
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
	if err := s.Deploy(ctx, binary, dir, set.Continue); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	fmt.Printf("%s: verified %d objects, %d uploads and %d responses from release %s\n", path, len(s.Objects), len(s.Uploads), len(s.Answers), s.Release)
	return nil
}
