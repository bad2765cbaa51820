package diagnosticcmd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/diagnostics"
	"holdfast/internal/quantity"
)

func newSpeedtestCmd(cli *session.CLI) *cobra.Command {
	var options diagnostics.Options
	cmd := &cobra.Command{
		Use:   "speedtest",
		Short: "Measure drives, network, PUT and GET, and name the bottleneck",
		Long: `Measures each node's CPU, each drive, the network between the nodes, and PUT and GET on all nodes at
once. It then names the component that is much slower than its peers, or else the resource that
limits PUT.

The test takes about four times --duration, and slows clients down while it runs. Only one test
runs at a time. Its data belongs to no bucket and is deleted, even if you interrupt the command.
Drives that are nearly full are skipped.

PUT and GET run inside the nodes, so they do not include HTTP or the network to your clients.`,
		Example: "  holdfast admin speedtest\n  holdfast admin speedtest --size 64KiB --concurrency 32",
	}
	cmdline.DurationVar(cmd.Flags(), &options.Duration, "duration", 5*time.Second, "length of each measurement, at most 15s")
	size := cmd.Flags().String("size", "4MiB", "object `size`, from 16KiB to 64MiB")
	cmd.Flags().IntVar(&options.Concurrency, "concurrency", 8, "requests in flight per node, at most 64")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) (err error) {
		if options.ObjectSize, err = quantity.ParseBytes(*size); err != nil {
			return fmt.Errorf("--size: %w", err)
		}
		if err := options.Validate(); err != nil {
			return fmt.Errorf("--%w", err)
		}
		return speedtest(ctx, s, options)
	})
}

// speedtest runs the steps and prints the report. If a step fails, it prints the results of the
// earlier steps.
func speedtest(ctx context.Context, s *session.Session, o diagnostics.Options) error {
	request := admin.SpeedtestStep{Run: rand.Text(), Milliseconds: o.Duration.Milliseconds(), Size: o.ObjectSize, Concurrency: int64(o.Concurrency)}
	subjects := map[diagnostics.Step]string{
		diagnostics.StepCPU: "the CPUs", diagnostics.StepDrives: "the drives", diagnostics.StepNetwork: "the network", diagnostics.StepObjects: "PUT and GET",
	}
	var report diagnostics.Report
	var err error
	line, steps := s.NewProgressLine(), diagnostics.Steps()
	for i, step := range steps {
		request.Step = string(step)
		var result diagnostics.Report
		stop := line.ShowElapsed(fmt.Sprintf("Step %d of %d: measuring %s", i+1, len(steps), subjects[step]))
		result, err = admin.RunSpeedtestStep.Call(ctx, s.Client, request)
		if stop(); err != nil {
			break
		}
		report.Add(result)
	}
	line.Finish()
	switch {
	case ctx.Err() != nil:
		return errors.New("speed test interrupted; the test data will be deleted automatically")
	case err != nil && (s.JSON || len(report.CPUs) == 0):
		return err
	case s.JSON:
		return s.PrintJSON(struct {
			diagnostics.Report
			Bottlenecks []diagnostics.Bottleneck `json:"bottlenecks"`
		}{report, append([]diagnostics.Bottleneck{}, report.Bottlenecks()...)})
	}
	PrintSpeedtest(s.Out, &report)
	return err
}

// PrintSpeedtest prints the measurements and the bottlenecks of a report.
func PrintSpeedtest(w *display.Screen, r *diagnostics.Report) {
	for _, t := range []*display.Table{driveSpeedTable(r), linkSpeedTable(r), nodeSpeedTable(r)} {
		if len(t.Rows) > 0 {
			fmt.Fprintln(w)
			t.Print(w)
		}
	}
	fmt.Fprintln(w)
	if o := r.Objects; o != nil {
		fmt.Fprintf(w, "%-12sPUT %s, GET %s\n", "Cluster", formatMeasuredRate(o.Put), formatMeasuredRate(o.Get))
	}
	for _, s := range r.Skipped {
		w.PrintField("Skipped", s.Subject+": "+s.Reason)
	}
	found := r.Bottlenecks()
	for _, b := range found {
		w.PrintField("Bottleneck", b.Message)
	}
	if len(found) == 0 {
		w.PrintField("Bottleneck", "unknown, because PUT and GET were not measured")
	}
}

func formatMeasuredRate(rate int64) string {
	if rate == 0 {
		return "-"
	}
	return display.Rate(rate)
}

func formatMeasuredLatency(d time.Duration) string {
	if d == 0 {
		return "-"
	}
	return diagnostics.FormatLatency(d)
}

func driveSpeedTable(r *diagnostics.Report) *display.Table {
	t := display.NewTable("DRIVE", ">WRITE", ">READ", ">SYNC", "ERROR")
	for _, d := range r.Drives {
		t.AddRow(d.Name(), formatMeasuredRate(d.Write), formatMeasuredRate(d.Read), formatMeasuredLatency(d.Sync), display.OrDash(d.Error))
	}
	return t
}

// linkSpeedTable returns a table of the network links between nodes. It omits working links whose
// rate was not measured, because a large cluster has thousands of them.
func linkSpeedTable(r *diagnostics.Report) *display.Table {
	t := display.NewTable("FROM", "TO", ">RATE", ">ROUND TRIP", "ERROR")
	for _, l := range r.Links {
		if l.Rate > 0 || l.Error != "" {
			t.AddRow(l.From, l.To, formatMeasuredRate(l.Rate), formatMeasuredLatency(l.RoundTrip), display.OrDash(l.Error))
		}
	}
	return t
}

func nodeSpeedTable(r *diagnostics.Report) *display.Table {
	t := display.NewTable("NODE", ">MD5", ">PUT", ">PUT TIME", ">COMMIT", ">CPU BUSY", ">GET", ">GET TIME", "ERROR")
	for _, c := range r.CPUs {
		n, busy := diagnostics.NodeRequests{Error: c.Error}, "-"
		if r.Objects != nil {
			if i := slices.IndexFunc(r.Objects.Nodes, func(n diagnostics.NodeRequests) bool { return n.Node == c.Node }); i >= 0 {
				n = r.Objects.Nodes[i]
				busy = fmt.Sprintf("%.0f%%", 100*n.CPUBusy)
			}
		}
		t.AddRow(c.Node, formatMeasuredRate(c.Rate),
			formatMeasuredRate(quantity.PerSecond(n.Put.Bytes, n.Put.Elapsed)), formatMeasuredLatency(n.Put.Median), formatMeasuredLatency(n.Commit), busy,
			formatMeasuredRate(quantity.PerSecond(n.Get.Bytes, n.Get.Elapsed)), formatMeasuredLatency(n.Get.Median), display.OrDash(n.Error))
	}
	return t
}
