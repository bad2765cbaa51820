package diagnostics

import (
	"cmp"
	"context"
	"slices"
	"time"

	"holdfast/cluster"
	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/node/drive"
	"holdfast/proto/metapb"
)

type driveRequest struct {
	Drive    id.Drive      `json:"drive"`
	Duration time.Duration `json:"duration"`
}

func isInUse(d *cluster.DriveView) bool {
	return d.State != metapb.Drive_GONE && d.State != metapb.Drive_RETIRED
}

// testDrives measures all drives concurrently, so that the results reflect the bandwidth limit of a
// shared controller.
func (n *Node) testDrives(ctx context.Context, nodes []member, o Options, report *Report) {
	owners := map[id.Node]member{}
	for _, m := range nodes {
		owners[m.view.ID] = m
	}
	drives := slices.DeleteFunc(slices.Clone(n.cfg.View().Drives), func(d cluster.DriveView) bool {
		return !isInUse(&d) || owners[d.Node].view == nil
	})
	for _, result := range mapConcurrently(drives, func(d cluster.DriveView) Report {
		owner := owners[d.Node]
		speed, err := drivesMethod().call(ctx, n, owner, o.timeout(StepDrives), driveRequest{d.ID, o.Duration})
		result := DriveResult{
			Node: owner.Name, ID: d.ID.String(), Path: d.Status.Path, Metadata: d.Metadata, Rotational: d.Status.Rotational,
			Write: speed.Write, Read: speed.Read, Sync: speed.Sync, Error: describeFailure(err),
		}
		if kind.Is(err, kind.Full) {
			return Report{Skipped: []Skipped{{"drive " + result.Name(), result.Error}}}
		}
		return Report{Drives: []DriveResult{result}}
	}) {
		report.Add(result)
	}
	slices.SortFunc(report.Drives, func(a, b DriveResult) int { return cmp.Compare(a.Name(), b.Name()) })
}

func drivesMethod() method[driveRequest, drive.Speed] {
	return method[driveRequest, drive.Speed]{"Drive", (*Node).measureDrive}
}

// measureDrive measures the speed of a local drive. It returns as soon as ctx is done, even if the
// disk hangs, but the drive stays reserved until the measurement has finished.
func (n *Node) measureDrive(ctx context.Context, q driveRequest) (drive.Speed, error) {
	d, ok := n.cfg.Drive(q.Drive)
	if !ok {
		return drive.Speed{}, kind.New(kind.Unavailable, "the drive is offline")
	}
	release, err := n.reserve(q.Drive)
	if err != nil {
		return drive.Speed{}, err
	}
	var speed drive.Speed
	done := make(chan error, 1)
	go func() {
		var err error
		speed, err = d.MeasureSpeed(ctx, q.Duration)
		release()
		done <- err
	}()
	select {
	case err := <-done:
		return speed, err
	case <-ctx.Done():
		return drive.Speed{}, ctx.Err()
	}
}
