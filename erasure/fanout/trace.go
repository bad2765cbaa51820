package fanout

import (
	"context"

	"holdfast/internal/id"
	"holdfast/internal/trace"
	"holdfast/node"
)

// traceDrive returns a drive that records its transfers in span, or drive itself if span is nil.
func traceDrive(span *trace.Span, driveID id.Drive, drive node.Drive) node.Drive {
	if span == nil {
		return drive
	}
	return &tracedDrive{drive, span, driveID}
}

type tracedDrive struct {
	node.Drive
	span *trace.Span
	name id.Drive
}

func (d *tracedDrive) ReadBlock(ctx context.Context, want node.Spec, n, off int, dst []byte) (uint64, error) {
	defer d.span.StartDriveCall(d.name)()
	return d.Drive.ReadBlock(ctx, want, n, off, dst)
}

func (d *tracedDrive) Create(ctx context.Context, spec node.Spec) (node.Writer, error) {
	defer d.span.StartDriveCall(d.name)()
	w, err := d.Drive.Create(ctx, spec)
	if err != nil {
		return nil, err
	}
	return &tracedWriter{w, d}, nil
}

type tracedWriter struct {
	node.Writer
	drive *tracedDrive
}

func (w *tracedWriter) WriteBlock(ctx context.Context, block []byte, sum uint64) error {
	defer w.drive.span.StartDriveCall(w.drive.name)()
	return w.Writer.WriteBlock(ctx, block, sum)
}

func (w *tracedWriter) Commit(ctx context.Context) error {
	defer w.drive.span.StartDriveCall(w.drive.name)()
	return w.Writer.Commit(ctx)
}
