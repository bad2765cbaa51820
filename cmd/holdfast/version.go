package main

import (
	"cmp"
	"fmt"
	"runtime"

	"github.com/spf13/cobra"

	"holdfast/internal/release"
)

// version can be set with a linker flag to override the version from package release.
var version string

func versionString() string { return cmp.Or(version, release.FullVersion()) }

// versionLine returns the output of "holdfast version" and "holdfast --version".
func versionLine() string {
	return fmt.Sprintf("holdfast %s %s %s/%s", versionString(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}

func newVersionCmd() *cobra.Command {
	return &cobra.Command{
		Use:     "version",
		Short:   "Print the version",
		Example: "  holdfast version",
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := fmt.Fprintln(cmd.OutOrStdout(), versionLine())
			return err
		},
	}
}
