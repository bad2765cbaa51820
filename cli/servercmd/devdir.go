package servercmd

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
)

// confirmNewDir asks for confirmation if the --dir directory does not exist and its name looks
// mistyped. Continuing would create a new, empty server there. Without a terminal, confirmNewDir
// only prints a warning, so that scripts are not blocked.
func (f *devFlags) confirmNewDir(ctx context.Context, prompt display.Prompter) error {
	dir, err := filepath.Abs(f.dir)
	if err != nil || cmdline.FileExists(dir) {
		return err
	}
	parent, hint := filepath.Dir(dir), ""
	if near := findSimilarDevDir(dir); near != "" {
		hint = "but there is a test server in " + near
	} else if !cmdline.FileExists(parent) {
		hint = "and neither does " + parent
	}
	if hint == "" {
		return nil
	}
	fmt.Fprintf(prompt.Out, "holdfast: warning: %s does not exist, %s\n", dir, hint)
	if !prompt.IsInteractive() {
		return nil
	}
	if yes, err := prompt.Confirm(ctx, "Create it and start a new, empty server?"); err != nil {
		return err
	} else if !yes {
		return errors.New("canceled; use --dir to specify the directory")
	}
	return nil
}

// findSimilarDevDir looks for a test server's directory that is a sibling of dir and has almost the
// same name. It returns "" if there is none. Digits are ignored, so try1 is not considered a typo
// for try2.
func findSimilarDevDir(dir string) string {
	// the pattern is always valid
	matches, _ := filepath.Glob(filepath.Join(escapeGlob(filepath.Dir(dir)), "*", "drive1", "drive.json"))
	for _, drive := range matches {
		near := filepath.Dir(filepath.Dir(drive))
		if a, b := stripDigits(filepath.Base(dir)), stripDigits(filepath.Base(near)); a != b && cmdline.EditDistance(a, b) <= maxTypoDistance {
			return near
		}
	}
	return ""
}

// maxTypoDistance is the largest edit distance at which a name is considered a typo.
const maxTypoDistance = 2

func escapeGlob(path string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(path)
}

func stripDigits(name string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, name)
}
