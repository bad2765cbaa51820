package diagnosticcmd

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/operations"
	"holdfast/internal/latency"
	"holdfast/internal/trace"
)

// traceOptions holds the flags of "admin trace".
type traceOptions struct {
	admin.TraceFilter
	duration time.Duration
	since    string
}

func newTraceCmd(cli *session.CLI) *cobra.Command {
	var o traceOptions
	cmd := &cobra.Command{
		Use:   "trace",
		Short: "Show the requests of all nodes as they finish, and where their time went",
		Long: `Shows the S3, IAM and STS requests of all nodes as they finish, until you press Ctrl-C. It then
prints a summary. A denied request shows the denied action. The time of an S3 request is split into:

  memory         waiting for buffers that other requests hold
  authorization  checking the signature and the policies
  metadata       queries and commits; names the leader if it is another node
  drives         waiting for shards; names the slowest drive
  client         waiting for the client to send or receive the body
  other          computation, waiting for a CPU, and calls to a KMS

With --since, the command instead shows a sample of the slow and failed requests of the last hour.

` + cmdline.TimeArgHelp,
		Example: `  holdfast admin trace --errors
  holdfast admin trace --slower-than 200ms --for 10s
  holdfast admin trace --since 15m --bucket photos
  holdfast admin trace --user ann --json | jq 'select(.type == "request")'`,
	}
	flags := cmd.Flags()
	cmdline.BoolVar(flags, &o.Errors, "errors", false, "only show failed and denied requests")
	cmdline.DurationVar(flags, &o.SlowerThan, "slower-than", 0, "only show requests that took at least this long, such as 200ms")
	flags.StringVar(&o.Bucket, "bucket", "", "only show requests for this `bucket`")
	flags.StringVar(&o.User, "user", "", "only show requests by this user: `name`, ARN, OIDC subject, or access key (including its sessions)")
	cmdline.DurationVar(flags, &o.duration, "for", 0, "stop after this long")
	flags.StringVar(&o.since, "since", "", "show retained requests from this `time` on, and exit")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		o.Bucket = strings.TrimSuffix(strings.TrimPrefix(strings.TrimSpace(o.Bucket), "s3://"), "/")
		o.User = strings.TrimSpace(o.User)
		switch {
		case o.SlowerThan < 0 || o.duration < 0:
			return errors.New("--slower-than and --for must not be negative")
		case o.since == "":
			return followTrace(ctx, s, &o)
		case o.duration > 0:
			return errors.New("--since and --for cannot be used together")
		}
		return showRecentRequests(ctx, s, &o)
	})
}

func showRecentRequests(ctx context.Context, s *session.Session, o *traceOptions) error {
	since, err := cmdline.ParseTimeArg(o.since, time.Now())
	if err != nil {
		return fmt.Errorf("--since: %w", err)
	}
	search := admin.TraceSearch{TraceFilter: o.TraceFilter, TimeRange: admin.TimeRange{Since: since}}
	return session.Show(ctx, s, admin.ListRecentRequests, search, func(w *display.Screen, found operations.RecentRequests) {
		for i := range found.Requests {
			fmt.Fprintln(w, formatTraceEntry(&found.Requests[i]))
		}
		fmt.Fprintf(s.Prompt.Out, "%s. Nodes retain only a few slow and failed requests for every 10 seconds of the last hour.\n",
			display.Plural(len(found.Requests), "request"))
		if found.More {
			fmt.Fprintln(s.Prompt.Out, "Older requests were omitted; add a filter to see them.")
		}
		printMissingNodes(s.Prompt.Out, found.Missing)
	})
}

func printMissingNodes(w io.Writer, missing []operations.MissingNode) {
	for _, m := range missing {
		fmt.Fprintln(w, display.Printable("Requests to node "+m.Node+" are missing: "+m.Reason+"."))
	}
}

// errHeartbeatTimeout is the error for a trace that has stopped receiving heartbeats.
var errHeartbeatTimeout = errors.New("the node stopped responding; set --endpoint to another node")

// followTrace prints events until ctx is done, --for has elapsed or the server ends the stream.
func followTrace(ctx context.Context, s *session.Session, o *traceOptions) error {
	request, err := admin.Trace.Encode(o.TraceFilter)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watchdog := time.AfterFunc(session.GetTimeout, func() { cancel(errHeartbeatTimeout) })
	defer watchdog.Stop()
	body, err := s.Client.OpenStream(ctx, request)
	if err == nil {
		defer body.Close()
		if o.duration > 0 {
			defer time.AfterFunc(o.duration, func() { cancel(nil) }).Stop()
		}
		summary := traceSummary{drives: map[string]time.Duration{}}
		err = readTraceEvents(body, func(line []byte, e *operations.TraceEvent) error {
			watchdog.Stop() // a blocked terminal is not the node's fault
			defer watchdog.Reset(session.GetTimeout)
			summary.add(e)
			return printTraceEvent(s, line, e)
		})
		if !s.JSON {
			summary.print(s.Prompt.Out)
		}
	}
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errHeartbeatTimeout):
		return cause
	case cause != nil:
		return nil
	}
	return err
}

