package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/receivers"
	"holdfast/scripts/faults/steps"
)

// TestEveryListedCommandExists checks that the tests, scenarios and make targets in guarantees
// exist. Otherwise a rename could leave a command that passes because it runs nothing.
func TestEveryListedCommandExists(t *testing.T) {
	t.Chdir("../..")
	tests, err := findTests(".", "(?:Test|Fuzz)")
	if err != nil {
		t.Fatal(err)
	}
	makefile, err := os.ReadFile("Makefile")
	if err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, p := range guarantees {
		if seen[p.name] {
			t.Errorf("%s is listed twice", p.name)
		}
		seen[p.name] = true
		for _, command := range []string{p.short, p.long} {
			words := strings.Fields(strings.ReplaceAll(command, "'", ""))
			if strings.HasPrefix(words[0], "HOLDFAST_") {
				words = words[1:]
			}
			switch {
			case strings.HasPrefix(command, harnessCommand):
				checkHarnessCommand(t, words[3:])
			case words[0] == "make":
				if !strings.Contains(string(makefile), "\n"+words[1]+":") {
					t.Errorf("%s: the Makefile has no target %s", p.name, words[1])
				}
			case strings.HasPrefix(strings.Join(words, " "), "go test -tags integration "):
				checkRunPattern(t, p.name, words[4:], tests)
			case strings.HasPrefix(words[0], "scripts/"):
				if _, err := os.Stat(words[0]); err != nil {
					t.Error(err)
				}
			default:
				t.Errorf("%s: unrecognized command %q", p.name, command)
			}
		}
	}
}

// TestMakefileRunsEveryScenario checks that the Makefile omits no command of the harness and no kind
// of cluster scenario.
func TestMakefileRunsEveryScenario(t *testing.T) {
	makefile, err := os.ReadFile("../../Makefile")
	if err != nil {
		t.Fatal(err)
	}
	// scripts/compose/run starts compose, and the others are not tests.
	covered := []string{"compose", "census", "--list", steps.Subcommand, disk.ServerSubcommand, receivers.KafkaSubcommand, receivers.StoreSubcommand}
	for line := range strings.Lines(string(makefile)) {
		if command, ok := strings.CutPrefix(line, "\t"+harnessCommand); ok {
			words := regexp.MustCompile(`'.*'|\S+`).FindAllString(command, -1)
			for i := range words {
				words[i] = strings.Trim(words[i], "'")
			}
			covered = slices.Concat(covered, words[:1], checkHarnessCommand(t, words))
		}
	}
	all := slices.Concat(slices.Collect(maps.Keys(commands)), slices.Collect(maps.Keys(serverTests)),
		checkHarnessCommand(t, []string{"cluster"}), checkHarnessCommand(t, []string{"cluster", "--disks"}))
	for _, name := range all {
		if !slices.Contains(covered, name) {
			t.Errorf("no target of the Makefile runs %q", name)
		}
	}
}

// TestPowerCutTestIsListed checks that commandRequirements still recognizes the power cut test.
func TestPowerCutTestIsListed(t *testing.T) {
	if !slices.ContainsFunc(guarantees, func(g guarantee) bool { return strings.Contains(g.short, powerCutTest) }) {
		t.Errorf("no guarantee runs %s", powerCutTest)
	}
}

// checkRunPattern checks that each alternative of the -run pattern matches a test in the command's
// packages.
func checkRunPattern(t *testing.T, name string, words []string, tests []testFunc) {
	var dirs []string
	for len(words) > 0 && strings.HasPrefix(words[0], "./") {
		dirs, words = append(dirs, filepath.Clean(words[0])), words[1:]
	}
	for i, w := range words {
		if w != "-run" {
			continue
		}
		for alternative := range strings.SplitSeq(words[i+1], "|") {
			if !hasMatchingTest(tests, dirs, regexp.MustCompile(alternative)) {
				t.Errorf("%s: no test in %v matches %s", name, dirs, alternative)
			}
		}
		return
	}
	t.Errorf("%s: %v has no -run flag", name, words)
}

func hasMatchingTest(tests []testFunc, dirs []string, name *regexp.Regexp) bool {
	for _, have := range tests {
		for _, dir := range dirs {
			root, below := strings.CutSuffix(dir, "...")
			if name.MatchString(have.name) && (have.dir == dir || below && strings.HasPrefix(have.dir+"/", root)) {
				return true
			}
		}
	}
	return false
}

// checkHarnessCommand checks that the subcommand exists and that each word of --only matches a
// scenario. It returns the names of the selected cluster scenarios, without node numbers.
func checkHarnessCommand(t *testing.T, words []string) (kinds []string) {
	if commands[words[0]] == nil && serverTests[words[0]].play == nil {
		t.Errorf("unknown subcommand: faults %s", words[0])
	}
	if words[0] != "cluster" {
		return nil
	}
	var o clusterOptions
	if err := o.parse(words[1:]); err != nil {
		t.Errorf("%v: %v", words, err)
	}
	s := &scenarioRunner{clusterOptions: o, fleet: &fleet{}}
	for i := range o.nodes {
		s.fleet.members = append(s.fleet.members, &member{host: &netns.Host{Name: fmt.Sprint("n", i+1)}})
	}
	played := s.selectedScenarios()
	for word := range strings.SplitSeq(o.only, ",") {
		found := false
		for _, sc := range played {
			found = found || strings.Contains(sc.name, word)
		}
		if !found {
			t.Errorf("faults %v: no scenario matches %q", words, word)
		}
	}
	for _, sc := range played {
		kinds = append(kinds, regexp.MustCompile(`\d`).ReplaceAllString(sc.name, ""))
	}
	return kinds
}
