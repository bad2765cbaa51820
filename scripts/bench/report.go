package main

import (
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// sample holds the raw result of one measurement.
type sample struct {
	Operations   int64   `json:"operations"`
	Bytes        int64   `json:"bytes"`
	Entries      int64   `json:"entries"` // objects accessed or keys listed
	Seconds      float64 `json:"seconds"`
	Rate         float64 `json:"rate"` // in the case's unit; set by addSample
	ServerCPU    float64 `json:"server_cpu_seconds"`
	ClientCPU    float64 `json:"client_cpu_seconds"`
	OtherCPU     float64 `json:"other_cpu_seconds"` // used by all other processes
	P50ms        float64 `json:"p50_ms"`
	P99ms        float64 `json:"p99_ms"`
	ResidentMiB  float64 `json:"peak_resident_mib"`
	AnonymousMiB float64 `json:"peak_anonymous_mib"`
}

// metrics holds the derived values that are compared between targets.
type metrics struct {
	Rate         float64 `json:"rate"`       // in the case's unit
	ServerCPU    float64 `json:"server_cpu"` // in the case's CPU unit
	ClientCPU    float64 `json:"client_cpu"`
	P50ms        float64 `json:"p50_ms"`
	P99ms        float64 `json:"p99_ms"`
	ResidentMiB  float64 `json:"peak_resident_mib"`
	AnonymousMiB float64 `json:"peak_anonymous_mib"`
}

// row holds the results of one case.
type row struct {
	Case    string      `json:"case"`
	Unit    string      `json:"unit"`
	CPUUnit string      `json:"cpu_unit"`
	Rounds  [][]*sample `json:"rounds"`  // indexed by target, then round
	Medians []metrics   `json:"medians"` // indexed by target
	// The ratios are the first target's median divided by the second target's.
	RateRatio float64 `json:"rate_ratio,omitempty"`
	CPURatio  float64 `json:"cpu_ratio,omitempty"`

	k benchCase
}

type idleUsage struct {
	CPUPercent      float64   `json:"cpu_percent"`       // percentage of one core
	CPUPercentNodes []float64 `json:"cpu_percent_nodes"` // CPUPercent for each server process
	ResidentMiB     float64   `json:"resident_mib"`
	AnonymousMiB    float64   `json:"anonymous_mib"`
}

type result struct {
	Date    string       `json:"date"`
	Machine string       `json:"machine"`
	Command []string     `json:"command"`
	Cluster string       `json:"cluster,omitempty"`
	Targets []string     `json:"targets"`
	Rows    []*row       `json:"cases"`
	Idle    []*idleUsage `json:"idle"`
}

func newResult(b *bench) *result {
	r := &result{Date: time.Now().UTC().Format(time.RFC3339), Machine: describeMachine(), Command: redactSecrets(os.Args), Cluster: b.describeCluster(), Idle: make([]*idleUsage, len(b.targets))}
	for _, t := range b.targets {
		r.Targets = append(r.Targets, t.name)
	}
	return r
}

// redactSecrets returns a copy of args in which secret keys are hidden.
func redactSecrets(args []string) []string {
	var out []string
	for i, a := range args {
		if name, _, ok := strings.Cut(a, "="); ok && strings.HasSuffix(name, "secret-key") {
			a = name + "=…"
		} else if i > 0 && strings.HasSuffix(args[i-1], "secret-key") {
			a = "…"
		}
		out = append(out, a)
	}
	return out
}

func describeMachine() string {
	model := "unknown CPU"
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if name, value, _ := strings.Cut(line, ":"); strings.TrimSpace(name) == "model name" {
			model = strings.TrimSpace(value)
			break
		}
	}
	return fmt.Sprintf("%s, %d cores, %s/%s, %s", model, runtime.NumCPU(), runtime.GOOS, runtime.GOARCH, runtime.Version())
}

// addSample records a measurement and updates the medians of its case.
func (r *result) addSample(bc benchCase, target int, s *sample) {
	at := slices.IndexFunc(r.Rows, func(w *row) bool { return w.Case == bc.name })
	if at < 0 {
		at = len(r.Rows)
		unit, cpu := bc.units()
		r.Rows = append(r.Rows, &row{Case: bc.name, Unit: unit, CPUUnit: cpu, k: bc,
			Rounds: make([][]*sample, len(r.Targets)), Medians: make([]metrics, len(r.Targets))})
	}
	w := r.Rows[at]
	s.Rate = s.metrics(bc).Rate
	w.Rounds[target] = append(w.Rounds[target], s)
	medianOf := func(f func(metrics) float64) float64 {
		var all []float64
		for _, s := range w.Rounds[target] {
			all = append(all, f(s.metrics(bc)))
		}
		return median(all)
	}
	w.Medians[target] = metrics{
		Rate:         medianOf(func(f metrics) float64 { return f.Rate }),
		ServerCPU:    medianOf(func(f metrics) float64 { return f.ServerCPU }),
		ClientCPU:    medianOf(func(f metrics) float64 { return f.ClientCPU }),
		P50ms:        medianOf(func(f metrics) float64 { return f.P50ms }),
		P99ms:        medianOf(func(f metrics) float64 { return f.P99ms }),
		ResidentMiB:  medianOf(func(f metrics) float64 { return f.ResidentMiB }),
		AnonymousMiB: medianOf(func(f metrics) float64 { return f.AnonymousMiB }),
	}
	if m := w.Medians; len(m) > 1 && m[1].Rate > 0 {
		w.RateRatio = m[0].Rate / m[1].Rate
		if m[1].ServerCPU > 0 {
			w.CPURatio = m[0].ServerCPU / m[1].ServerCPU
		}
	}
}

