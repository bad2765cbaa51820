package set

import (
	"context"
	"fmt"
	"syscall"
)

// Scenario is the history that a set has been through.
type Scenario string

const (
	// MinIO is a server in MinIO mode with an LDAP directory, which was provisioned with mc.
	MinIO Scenario = "minio"
	// Forced is the survivor of three nodes. It was revived, accepted writes and crashed before the
	// lost nodes were replaced. Their drives hold writes that the survivor never received.
	Forced Scenario = "forced"
	// Revived is like Forced, but new nodes have replaced the lost ones.
	Revived Scenario = "revived"
	// Standby is a server that lost its metadata drive, and was revived from its standbys.
	Standby Scenario = "standby"
	// RolledBack is a server that was rolled back to a metadata backup. Its drives hold backups from
	// before and after the rollback, and the shards of objects that it lost.
	RolledBack Scenario = "rolledback"
)

// WriteBucket is a bucket that every set has, and whose listing is not recorded.
const WriteBucket = "open"

// spreadObjects is the number of objects that Write stores. They miss a given one of the 16 object
// groups with a probability of 0.2%.
const spreadObjects = 96

// Write stores small SSE-C objects across the metadata groups, and adds them to the manifest. If
// sharded is set, a few of them are large enough to have shards.
func (d *Deployment) Write(ctx context.Context, prefix string, sharded bool) {
	c := d.Client()
	for i := range spreadObjects {
		length := i
		if sharded && i < 3 {
			length += 10_000
		}
		o, err := c.PutSSEC(ctx, WriteBucket, fmt.Sprint(prefix, "/", i), length)
		if d.Fail(err); err != nil {
			return
		}
		d.Set.Objects = append(d.Set.Objects, *o)
	}
}

// verify checks the whole manifest. stage names the step for the error.
func (d *Deployment) verify(ctx context.Context, stage string) {
	if err := d.Set.Check(ctx, d.Client()); err != nil {
		d.Fail(fmt.Errorf("%s: %w", stage, err))
	}
}

// Continue starts a set and finishes its upgrade. It takes the operator's next steps in the set's
// scenario, writes new objects, and checks the old and new data after each step.
func Continue(ctx context.Context, d *Deployment) {
	s := d.Set
	if s.Scenario == MinIO {
		d.StartDirectory(ctx)
	}
	d.Start(ctx)
	d.verify(ctx, "after the first start")
	d.Write(ctx, "started", s.Scenario != Forced)
	if s.Scenario == Forced {
		d.ReplaceAbandoned(ctx)
	}
	d.Fail(d.Client().FinishUpgrade(ctx))
	d.Restart(ctx)
	d.verify(ctx, "after the upgrade")
	switch s.Scenario {
	case MinIO:
		d.checkDirectoryUsers(ctx)
	case Forced: // the new nodes must not depend on the survivor
		d.AwaitRedundancy(ctx)
		d.Stop(syscall.SIGKILL, 0)
	case Revived: // a quorum of the old configuration returns, and must not replace any data
		s.Nodes, s.Abandoned = append(s.Nodes, s.Abandoned...), nil
		d.Start(ctx)
	case Standby, RolledBack:
		d.AwaitRedundancy(ctx)
	}
	d.Write(ctx, "upgraded", true)
	d.verify(ctx, "after the last writes")
	if s.SchemeChange {
		d.Fail(s.FinishSchemeChange(ctx, d.Client()))
	}
}
