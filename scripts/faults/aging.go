package main

import (
	"context"
	"fmt"
	"time"

	"holdfast/internal/testsupport/aging"
	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/load"
)

// envSmallLimits enables drive.Config.SmallLimits in a server that was linked with linkFlags. Other
// binaries ignore it, and take minutes to age.
const envSmallLimits = "FAULTS_SMALL_LIMITS"

// agingBucket holds the objects that age the drives.
const agingBucket = "aging"

// ageDrives writes to agingBucket until the drives have aged. See aging.Age.
func ageDrives(ctx context.Context, fronts *load.Fronts, data, metadata []string) error {
	begin := time.Now()
	l, err := load.New(ctx, load.Config{Fronts: fronts, Bucket: agingBucket})
	if err != nil {
		return err
	}
	if err := aging.Age(ctx, l.PutUntracked, data, metadata); err != nil {
		return err
	}
	fmt.Printf("aged in %s: truncated Raft logs, several table levels, collected segments\n", time.Since(begin).Round(100*time.Millisecond))
	return nil
}

// age ages the drives of the running server, and restarts it with cold caches and default limits.
func (s *server) age(ctx context.Context) error {
	var drives []string
	for n := range driveCount {
		drives = append(drives, s.drivePath(n+1))
	}
	if err := ageDrives(ctx, s.fronts, drives, nil); err != nil {
		return err
	}
	if err := s.stop(); err != nil {
		return err
	}
	disk.Evict(s.data)
	s.smallLimits = false
	return s.start(ctx)
}

// formAgedCluster is like formCluster, but also ages the drives. The nodes then run with the default
// limits. A cluster that starts with an earlier release is not aged, because that would take minutes.
func (f *fleet) formAgedCluster(ctx context.Context) error {
	if f.members[0].binary != "" {
		return f.formCluster(ctx)
	}
	f.smallLimits = true
	if err := f.formCluster(ctx); err != nil {
		return err
	}
	f.smallLimits = false // takes effect at the restart
	return f.age(ctx)
}

// age ages the drives of the running cluster, and restarts it with cold caches.
func (f *fleet) age(ctx context.Context) error {
	var metadata []string
	for _, m := range f.members {
		if m.metadata != "" {
			metadata = append(metadata, m.metadata)
		}
	}
	if err := ageDrives(ctx, f.fronts, f.drivePaths(), metadata); err != nil {
		return err
	}
	if err := f.forEachNode((*member).stop); err != nil {
		return err
	}
	err := f.forEachNode(func(m *member) error {
		disk.Evict(m.dir)
		return m.start(ctx)
	})
	if err != nil {
		return err
	}
	return f.waitFullRedundancy(ctx, redundancyTimeout)
}