// maxTraceLine is the maximum length in bytes of a line of the trace.
const maxTraceLine = 1 << 20

// readTraceEvents calls fn for each event in r. It always returns a non-nil error, because a trace
// stream is not expected to end.
func readTraceEvents(r io.Reader, fn func(line []byte, e *operations.TraceEvent) error) error {
	lines := bufio.NewScanner(r)
	lines.Buffer(nil, maxTraceLine)
	for lines.Scan() {
		var e operations.TraceEvent
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return fmt.Errorf("the trace was interrupted: %w", cmp.Or(lines.Err(), err))
		}
		if err := fn(lines.Bytes(), &e); err != nil {
			return err
		}
		if e.Type == operations.TraceEnd {
			return errors.New("the trace ended: " + display.Printable(e.Message))
		}
	}
	return fmt.Errorf("the trace was interrupted: %w", cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}

func printTraceEvent(s *session.Session, line []byte, e *operations.TraceEvent) (err error) {
	switch {
	case e.Type == operations.TraceHeartbeat:
	case s.JSON:
		_, err = fmt.Fprintf(s.Out, "%s\n", line)
	case e.Type == operations.TraceRequest && e.Entry != nil:
		_, err = fmt.Fprintln(s.Out, formatTraceEntry(e.Entry))
	case e.Type == operations.TraceDropped:
		fmt.Fprintf(s.Prompt.Out, "Dropped %s because the output is too slow; add a filter.\n", display.Plural(e.Dropped, "request"))
	case e.Type == operations.TraceNodes:
		fmt.Fprintf(s.Prompt.Out, "Tracing %s. Press Ctrl-C to stop.\n", display.Printable(strings.Join(e.Nodes, ", ")))
		printMissingNodes(s.Prompt.Out, e.Missing)
	}
	return err
}

// formatTraceEntry formats a request as a single line. The object name comes last, so that a
// crafted name cannot be mistaken for other fields.
func formatTraceEntry(e *trace.Entry) string {
	var details []string
	if e.MissingAction != "" {
		details = append(details, "denied "+e.MissingAction)
	}
	for _, text := range []string{e.Phases.String(), e.Cause} {
		if text != "" {
			details = append(details, text)
		}
	}
	fields := []string{
		e.Time.Local().Format("15:04:05.000"), e.Node, display.OrDash(e.RequestID), fmt.Sprintf("%7s", latency.Round(e.Duration)),
		strings.TrimSpace(strconv.Itoa(e.Status) + " " + e.Error), e.Operation, e.User,
	}
	if len(details) > 0 {
		fields = append(fields, "["+strings.Join(details, "; ")+"]")
	}
	switch {
	case e.Object != "":
		fields = append(fields, e.Bucket+"/"+e.Object)
	case e.Bucket != "":
		fields = append(fields, e.Bucket)
	}
	return display.Printable(strings.Join(fields, "  "))
}

// traceSummary accumulates statistics about the requests in a trace.
type traceSummary struct {
	requests, failed, dropped int64
	phases                    trace.Phases
	drives                    map[string]time.Duration // Phases.Drives, by the name of the slowest drive
}

func (t *traceSummary) add(e *operations.TraceEvent) {
	if t.dropped += e.Dropped; e.Entry == nil {
		return
	}
	if t.requests++; e.Failed() {
		t.failed++
	}
	p, sum := e.Phases, &t.phases
	if p == nil {
		return
	}
	sum.Memory, sum.Authorization, sum.Metadata = sum.Memory+p.Memory, sum.Authorization+p.Authorization, sum.Metadata+p.Metadata
	sum.Drives, sum.Client, sum.Other = sum.Drives+p.Drives, sum.Client+p.Client, sum.Other+p.Other
	if d := p.SlowestDrive; d != nil {
		t.drives[d.Name()] += p.Drives
		if sum.SlowestDrive == nil || t.drives[d.Name()] > sum.SlowestDrive.Duration {
			sum.SlowestDrive = &trace.DriveCall{ID: d.ID, Node: d.Node, Path: d.Path, Duration: t.drives[d.Name()]}
		}
	}
}

func (t *traceSummary) print(w io.Writer) {
	fmt.Fprintf(w, "\n%s, %s failed", display.Plural(t.requests, "request"), display.Count(t.failed))
	if t.dropped > 0 {
		fmt.Fprintf(w, ", %s more dropped", display.Count(t.dropped))
	}
	if phases := t.phases.String(); phases != "" {
		fmt.Fprintf(w, ". Total time: %s", display.Printable(phases))
	}
	fmt.Fprintln(w, ".")
}