func median(values []float64) float64 {
	slices.Sort(values)
	n := len(values)
	if n%2 == 1 {
		return values[n/2]
	}
	return (values[n/2-1] + values[n/2]) / 2
}

// units returns the units for the case's rate and CPU cost. Large transfers are measured in bytes,
// listings in keys, and all other cases in operations.
func (c benchCase) units() (rate, cpu string) {
	switch {
	case c.op == opList:
		return "keys/s", "us/key"
	case c.measuresThroughput():
		return "MiB/s", "s/GB"
	}
	return "op/s", "us/op"
}

// measuresThroughput reports whether the case is measured in bytes rather than operations.
func (c benchCase) measuresThroughput() bool {
	return c.size >= 1<<20 && (c.op == opPut || c.op == opGet)
}

func (s *sample) metrics(bc benchCase) metrics {
	work, cpuWork := float64(s.Operations), float64(s.Operations)/1e6
	switch {
	case bc.op == opList:
		work, cpuWork = float64(s.Entries), float64(s.Entries)/1e6
	case bc.measuresThroughput():
		work, cpuWork = float64(s.Bytes)/(1<<20), float64(s.Bytes)/1e9
	}
	return metrics{Rate: work / s.Seconds, ServerCPU: s.ServerCPU / cpuWork, ClientCPU: s.ClientCPU / cpuWork,
		P50ms: s.P50ms, P99ms: s.P99ms, ResidentMiB: s.ResidentMiB, AnonymousMiB: s.AnonymousMiB}
}

// formatProgress formats the sample as a line of progress output.
func (s *sample) formatProgress(bc benchCase) string {
	rate, cpu := bc.units()
	f := s.metrics(bc)
	return fmt.Sprintf("%s %s  server %s %s  p50 %.2f ms  p99 %.2f ms  RSS %.0f MiB", formatNumber(f.Rate), rate, formatNumber(f.ServerCPU), cpu, f.P50ms, f.P99ms, f.ResidentMiB)
}

// maxOtherCores is the maximum acceptable CPU load from other processes, in cores. The report
// prints a warning if it is exceeded. The load includes interrupts and kernel threads.
const maxOtherCores = 0.25

// otherCores returns the median number of cores used by processes other than the client and the
// measured server.
func (r *result) otherCores() float64 {
	var all []float64
	for _, row := range r.Rows {
		for _, samples := range row.Rounds {
			for _, s := range samples {
				all = append(all, s.OtherCPU/s.Seconds)
			}
		}
	}
	return median(all)
}

// formatNumber formats x with zero to two decimals, depending on its magnitude.
func formatNumber(x float64) string {
	switch {
	case x >= 100:
		return fmt.Sprintf("%.0f", x)
	case x >= 10:
		return fmt.Sprintf("%.1f", x)
	}
	return fmt.Sprintf("%.2f", x)
}

// printTable prints the medians. With two targets, it prints both values and their ratio.
func (r *result) printTable(out io.Writer) {
	fmt.Fprintf(out, "%s; %s\n", r.Machine, r.Date)
	if r.Cluster != "" {
		fmt.Fprintf(out, "%s; server CPU and memory are totals over all nodes\n", r.Cluster)
	}
	fmt.Fprintf(out, "medians of alternating rounds")
	if len(r.Targets) > 1 {
		fmt.Fprintf(out, "; %s | %s, ratio of the first to the second", r.Targets[0], r.Targets[1])
	}
	fmt.Fprint(out, "\n\n")
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprintln(w, "case\trate\t\tserver CPU\t\tclient CPU\tp50 ms\tp99 ms\tRSS MiB\tanon MiB\t")
	for _, row := range r.Rows {
		pair := func(f func(metrics) float64) string {
			var all []string
			for _, m := range row.Medians {
				all = append(all, formatNumber(f(m)))
			}
			return strings.Join(all, " | ")
		}
		ratio := func(x float64) string {
			if x == 0 {
				return ""
			}
			return "x" + fmt.Sprintf("%.2f", x)
		}
		fmt.Fprintf(w, "%s\t%s %s\t%s\t%s %s\t%s\t%s\t%s\t%s\t%s\t%s\t\n", row.Case,
			pair(func(f metrics) float64 { return f.Rate }), row.Unit, ratio(row.RateRatio),
			pair(func(f metrics) float64 { return f.ServerCPU }), row.CPUUnit, ratio(row.CPURatio),
			pair(func(f metrics) float64 { return f.ClientCPU }),
			pair(func(f metrics) float64 { return f.P50ms }), pair(func(f metrics) float64 { return f.P99ms }),
			pair(func(f metrics) float64 { return f.ResidentMiB }), pair(func(f metrics) float64 { return f.AnonymousMiB }))
	}
	w.Flush()
	if busy := r.otherCores(); busy > maxOtherCores {
		fmt.Fprintf(out, "\nWARNING: other processes used a median of %.1f cores during the measurements; these results are unreliable.\n", busy)
	}
	for i, idle := range r.Idle {
		if idle != nil {
			fmt.Fprintf(out, "\n%s idle: %.1f %% of a core, RSS %.0f MiB, anonymous %.0f MiB", r.Targets[i], idle.CPUPercent, idle.ResidentMiB, idle.AnonymousMiB)
			if r.Cluster != "" {
				fmt.Fprint(out, "; per node:")
				for _, percent := range idle.CPUPercentNodes {
					fmt.Fprintf(out, " %.1f", percent)
				}
				fmt.Fprint(out, " %")
			}
		}
	}
	fmt.Fprintln(out)
}
