package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// newManCmd returns the command that generates the man pages for the distribution packages. Like
// cobra's completion command, it is hidden.
func newManCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write manual pages to a directory, one per command",
		Example: "  holdfast man ~/.local/share/man/man1",
		Hidden:  true,
		RunE: func(cmd *cobra.Command, args []string) error {
			return writeManPages(cmd.Root(), args[0])
		},
	}
}

// writeManPages writes the man pages for c and all its subcommands to dir.
func writeManPages(c *cobra.Command, dir string) error {
	var page strings.Builder
	renderManPage(&page, c)
	err := os.WriteFile(filepath.Join(dir, manPageName(c)+".1"), []byte(page.String()), 0o644)
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			err = errors.Join(err, writeManPages(sub, dir))
		}
	}
	return err
}

func manPageName(c *cobra.Command) string { return strings.ReplaceAll(c.CommandPath(), " ", "-") }

// renderManPage writes the man page for c in roff format. It omits the date, so that builds are
// reproducible.
func renderManPage(w io.Writer, c *cobra.Command) {
	fmt.Fprintf(w, ".TH %q 1 \"\" %q \"Holdfast\"\n", strings.ToUpper(manPageName(c)), "holdfast "+versionString())
	fmt.Fprintf(w, ".SH NAME\n%s \\- %s\n", escapeRoff(manPageName(c)), escapeRoff(c.Short))
	renderVerbatimSection(w, "SYNOPSIS", c.UseLine())
	if c.Long != "" {
		renderVerbatimSection(w, "DESCRIPTION", c.Long)
	}
	renderManFlags(w, "OPTIONS", c.NonInheritedFlags())
	renderManFlags(w, "INHERITED OPTIONS", c.InheritedFlags())
	if c.Example != "" {
		renderVerbatimSection(w, "EXAMPLES", c.Example)
	}
	var also []string
	if c.HasParent() {
		also = append(also, manPageName(c.Parent()))
	}
	for _, sub := range c.Commands() {
		if sub.IsAvailableCommand() {
			also = append(also, manPageName(sub))
		}
	}
	if len(also) > 0 {
		fmt.Fprintf(w, ".SH SEE ALSO\n.ad l\n%s (1)\n", escapeRoff(strings.Join(also, " (1), ")))
	}
}

// renderManFlags writes a man page section with the same flag descriptions as --help.
func renderManFlags(w io.Writer, title string, flags *pflag.FlagSet) {
	if !flags.HasAvailableFlags() {
		return
	}
	fmt.Fprintf(w, ".SH %s\n", title)
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(w, ".TP\n.B %s\n%s\n", escapeRoff(strings.TrimSpace(name+" "+value)), escapeRoff(usage))
		if f.DefValue != "" && f.DefValue != "false" && f.DefValue != "0" && f.DefValue != "[]" {
			fmt.Fprintf(w, "(default %s)\n", escapeRoff(f.DefValue))
		}
	})
}

// renderVerbatimSection writes a man page section with line filling disabled, because help texts
// are already formatted.
func renderVerbatimSection(w io.Writer, title, text string) {
	fmt.Fprintf(w, ".SH %s\n.nf\n%s\n.fi\n", title, escapeRoff(text))
}

// escapeRoff escapes the characters that are special in roff: backslashes, hyphens, and a dot or
// apostrophe at the start of a line.
func escapeRoff(text string) string {
	lines := strings.Split(strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text), "\n")
	for i, l := range lines {
		if strings.HasPrefix(l, ".") || strings.HasPrefix(l, "'") {
			lines[i] = `\&` + l
		}
	}
	return strings.Join(lines, "\n")
}
