package local

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/internal/secret"
)

// kubernetesPattern matches the environment variables that Kubernetes injects into every container
// when a service is named holdfast or minio, with or without a suffix.
const kubernetesPattern = `^(HOLDFAST|MINIO)_(.+_)?(SERVICE_(HOST|PORT(_.+)?)|PORT_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)$`

// EnvWarnings checks environ, which has the format of os.Environ. It returns a warning for each
// unknown HOLDFAST_ or MINIO_ variable, and a warning if the root password is enclosed in quotes.
// The warnings never include values, which may be secret. If typosOnly is set, an unknown variable
// is reported only if it resembles a known one.
func EnvWarnings(root *cobra.Command, environ []string, typosOnly bool) []string {
	known := knownEnvVars(root)
	kubernetes := regexp.MustCompile(kubernetesPattern)
	var all []string
	for _, v := range environ {
		name, value, _ := strings.Cut(v, "=")
		if name == secret.EnvPassword && cmdline.Unquote(value) != strings.TrimSpace(value) {
			all = append(all, name+" is in quotes, which become part of the password; remove them (\"docker run --env-file\" does not strip quotes)")
		}
		service := strings.HasSuffix(name, "_PORT") && strings.Contains(value, "://") // also injected by Kubernetes
		if service || kubernetes.MatchString(name) {
			continue
		}
		if text := minioEnvWarning(name); text != "" && value != "" && !typosOnly {
			all = append(all, text)
		}
		if !strings.HasPrefix(name, cmdline.EnvPrefix) || slices.Contains(known, name) {
			continue
		}
		text := "unknown environment variable " + name + " is ignored"
		near := cmdline.ClosestName(name, known)
		if near != "" {
			text += "; did you mean " + near + "?"
		} else if typosOnly {
			continue
		}
		all = append(all, text)
	}
	slices.Sort(all)
	return all
}

// knownEnvVars returns the names of the environment variables that the subcommands of root read.
func knownEnvVars(root *cobra.Command) []string {
	names := []string{secret.EnvUser, secret.EnvPassword, EnvSecret}
	add := func(f *pflag.Flag) {
		if f.Name != "help" { // cobra adds this flag to the command that runs
			names = append(names, cmdline.EnvName(f.Name))
		}
	}
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "server", "dev":
			cmd.Flags().VisitAll(add)
		case "admin":
			cmd.PersistentFlags().VisitAll(add)
		}
	}
	return names
}
