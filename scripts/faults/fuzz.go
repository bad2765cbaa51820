package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// fuzzMain gives each fuzz target of the repository the same time, one after the other.
func fuzzMain(args []string) error {
	flags := flag.NewFlagSet("fuzz", flag.ExitOnError)
	each := flags.Duration("for", 5*time.Second, "time of each target")
	only := flags.String("only", "", "targets whose names contain one of these words, separated by commas")
	if err := flags.Parse(args); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	targets, err := testsIn(".", "Fuzz")
	if err != nil {
		return err
	}
	tried := 0
	for _, t := range targets {
		if *only != "" && !containsAny(t.name, strings.Split(*only, ",")) {
			continue
		}
		out, err := exec.CommandContext(ctx, "go", "test", "-tags=integration", "-run", "^$", "-fuzz", "^"+t.name+"$", "-fuzztime", each.String(), "./"+t.dir).CombinedOutput()
		if err != nil {
			return fmt.Errorf("%s in %s: %w\n%s", t.name, t.dir, err, out)
		}
		tried++
		fmt.Printf("ok  %-24s %s\n", t.dir, t.name)
	}
	if tried == 0 {
		return errors.New("there is no such target")
	}
	fmt.Printf("fuzz: %d targets, %s each: none failed\n", tried, *each)
	return nil
}

// test is one of the repository's, or a fuzz target.
type test struct{ dir, name string }

// testsIn finds those below a directory whose names begin so.
func testsIn(root, prefix string) (all []test, err error) {
	declared := regexp.MustCompile(`(?m)^func (` + prefix + `\w*)\(\w+ \*testing\.[TF]\)`)
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, m := range declared.FindAllSubmatch(source, -1) {
			all = append(all, test{filepath.Dir(path), string(m[1])})
		}
		return err
	})
	return all, err
}
