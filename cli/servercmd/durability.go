package servercmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/erasure/durability"
	"holdfast/internal/quantity"
)

// defaultSchemes lists the schemes that are shown if --scheme is not set.
const defaultSchemes = "2+2,4+2,6+2,5+3,8+3,8+4,12+4,16+4"

// NewDurabilityCmd returns "holdfast durability".
func NewDurabilityCmd() *cobra.Command {
	var schemes, driveSize, repairRate string
	var afr, nodeAFR float64
	c := durability.Cluster{}
	cmd := &cobra.Command{
		Use:   "durability",
		Short: "Estimate the annual risk of data loss for each scheme",
		Long: `Estimates the probability that more drives fail than a scheme tolerates before their data is
rebuilt. It prints the risk of losing a given object and the risk of losing any object.

The model assumes that drives fail independently, as do whole nodes if --node-afr is set. It does
not cover human error, software bugs or site failures, which are more likely than most of the
results. Drives in data centers fail at a rate of 1 to 2% per year.

The repair time is the server's default --repair-after of 15 minutes, plus the time to rebuild
--drive-size at --repair-rate. The default rate was measured on simulated hard disks. Use the rate
that "holdfast admin repair status" shows during a rebuild, or set --repair-time.`,
		Example: `  holdfast durability --scheme 8+4 --drives 48 --nodes 8
  holdfast durability --drives 16 --nodes 4 --node-afr 0.5 --drive-size 4TB --repair-rate 200MB
  holdfast durability --scheme 4+2 --drives 6 --afr 5 --repair-time 48h`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !cmd.Flags().Changed("repair-time") {
				var err error
				if c.Repair, err = estimateRepairTime(driveSize, repairRate); err != nil {
					return err
				}
			}
			c.Nodes = cmp.Or(c.Nodes, c.Drives)
			c.AFR, c.NodeAFR = afr/100, nodeAFR/100
			return printDurability(cmd.OutOrStdout(), c, schemes)
		},
	}
	f := cmd.Flags()
	f.StringVar(&schemes, "scheme", defaultSchemes, "comma-separated list of schemes (data+parity shards), for example 8+4")
	f.IntVar(&c.Drives, "drives", 24, "`number` of drives in the cluster")
	f.IntVar(&c.Nodes, "nodes", 0, "`number` of nodes (default: one per drive)")
	f.Float64Var(&afr, "afr", 1.5, "annual failure rate of drives, in `percent`")
	f.Float64Var(&nodeAFR, "node-afr", 0, "annual rate at which nodes are lost with all their drives, in `percent`")
	cmdline.DurationVar(f, &c.Repair, "repair-time", 0, "time from a failure until redundancy is restored (default: from --drive-size and --repair-rate)")
	f.StringVar(&driveSize, "drive-size", "16TB", "`size` of the data on one drive")
	f.StringVar(&repairRate, "repair-rate", "25MB", "`size` that the cluster rebuilds per second")
	f.Float64Var(&c.Objects, "objects", 1e8, "`number` of objects larger than 8 KiB")
	return cmd
}

// estimateRepairTime returns the time from the failure of a drive until its data has been rebuilt.
func estimateRepairTime(driveSize, repairRate string) (time.Duration, error) {
	const repairAfter, century = 15 * time.Minute, 100 * 365 * 24 * time.Hour
	size, err := quantity.ParseBytes(driveSize)
	if err != nil {
		return 0, fmt.Errorf("--drive-size: %w", err)
	}
	rate, err := quantity.ParseBytes(strings.TrimSuffix(repairRate, "/s"))
	if err != nil {
		return 0, fmt.Errorf("--repair-rate: %w", err)
	}
	if rate == 0 || size/rate > int64(century/time.Second) {
		return 0, fmt.Errorf("--repair-rate %s is too low; use a rate such as 25MB", repairRate)
	}
	return (repairAfter + time.Duration(size/rate)*time.Second).Round(time.Minute), nil
}

func printDurability(out io.Writer, c durability.Cluster, schemes string) error {
	t := display.NewTable("SCHEME", ">OVERHEAD", ">TOLERATES", ">LOSS PER OBJECT AND YEAR", ">NINES", ">LOSS OF ANY OBJECT PER YEAR")
	for text := range strings.SplitSeq(schemes, ",") {
		var err error
		if c.Scheme, err = parseScheme(text); err != nil {
			return err
		}
		n := c.Scheme.K + c.Scheme.M
		if n > c.Drives && schemes == defaultSchemes {
			continue
		}
		e, err := c.Estimate()
		if err != nil {
			return err
		}
		t.AddRow(c.Scheme.String(), fmt.Sprintf("%.2fx", float64(n)/float64(c.Scheme.K)), display.Plural(c.Scheme.M, "drive"),
			fmt.Sprintf("%.1e", e.Object), fmt.Sprintf("%.0f", math.Floor(-math.Log10(e.Object))), fmt.Sprintf("%.1e", e.Any))
	}
	if len(t.Rows) == 0 {
		return errors.New("too few drives for the default erasure coding schemes; specify a scheme with --scheme")
	}
	w := display.NewScreen(out)
	t.Print(w)
	nodes := ""
	if c.NodeAFR > 0 {
		nodes = fmt.Sprintf(", of nodes %.3g%%", 100*c.NodeAFR)
	}
	_, err := fmt.Fprintf(w, "\nAssumptions: %s on %s, %.0e objects; annual failure rate of drives %.3g%%%s; repair time %s.\n",
		display.Plural(c.Drives, "drive"), display.Plural(c.Nodes, "node"), c.Objects, 100*c.AFR, nodes, c.Repair)
	return err
}
