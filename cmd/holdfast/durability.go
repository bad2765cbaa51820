package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/erasure/durability"
)

// defaultSchemes lists the schemes that are shown if --scheme is not set.
const defaultSchemes = "2+2,4+2,6+2,5+3,8+3,8+4,12+4,16+4"

func newDurabilityCmd() *cobra.Command {
	var schemes string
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

Set --repair-time to the server's --repair-after (default 15m) plus the time that the cluster needs
to rebuild one drive.`,
		Example: `  holdfast durability --scheme 8+4 --drives 48 --nodes 8
  holdfast durability --drives 16 --nodes 4 --node-afr 0.5 --repair-time 6h
  holdfast durability --scheme 4+2 --drives 6 --afr 5 --repair-time 48h`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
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
	durationVar(f, &c.Repair, "repair-time", 12*time.Hour, "time from a failure until redundancy is restored")
	f.Float64Var(&c.Objects, "objects", 1e8, "`number` of objects larger than 8 KiB")
	return cmd
}

func printDurability(w io.Writer, c durability.Cluster, schemes string) error {
	t := newTable("SCHEME", ">OVERHEAD", ">TOLERATES", ">LOSS PER OBJECT AND YEAR", ">NINES", ">LOSS OF ANY OBJECT PER YEAR")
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
		t.addRow(c.Scheme.String(), fmt.Sprintf("%.2fx", float64(n)/float64(c.Scheme.K)), pluralize(c.Scheme.M, "drive"),
			fmt.Sprintf("%.1e", e.Object), fmt.Sprintf("%.0f", math.Floor(-math.Log10(e.Object))), fmt.Sprintf("%.1e", e.Any))
	}
	if len(t.rows) == 0 {
		return errors.New("too few drives for the default schemes; specify one with --scheme")
	}
	if err := t.write(w); err != nil {
		return err
	}
	nodes := ""
	if c.NodeAFR > 0 {
		nodes = fmt.Sprintf(", of nodes %.3g%%", 100*c.NodeAFR)
	}
	_, err := fmt.Fprintf(w, "\nAssumptions: %s on %s, %.0e objects; annual failure rate of drives %.3g%%%s; repair time %s.\n",
		pluralize(c.Drives, "drive"), pluralize(c.Nodes, "node"), c.Objects, 100*c.AFR, nodes, c.Repair)
	return err
}
