package metabackup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/rpc"
	"holdfast/internal/wait"
)

// The service has one method. Its request is a call in JSON, followed by a newline and the call's
// data. Its response is a Report in JSON, or null.
const (
	serviceName = "holdfast.MetadataBackup"
	methodName  = "Call"
)

// Operations of a call.
const (
	opList   = "list"   // scan the drives and return a Report
	opStart  = "start"  // back up the groups whose last backup is before Time
	opAppend = "append" // write data to a temporary file, which must end at Offset
	opCommit = "commit" // turn the temporary file, which must end at Offset, into a backup
	opAbort  = "abort"  // delete the temporary file
	opKeep   = "keep"   // mark a backup as permanent
	opDelete = "delete" // delete a backup
	opRead   = "read"   // return the SSE-C records of Bucket in the chunk at Offset
)

const (
	// driveTimeout limits an operation on a file.
	driveTimeout = 30 * time.Second
)

// call is a request to a node. Drive, Group and Time identify a file.
type call struct {
	Op     string    `json:"op"`
	Drive  id.Drive  `json:"drive"`
	Group  uint32    `json:"group"`
	Time   time.Time `json:"time"`
	Offset int64     `json:"offset"`
	Bucket id.Bucket `json:"bucket,omitzero"`
	Kept   bool      `json:"kept,omitempty"` // see Copy
	// Hold turns opList into a call for the node's hold. Older releases ignore it, and report no hold.
	Hold *holdCall `json:"hold,omitempty"`
	data []byte
}

// Service handles calls from other nodes. It is registered before the Job exists.
type Service struct{ job atomic.Pointer[Job] }

// Attach sets the Job that handles calls. Until then, calls fail with kind.Unavailable.
func (s *Service) Attach(j *Job) { s.job.Store(j) }

// Register adds the service to a server.
func (s *Service) Register(server *rpc.Server) error {
	return server.HandleForMembers(serviceName, s, rpc.Unary(methodName, (*Service).serve))
}

func (s *Service) serve(ctx context.Context, request *wrapperspb.BytesValue) (*wrapperspb.BytesValue, error) {
	j := s.job.Load()
	if j == nil {
		return nil, kind.New(kind.Unavailable, "metabackup: the node is starting")
	}
	text, data, _ := bytes.Cut(request.Value, []byte{'\n'})
	c := &call{data: data}
	if err := json.Unmarshal(text, c); err != nil {
		return nil, kind.Wrap(kind.InvalidArgument, err, "metabackup: decode a call")
	}
	report, err := j.handle(ctx, c)
	if err != nil {
		return nil, err
	}
	text, err = json.Marshal(report)
	return wrapperspb.Bytes(text), err
}

func (j *Job) handle(ctx context.Context, c *call) (*Report, error) {
	switch c.Op {
	case opList:
		if c.Hold != nil {
			return j.changeHold(ctx, c.Hold)
		}
		j.scanDrives(ctx)
		return j.Report(), nil
	case opRead:
		return j.readKeyUse(ctx, *c)
	case opStart:
		j.mu.Lock()
		defer j.mu.Unlock()
		j.requested = c.Time
		wait.Signal(j.wake)
		return nil, nil
	}
	return nil, j.changeFile(ctx, c)
}

func (j *Job) callNode(ctx context.Context, n *cluster.NodeView, c *call) (report *Report, err error) {
	if n.Local {
		return j.handle(ctx, c)
	}
	text, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	request := wrapperspb.Bytes(slices.Concat(text, []byte{'\n'}, c.data))
	response, err := rpc.Call[wrapperspb.BytesValue](ctx, j.cfg.Dial(n.PeerAddress), "/"+serviceName+"/"+methodName, request)
	if err == nil {
		err = json.Unmarshal(response.Value, &report)
	}
	return report, err
}

// broadcast calls all storage nodes. The result has an entry for each node that responded.
func (j *Job) broadcast(ctx context.Context, view *cluster.View, c *call) map[id.Node]*Report {
	nodes := slices.DeleteFunc(slices.Clone(view.Nodes), func(n cluster.NodeView) bool { return !n.Storage || !n.Alive })
	reports := map[id.Node]*Report{}
	for _, r := range rpc.CallAll(ctx, nodes, 2*scanTimeout, func(ctx context.Context, n cluster.NodeView) (*Report, error) { return j.callNode(ctx, &n, c) }) {
		if r.Err == nil || kind.Is(r.Err, kind.NotImplemented) {
			reports[r.Peer.ID] = r.Value
		}
	}
	return reports
}

// callDrives runs a call on each drive concurrently. It returns the drives on which the call
// failed, and the first error.
func (j *Job) callDrives(ctx context.Context, view *cluster.View, drives []id.Drive, c call) (failed []id.Drive, err error) {
	for _, r := range rpc.CallAll(ctx, drives, driveTimeout, func(ctx context.Context, d id.Drive) (any, error) { return j.callDrive(ctx, view, d, c) }) {
		if r.Err != nil {
			failed, err = append(failed, r.Peer), cmp.Or(err, r.Err)
		}
	}
	return failed, err
}

func (j *Job) callDrive(ctx context.Context, view *cluster.View, drive id.Drive, c call) (*Report, error) {
	d, n := locate(view, drive)
	if n == nil {
		return nil, fmt.Errorf("drive %s is not attached to any node", drive)
	}
	c.Drive = drive
	report, err := j.callNode(ctx, n, &c)
	if err != nil {
		return nil, fmt.Errorf("%s:%s: %w", n.Name, d.Status.Path, err)
	}
	return report, nil
}

// locate returns a drive and its node, or nil for both if either is unknown.
func locate(view *cluster.View, drive id.Drive) (*cluster.DriveView, *cluster.NodeView) {
	d := slices.IndexFunc(view.Drives, func(d cluster.DriveView) bool { return d.ID == drive })
	n := slices.IndexFunc(view.Nodes, func(n cluster.NodeView) bool { return d >= 0 && n.ID == view.Drives[d].Node })
	if n < 0 {
		return nil, nil
	}
	return &view.Drives[d], &view.Nodes[n]
}
