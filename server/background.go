package server

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"

	"holdfast/cluster"
	"holdfast/cluster/jobs"
	"holdfast/cluster/rebalance"
	"holdfast/cluster/repair"
	"holdfast/cluster/shardmove"
	"holdfast/internal/id"
)

// backgroundStopTimeout is how long shutdown waits for each background component. The limit is
// needed because a system call on a hung disk never returns.
const backgroundStopTimeout = 5 * time.Second

// startBackground runs each job in its own goroutine. The stop function cancels the jobs and waits
// for them to return.
func startBackground(jobs ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	for _, f := range jobs {
		all.Go(func() { f(ctx) })
	}
	return func() {
		cancel()
		all.Wait()
	}
}

// startMaintenance starts the background jobs for repair, rebalancing, lifecycle rules and drive
// registration, as well as extraJobs.
func (s *server) startMaintenance(members *cluster.Membership, extraJobs ...func(context.Context)) error {
	if err := s.openAudit(); err != nil {
		return err
	}
	c := s.core
	groupMembers := func(ctx context.Context) map[uint32][]id.Drive {
		return shardmove.MembersByGroup(c.storage.host.Status(ctx).Groups)
	} // a standalone server leads all groups
	reading := func(_ context.Context, data []id.Data) ([]id.Data, error) { return s.filterInUse(data), nil }
	var dial func(address string) grpc.ClientConnInterface
	if s.network != nil {
		groupMembers, reading = s.network.groupMembers, s.network.broadcaster.ActiveReads
		dial = func(address string) grpc.ClientConnInterface { return s.network.pool.Conn(address) }
	}
	r, err := repair.New(repair.Config{
		Metadata: c.meta, Shards: c.fanout, Drives: c.drives, Placer: c.placer, Groups: c.storage.host, ScrubDrive: c.storage.opener.VerifyAndRepair,
		Layout: s.directory, Now: s.cfg.Now, LocalDrives: c.storage.routes.All, RepairAfter: s.cfg.Network.RepairAfter, Dial: dial,
		ReclaimAfter: s.cfg.ReclaimAfter, StandbyLag: c.storage.host.StandbyLag, ActiveReads: reading, ScrubInterval: s.cfg.ScrubInterval, ReadObjects: s.verifyGroupObjects, MarkSuspect: s.broadcastSuspect, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	if s.network != nil {
		s.network.repairs.Attach(r)
	}
	b, err := rebalance.New(rebalance.Config{
		Metadata: c.meta, Shards: c.fanout, Drives: c.drives, Layout: s.directory, Groups: c.storage.host, SetRole: c.storage.host.SetRole, Members: groupMembers,
		ReclaimAfter: s.cfg.ReclaimAfter, StandbyLag: c.storage.host.StandbyLag, LeaderState: c.storage.host.LeaderState, Now: s.cfg.Now, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	l, err := s.newLifecycleRunner(c)
	if err != nil {
		return err
	}
	s.mu.Lock()
	c.repair, c.rebalance, c.lifecycle = r, b, l
	s.jobs = jobs.New(c.storage.host, s.cfg.Logger)
	s.mu.Unlock()
	extraJobs = append(extraJobs, r.Run, b.Run, members.KeepRegistered)
	if l != nil {
		extraJobs = append(extraJobs, l.Run)
	}
	s.onShutdown(stageMaintenance, startBackground(extraJobs...))
	return nil
}
