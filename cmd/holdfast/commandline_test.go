package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestVersionFlagMatchesVersionCommand(t *testing.T) {
	_, want, _ := runHoldfast(t, "version")
	if code, got, errs := runHoldfast(t, "--version"); code != 0 || got != want {
		t.Errorf("exit %d, %q, %s; want %q", code, got, errs, want)
	}
}

func TestUnknownCommandGetsSuggestion(t *testing.T) {
	for args, want := range map[string]string{
		"amdin status":                     "admin",
		"status":                           "admin status",
		"admin stauts --watch":             "admin status",
		"admin users list":                 "admin user",
		"admin --json user lst":            "admin user list",
		"admin user ls":                    "admin user list",
		"admin user add ann":               "admin user create",
		"admin user rm ann --force":        "admin user delete",
		"admin rebal":                      "admin rebalance",
		"admin replication target remvoe":  "admin replication target remove",
		"admin restore photos --to 2h":     "admin bucket restore",
		"key nwe":                          "key new",
		"admin user zzzzzz":                "",
		"admin xy":                         "",
		"admin " + strings.Repeat("x", 99): "",
	} {
		code, out, errs := runHoldfast(t, strings.Fields(args)...)
		if code != 1 || out != "" || !strings.Contains(errs, "unknown command") ||
			want != "" && !strings.Contains(errs, `did you mean "holdfast `+want+`"?`) || want == "" && strings.Contains(errs, "did you mean") {
			t.Errorf("%s: exit %d, %s%s", args, code, out, errs)
		}
	}
	for _, args := range []string{"", "help", "help admin", "admin user --help", "completion bash", "__complete adm"} {
		if code, out, errs := runHoldfast(t, append([]string{}, strings.Fields(args)...)...); code != 0 || out == "" {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
}

func TestArgumentErrorNamesArgument(t *testing.T) {
	for args, want := range map[string]string{
		"admin key list":                               `missing argument USER; usage: holdfast admin key list USER`,
		"admin key delete":                             "missing arguments USER and KEY",
		"admin key delete ann":                         "missing argument KEY",
		"admin key delete --root":                      "missing argument KEY; usage: holdfast admin key delete --root KEY",
		"admin key list --root ann":                    `unexpected argument "ann"`,
		"admin import skip old":                        "missing argument BUCKET",
		"admin bucket restore b --to 2026-12-24 18:00": `unexpected argument "18:00"`,
		"admin status now":                             `unexpected argument "now"`,
		"health sleepy":                                `invalid argument "sleepy"`,
	} {
		if code, _, errs := runHoldfast(t, strings.Fields(args)...); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%s: exit %d, %s", args, code, errs)
		}
	}
}

// TestUsageLinesMatchArgumentCounts checks that every command's usage line names the arguments that
// the command requires, because the error messages are derived from it.
func TestUsageLinesMatchArgumentCounts(t *testing.T) {
	walkCommands(newRootCmd(), func(c *cobra.Command) {
		if !c.Runnable() || c.Name() == "rescue" { // rescue prints its own message
			return
		}
		for n := range 5 {
			err := c.ValidateArgs(slices.Repeat([]string{"live"}, n))
			if err != nil && (strings.Contains(err.Error(), "arg(s)") || strings.Contains(err.Error(), "unknown command")) {
				t.Errorf("%s with %d arguments: %v", c.CommandPath(), n, err)
			}
		}
	})
}
