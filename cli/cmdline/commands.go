package cmdline

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
)

// CheckSubcommand returns an error if args names an unknown subcommand of a command group. Cobra
// would print the group's help and exit with status 0, so a script would not notice the mistake.
func CheckSubcommand(root *cobra.Command, args []string) error {
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd(args...)
	cmd, rest, _ := root.Find(args) // the only error is an unknown top-level command
	if !cmd.HasSubCommands() || cmd.Runnable() && cmd.ValidateArgs([]string{""}) == nil {
		return nil
	}
	// Ignore unknown flags, because they may belong to the subcommand that the user intended.
	cmd.FParseErrWhitelist.UnknownFlags = true
	err := cmd.ParseFlags(rest)
	cmd.FParseErrWhitelist.UnknownFlags = false
	name := cmd.Flags().Arg(0)
	if err != nil || cmd.Flags().NArg() == 0 || strings.HasPrefix(name, cobra.ShellCompRequestCmd) {
		return nil //nolint:nilerr // cobra handles these cases
	}
	if near := suggestCommand(cmd, name); near != nil {
		return fmt.Errorf("unknown command %q; did you mean %q?", cmd.CommandPath()+" "+name, near.CommandPath())
	}
	return fmt.Errorf("unknown command %q; see %q", cmd.CommandPath()+" "+name, cmd.CommandPath()+" --help")
}

// commandSynonyms groups the verbs that different tools use for the same action.
var commandSynonyms = [][]string{
	{"list", "ls"}, {"create", "add", "new", "make"}, {"delete", "remove", "rm", "del"}, {"show", "status", "info", "get", "describe"},
}

// suggestCommand returns the command that the user probably meant when typing name, or nil. It
// searches the subcommands of group for a synonym and then for a similar name. If neither exists,
// it searches the deeper levels for a unique exact match.
func suggestCommand(group *cobra.Command, name string) *cobra.Command {
	if len(name) > maxSuggestionInput {
		return nil
	}
	name = strings.ToLower(name)
	level := visibleSubcommands(group)
	var best *cobra.Command
	bestEdits := 1 + (len(name)+1)/3 // one edit per three letters
	for _, cmd := range level {
		edits := EditDistance(name, cmd.Name())
		if slices.ContainsFunc(commandSynonyms, func(verbs []string) bool { return slices.Contains(verbs, name) && slices.Contains(verbs, cmd.Name()) }) {
			edits = 0
		} else if len(name) > 1 && strings.HasPrefix(cmd.Name(), name) {
			edits = min(edits, 1)
		}
		if edits < bestEdits {
			best, bestEdits = cmd, edits
		}
	}
	for best == nil && len(level) > 0 {
		level = visibleSubcommands(level...)
		switch named := slices.DeleteFunc(slices.Clone(level), func(c *cobra.Command) bool { return c.Name() != name }); {
		case len(named) == 1:
			return named[0]
		case len(named) > 1:
			return nil
		}
	}
	return best
}

func visibleSubcommands(groups ...*cobra.Command) (all []*cobra.Command) {
	for _, group := range groups {
		all = append(all, group.Commands()...)
	}
	return slices.DeleteFunc(all, func(c *cobra.Command) bool { return c.Hidden })
}

// argumentError reports a missing or unexpected positional argument.
type argumentError struct{ problem, usage string }

func (e *argumentError) Error() string { return e.problem + "; usage: " + e.usage }

// CheckArguments makes cmd and its subcommands check their positional arguments against their usage
// line, so a command needs Args only for another rule. The errors name the missing or unexpected
// arguments, while cobra's own errors report only the argument count.
func CheckArguments(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		CheckArguments(sub)
	}
	if !cmd.HasParent() { // see CheckSubcommand
		return
	}
	check := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if check == nil {
			return CheckArgumentCount(cmd, cmd.Use, args)
		}
		err := check(cmd, args)
		if err == nil || errors.As(err, new(ExitStatus)) || errors.As(err, new(*argumentError)) {
			return err
		}
		if named := CheckArgumentCount(cmd, cmd.Use, args); named != nil {
			return named
		}
		return err
	}
}

// CheckArgumentCount returns an *argumentError if args does not match usageLine. In usageLine,
// [NAME] is optional and NAME... can be repeated. The positional arguments end at the first flag
// that takes a value.
func CheckArgumentCount(cmd *cobra.Command, usageLine string, args []string) error {
	_, operands, _ := strings.Cut(usageLine, " ")
	var required []string
	allowed := 0
	for word := range strings.FieldsSeq(operands) {
		if word == "--root" { // takes no value
			continue
		}
		if strings.HasPrefix(word, "-") {
			break
		}
		if allowed++; strings.Contains(word, "...") {
			allowed += len(args)
		}
		if !strings.HasPrefix(word, "[") {
			required = append(required, strings.TrimSuffix(word, "..."))
		}
	}
	usage := strings.TrimSpace(cmd.CommandPath() + " " + operands)
	switch missing := required[min(len(args), len(required)):]; {
	case len(missing) == 1:
		return &argumentError{"missing argument " + missing[0], usage}
	case len(missing) > 1:
		return &argumentError{"missing arguments " + strings.Join(missing, " and "), usage}
	case len(args) > allowed:
		return &argumentError{fmt.Sprintf("unexpected argument %q", args[allowed]), usage}
	}
	return nil
}

// ExitStatus is an error that sets the command's exit status, so that scripts can distinguish a
// particular outcome from a general failure. No error message is printed for it.
type ExitStatus int

// Error implements error.
func (e ExitStatus) Error() string { return "exit status " + strconv.Itoa(int(e)) }

// Group returns a command that only groups subcommands.
func Group(use, short, long, example string, subcommands ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: use, Short: short, Long: long, Example: example}
	cmd.AddCommand(subcommands...)
	return cmd
}

// ExitIncomplete is the exit status of a command that finished, but could not process some objects.
const ExitIncomplete ExitStatus = 1

// RequireFlags marks the named flags of cmd as required.
func RequireFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		_ = cmd.MarkFlagRequired(name) // fails only if the flag is not defined
	}
}
