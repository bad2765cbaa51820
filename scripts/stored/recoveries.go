package main

import (
	"context"
	"os"
	"path/filepath"
	"syscall"

	"holdfast/scripts/stored/set"
)

// startHistory starts a new deployment, and stores and backs up the data that survives its recovery.
func startHistory(ctx context.Context, d *set.Deployment, scenario set.Scenario) {
	d.Set.Scenario = scenario
	d.Start(ctx)
	d.AwaitRedundancy(ctx)
	withFiller(ctx, d, func(f *filler) {
		f.put("/"+set.WriteBucket, "")
		f.put("/history", "")
		f.putObject("history", "deleted-in-lost-history", 100, true)
		f.put("/history/deleted-after-recovery", "content")
		f.storeVersions()
		f.createReader("early")
	})
	d.Write(ctx, "before", true)
	d.BackUp(ctx)
	d.Set.BackedUp = false // the backup will be outdated
}

// createReader creates a user whose key can list the bucket "history".
func (f *filler) createReader(name string) {
	f.callIAM("CreateUser", "UserName", name)
	f.callIAM("PutUserPolicy", "UserName", name, "PolicyName", "lists", "PolicyDocument", allowPolicy("s3:ListBucket", "arn:aws:s3:::history"))
	f.createAccessKey(name, name)
}

// writeLostHistory makes changes to all groups that the recovery will lose.
func writeLostHistory(ctx context.Context, d *set.Deployment) {
	kept := d.Set.Objects
	d.Write(ctx, "lost", true)
	d.Set.Objects = kept
	withFiller(ctx, d, func(f *filler) {
		f.createReader("lost")
		f.send(set.Request{Method: "DELETE", Target: "/history/deleted-in-lost-history"})
	})
}

// writeRecoveredHistory changes all groups after a recovery, and records that the lost changes are absent.
func writeRecoveredHistory(ctx context.Context, d *set.Deployment, sharded bool) {
	d.Write(ctx, "after", sharded)
	withFiller(ctx, d, func(f *filler) {
		f.createReader("late")
		f.send(set.Request{Method: "DELETE", Target: "/history/deleted-after-recovery"})
		f.recordRejection(set.Request{Target: "/history/deleted-after-recovery"})
		f.recordAccess("early", "GET /history")
		f.recordAccess("late", "GET /history")
		if _, ok := f.s.Identities["lost"]; ok {
			f.recordAccess("lost", "!GET /history")
			f.recordGet("/"+set.WriteBucket+"?list-type=2&prefix=lost", "ListBucketResult/KeyCount=0")
		}
	})
}

// reviveSurvivor loses two of three nodes while the first is down, and revives the first.
func reviveSurvivor(ctx context.Context, d *set.Deployment) {
	d.Stop(syscall.SIGTERM, 0)
	writeLostHistory(ctx, d)
	d.Stop(syscall.SIGKILL)
	d.Set.Nodes, d.Set.Abandoned = d.Set.Nodes[:1:1], d.Set.Nodes[1:]
	d.Revive(ctx)
	writeRecoveredHistory(ctx, d, false)
}

func recordForcedQuorum(ctx context.Context, d *set.Deployment) {
	startHistory(ctx, d, set.Forced)
	reviveSurvivor(ctx, d)
	d.Stop(syscall.SIGKILL)
	d.Set.Killed = true
}

func recordRevival(ctx context.Context, d *set.Deployment) {
	startHistory(ctx, d, set.Revived)
	reviveSurvivor(ctx, d)
	d.ReplaceAbandoned(ctx)
	d.Write(ctx, "replaced", true)
	d.BackUp(ctx)
}

func recordStandbyRecovery(ctx context.Context, d *set.Deployment) {
	startHistory(ctx, d, set.Standby)
	d.Stop(syscall.SIGTERM)
	drive := filepath.Join(d.Dir, d.Set.MetadataDrives[0])
	d.Fail(os.RemoveAll(drive))
	d.Fail(os.Mkdir(drive, 0o700))
	d.Revive(ctx)
	writeRecoveredHistory(ctx, d, true)
	d.AwaitRedundancy(ctx)
}

func recordRollback(ctx context.Context, d *set.Deployment) {
	startHistory(ctx, d, set.RolledBack)
	writeLostHistory(ctx, d)
	d.RollBack(ctx)
	writeRecoveredHistory(ctx, d, true)
	d.AwaitRedundancy(ctx)
	d.BackUp(ctx)
}
