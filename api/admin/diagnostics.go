package admin

import (
	"context"
	"math"
	"time"

	"holdfast/cluster/diagnostics"
	"holdfast/cluster/operations"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
)

// SpeedtestStep is the request of RunSpeedtestStep.
type SpeedtestStep struct {
	Run          string `query:"run"` // identifies the test that the step belongs to
	Step         string `query:"step"`
	Milliseconds int64  `query:"milliseconds,required"`
	Size         int64  `query:"size,required"`
	Concurrency  int64  `query:"concurrency,required"`
}

// BundleRequest is the request of GetBundle.
type BundleRequest struct {
	Node         *string `query:"node"`
	Milliseconds *int64  `query:"milliseconds"` // length of the CPU profile; required with Node
}

// Bundle is the response of GetBundle. It holds either a list of nodes or the files of one node.
type Bundle struct {
	Nodes []diagnostics.Member `json:"nodes,omitzero"`
	*diagnostics.NodeFiles
}

func diagnosticsRoutes() []*route { return []*route{RunSpeedtestStep.route, GetBundle.route} }

// RunSpeedtestStep runs one step of a speed test. It counts as a change, because it slows down
// client requests.
var RunSpeedtestStep = declare("POST speedtest", policy.AdminSpeedtest, func(ctx context.Context, c *call, r SpeedtestStep) (diagnostics.Report, error) {
	options := diagnostics.Options{Duration: milliseconds(r.Milliseconds), ObjectSize: r.Size, Concurrency: int(min(r.Concurrency, math.MaxInt32))}
	report, err := c.cfg.Diagnostics.RunStep(ctx, r.Run, diagnostics.Step(r.Step), options)
	if kind.Is(err, kind.Conflict) {
		err = &operations.RejectedError{Code: operations.CodeConflict, Reason: err.Error()}
	}
	return report, err
})

// GetBundle returns a node's files for a support bundle. Without a node, it lists the nodes.
var GetBundle = declare("GET bundle", policy.AdminHealthInfo, func(ctx context.Context, c *call, r BundleRequest) (Bundle, error) {
	switch {
	case r.Node == nil:
		return Bundle{Nodes: c.cfg.Diagnostics.Members()}, nil
	case r.Milliseconds == nil:
		return Bundle{}, invalid("milliseconds must be a non-negative integer")
	}
	files, err := c.cfg.Diagnostics.Collect(ctx, *r.Node, milliseconds(*r.Milliseconds))
	return Bundle{NodeFiles: &files}, err
}, slow)

func milliseconds(n int64) time.Duration {
	return time.Duration(min(n, math.MaxInt32)) * time.Millisecond
}
