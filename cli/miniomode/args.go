package miniomode

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"holdfast/cli/cmdline"
)

const serverCommand = "server"

// ProgramArgs returns the arguments in argv, which has the format of os.Args. If the program is
// called minio and runs a server, the result also turns the mode on.
func ProgramArgs(argv []string) []string {
	args := trimProgramName(argv[1:])
	if filepath.Base(argv[0]) == "minio" && findServerCommand(args) >= 0 {
		return slices.Concat([]string{"--" + Flag}, args)
	}
	return args
}

// TranslateArgs replaces MinIO's flags with their equivalents if args runs a server in the mode.
func TranslateArgs(args []string) []string {
	args = trimProgramName(args)
	at := findServerCommand(args)
	if at < 0 || !isRequested(args) {
		return args
	}
	// A later flag overrides an earlier one, so the equivalents precede the flags that the user wrote.
	equivalents, rest := []string{serverCommand}, []string{}
	for args = slices.Concat(args[:at], args[at+1:]); len(args) > 0; args = args[1:] {
		name, value, hasValue := splitFlag(args[0])
		on, err := cmdline.ParseBool(value)
		on = on || err != nil
		switch {
		case name == "quiet" && on:
			equivalents = append(equivalents, "--log-level=warn")
		case name == "json" && on:
			equivalents = append(equivalents, "--log-format=json")
		case slices.Contains([]string{"quiet", "json", "anonymous", "compat", "no-compat"}, name):
		case (name == "config-dir" || name == "C") && (hasValue || len(args) > 1):
			if !hasValue {
				args, value = args[1:], args[1]
			}
			// MinIO uses the directory only to find certificates.
			if dir := filepath.Join(value, "certs"); hasCertificate(dir) {
				equivalents = append(equivalents, "--certs-dir="+dir)
			}
		case name == "S":
			rest = append(rest, "--certs-dir"+strings.TrimLeft(args[0], "-")[1:])
		case len(name) > 1: // MinIO also accepts long flags with one dash
			rest = append(rest, "--"+strings.TrimLeft(args[0], "-"))
		default:
			rest = append(rest, args[0])
		}
	}
	return append(equivalents, rest...)
}

// trimProgramName removes the leading "minio" from a server's arguments. MinIO's image accepts the
// command with or without the program name.
func trimProgramName(args []string) []string {
	if len(args) > 1 && args[0] == "minio" && findServerCommand(args[1:]) >= 0 {
		return args[1:]
	}
	return args
}

// findServerCommand returns the index of the server command in args, or -1 if args runs another
// command. MinIO accepts flags before the command.
func findServerCommand(args []string) int {
	for i := 0; i < len(args); i++ {
		name, _, hasValue := splitFlag(args[i])
		switch {
		case args[i] == serverCommand:
			return i
		case name == "":
			return -1
		case !hasValue && slices.Contains([]string{"certs-dir", "S", "config-dir", "C"}, name):
			i++
		}
	}
	return -1
}

// isRequested reports whether args or the environment turns the mode on.
func isRequested(args []string) bool {
	text := cmdline.Unquote(os.Getenv(cmdline.EnvName(Flag)))
	for _, arg := range args {
		if name, value, hasValue := splitFlag(arg); name == Flag && hasValue {
			text = value
		} else if name == Flag {
			text = "true"
		}
	}
	on, err := cmdline.ParseBool(text)
	return on && err == nil
}

// splitFlag splits an argument of the form --NAME[=VALUE]. The name is empty if arg is not a flag.
func splitFlag(arg string) (name, value string, hasValue bool) {
	if !strings.HasPrefix(arg, "-") {
		return "", "", false
	}
	return strings.Cut(strings.TrimLeft(arg, "-"), "=")
}
