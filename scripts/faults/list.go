package main

import (
	"fmt"
	"strings"
)

// A guarantee is a property of the system, with the commands that test it.
type guarantee struct {
	name        string // name used in the documentation
	description string
	short       string // command that takes about a minute
	long        string // command for a longer, more thorough run
}

const harnessCommand = "go run ./scripts/faults "

// guarantees lists all fault injection tests.
var guarantees = []guarantee{
	{"drive-model", "A drive behaves like a simple reference model for any sequence of writes, deletes, compactions and restarts.",
		"go test -tags integration ./node/drive -run TestDriveMatchesModel", "go test -tags integration ./node/drive -run TestDriveMatchesModel -timeout 0 -rapid.checks 100000"},
	{"drive-power", "After a power cut, a drive opens and holds all data that it acknowledged as durable.",
		"go test -tags integration ./node/drive -run TestAckedWritesSurvivePowerCuts", "HOLDFAST_TEST_POWERCUTS=10000 go test -tags integration ./node/drive -timeout 0 -run TestAckedWritesSurvivePowerCuts"},
	{"cluster-power", "When one or all nodes lose power under load, no acknowledged write is lost and requests resume (within 10 s, with TEST_LIMITS=1).",
		harnessCommand + "cluster --short --disks", harnessCommand + "cluster --disks"},
	{"crash-points", "Put, Copy, Delete and CompleteMultipartUpload are atomic, no matter at which step the power is cut.",
		harnessCommand + "walk --short --fault power", harnessCommand + "walk --fault power"},
	{"transient-enospc", "After one write, sync, create or rename fails with ENOSPC or EDQUOT, the server becomes writable without a restart, loses nothing acknowledged, and opens its drives at the next start.",
		harnessCommand + "walk --short --fault enospc", harnessCommand + "walk --fault enospc"},
	{"kills", "No acknowledged write is lost, no matter when the server is killed.",
		harnessCommand + "kill --rounds 8", harnessCommand + "kill --rounds 10000"},
	{"linearizable", "Operations through all nodes are linearizable while nodes are killed, paused and partitioned.",
		harnessCommand + "cluster --short --only linear", harnessCommand + "cluster --only linear"},
	{"broken-links", "With one link broken or one node impaired, a majority of the nodes stays ready, requests through them succeed (after 10 s, with TEST_LIMITS=1), operations are linearizable, and the status names the link.",
		harnessCommand + "links --nodes 3 --only pair", harnessCommand + "links"},
	{"events", "Every bucket event is delivered to its webhook at least once and in per-key order, while the server, nodes and webhook crash or hang.",
		harnessCommand + "events --rounds 8", harnessCommand + "cluster --only events"},
	{"receivers", "The server reports accurate status for event receivers, a second site and a third-party store while each is down, hung, full, rejecting requests or slow. All changes are delivered once they recover.",
		harnessCommand + "receivers --rounds 5", harnessCommand + "receivers --rounds 200"},
	{"two-sites", "Two clusters that replicate to each other converge to the same versions, delete markers, tags and locks after a link failure, and report their lag accurately.",
		harnessCommand + "sites --cut-for 20s", harnessCommand + "sites --cut-for 30m"},
	{"lost-site", "A site that lost its drives, secret and users can be restored from the other site, without losing anything that had been replicated.",
		harnessCommand + "lost --rounds 1 --writers 2", harnessCommand + "lost --rounds 20"},
	{"site-upgrades", "Two clusters on the previous release that replicate to each other can be upgraded one at a time. Replication continues, and both end up with the same versions.",
		harnessCommand + "sites --upgrade --writers 2", harnessCommand + "sites --upgrade --writers 8"},
	{"worst-days", "A cluster recovers from losing half of its nodes, losing its secret, or restoring a node from an old backup. Lost objects are listed by name, and all others are intact.",
		harnessCommand + "worst --nodes 4 --changes 30", harnessCommand + "worst --changes 500"},
	{"metadata-drives", "Losing one of four metadata drives loses nothing. After losing all of them, revive and rescue recover every object except for the changes of the last seconds.",
		harnessCommand + "ssd --nodes 4", harnessCommand + "ssd"},
	{"scheme-changes", "A server with one drive grows to six nodes and changes its scheme in both directions, under load and with nodes killed. Every byte stays intact, and the disk usage and the tolerance match the new scheme.",
		harnessCommand + "grow", harnessCommand + "grow"},
	{"rescue", "Given the remaining drives of a failed cluster, the rescue command recovers, byte for byte, exactly those versions that still have their metadata and enough shards.",
		harnessCommand + "rescue --rounds 4 --changes 60", harnessCommand + "rescue --rounds 100 --changes 1000"},
	{"live-backups", "A copy that tar, rsync or restic takes during a hold restores every version that was acknowledged before the hold.",
		harnessCommand + "backup --restores 3 --unannounced 1", harnessCommand + "backup"},
	{"listings", "A paginated listing includes every key that was written and no key that was deleted.",
		"go test -tags integration ./object ./meta/fsm -run 'TestListingsIncludeCompletedWrites|MatchesNaiveListing'", "go test -tags integration ./meta/fsm -run TestListMatchesNaiveListing -timeout 0 -rapid.checks 100000"},
	{"stale-reads", "A leader that was paused or partitioned never serves stale reads.",
		"go test -tags integration ./meta/replica -run TestReadsFailWithoutQuorum", harnessCommand + "cluster --only pause,cut,clock,linear"},
	{"membership", "Nodes can be added, removed, wiped and drained under load, without data loss or unnecessary data movement.",
		harnessCommand + "cluster --short --only add", harnessCommand + "cluster --only add,drain,wipe,rolling"},
	{"upgrades", "A cluster can be upgraded from the previous release and rolled back, node by node, without any error that an SDK would not retry.",
		harnessCommand + "upgrade --short", harnessCommand + "upgrade"},
	{"flipped-bytes", "Every corrupt byte in a shard, table or record is detected and never returned as valid data.",
		"go test -tags integration ./node/... ./erasure/... -run Flipped", harnessCommand + "flip --rounds 1000"},
	{"every-byte", "When many clients write concurrently right after a fault, the data reads back byte for byte through another node, and its shards are consistent.",
		harnessCommand + "bytes", harnessCommand + "bytes --for 1h"},
	{"two-faults", "Every object reads correctly with any two of six drives missing, corrupt, stale, failing or slow. With more faults, reads return an error.",
		"go test -tags integration ./erasure/fanout ./object -run 'ToleratesAnyMFaults|TolerateMFaults|TestMoreThanMFaultsFailCleanly|TestReadsSurviveAnyTwoDriveFaults'", "go test -tags integration ./object -run TestReadsSurviveAnyTwoDriveFaults -timeout 0 -faults.all"},
	{"redundancy", "After drives are lost, every shard is rebuilt, as verified on the disks.",
		harnessCommand + "drives --rounds 2", harnessCommand + "drives --rounds 15"},
	{"gone-drives", "A drive whose files are deleted, replaced or unmounted is taken offline within seconds. The server keeps running and shuts down normally.",
		harnessCommand + "gone --rounds 3", harnessCommand + "gone --rounds 300"},
	{"full-drives", "A full drive rejects writes, serves reads and deletes, and resumes writes when space is freed.",
		"go test -tags integration ./node/drive/... ./erasure/fanout ./meta/replica -run 'TestFullDrive|AreFull|TreatedAsFull|FullFileSystem|AllDrivesFull|TestNoSpace|RunsOutOfSpace|TestLogSizeLimitFallsBack'", harnessCommand + "cluster --disks --only full"},
	{"refill", "A cluster on ext4 and btrfs, also with quotas, can be filled and emptied repeatedly without a restart.",
		harnessCommand + "refill --rounds 1", harnessCommand + "refill"},
	{"io-errors", "A drive is taken offline immediately when an fsync fails or the whole disk is unreadable, and loses no acknowledged data.",
		"go test -tags integration ./node/drive/... -run 'SyncFailure|TestIOFailureTakesDriveOffline|TestReadErrorTakesDriveOffline'", harnessCommand + "cluster --disks --only fails,lies"},
	{"disk-errors", "After bad sectors, stalls, I/O errors, EMFILE or ENOMEM on one, some or all drives, every acknowledged object is readable and redundancy returns. At most, a crashed process needs a restart, or a file system a remount.",
		harnessCommand + "media --layout 1x6 --for 30s", harnessCommand + "media --for 30m"},
	{"slow-parts", "One slow drive or node does not slow down the others.",
		"go test -tags integration ./erasure/fanout -run 'Slow|TestAbandonedWriteBuffer'", harnessCommand + "cluster --only slow"},
	{"upload-race", "When clients concurrently complete, abort and add parts to an upload, exactly one wins, and any resulting object is intact.",
		"go test -tags integration ./object -run TestConcurrentCompleteAndAbortHaveOneWinner", "go test -tags integration ./object -run TestConcurrentCompleteAndAbortHaveOneWinner -count 1000 -timeout 0"},
	{"raft-log-damage", "A replica with a corrupt Raft log does not vote and is rebuilt from its peers, wherever the corruption is.",
		"go test -tags integration ./meta/replica ./node/drive/log -run 'Corrupt|Flipped|BitFlip|ForeignSegment|TestStaleRecord'", harnessCommand + "cluster --only damage,killed"},
	{"attacks", "Published attacks on other S3 servers do not succeed.",
		"go test -tags integration ./api/... ./server ./cmd/holdfast -run Attack", "go test -tags integration ./api/... ./server ./cmd/holdfast -run Attack -count 100 -timeout 0"},
	{"fuzzing", "Malformed input causes an error, never a panic.",
		"go test -tags integration ./... -run Fuzz", harnessCommand + "fuzz --for 24h"},
	{"references", "Parity and encrypted objects match independent implementations or the format specifications.",
		"go test -tags integration ./erasure ./seal/... -run 'MatchesReference|TestStreamRoundTrip|Vectors|IndependentReader'", "go test -tags integration ./erasure ./seal/... -run 'MatchesReference|TestStreamRoundTrip|AnyKBlocks|Vectors|IndependentReader' -count 1000 -timeout 0"},
	{"simulation", "Raft groups with simulated networks, drives and clocks never diverge or lose data.",
		"go test -tags integration ./meta/replica -run 'TestLinearizableUnderRandomFaults|TestLinearizableUnderMovesAndFaults'", "go test -tags integration ./meta/replica -run 'TestLinearizableUnderRandomFaults|TestLinearizableUnderMovesAndFaults' -timeout 0 -seeds 100000"},
	{"leaks", "There are no data races, and a server leaks no goroutines or file descriptors under load and faults.",
		harnessCommand + "kill --rounds 3", "make race-all"},
	{"containers", "A cluster of containers stays available when one is killed, and keeps all data when all are restarted.",
		"scripts/compose/run --short", "scripts/compose/run"},
	{"planted-bugs", "These tests detect bugs known from other object stores when the bugs are injected into this code.",
		harnessCommand + "plants --few", harnessCommand + "plants"},
}

// powerCutTest is the Go test that cuts the power of a real file system.
const powerCutTest = "TestAckedWritesSurvivePowerCuts"

// commandRequirements returns the machine capabilities that a command requires.
func commandRequirements(command string) (requirements []requirement) {
	args, ours := strings.CutPrefix(command, harnessCommand)
	switch {
	case ours && strings.HasPrefix(args, "walk"):
		return walkRequirements()
	case ours && (strings.HasPrefix(args, "upgrade") || strings.HasPrefix(args, "sites") || strings.HasPrefix(args, "rescue") || strings.HasPrefix(args, "worst") || strings.HasPrefix(args, "ssd") || strings.HasPrefix(args, "grow") || strings.HasPrefix(args, "links") || strings.HasPrefix(args, "bytes")):
		return clusterRequirements(false)
	case ours && strings.HasPrefix(args, "backup"):
		return backupRequirements()
	case ours && strings.HasPrefix(args, "media"):
		return mediaRequirements()
	case ours && strings.HasPrefix(args, "cluster"):
		return clusterRequirements(strings.Contains(args, "--disks"))
	case strings.HasPrefix(command, "scripts/compose/"):
		return []requirement{needDocker}
	case strings.Contains(command, powerCutTest):
		return []requirement{needPowerCuts}
	}
	return nil
}

// listMain prints each guarantee, the commands that test it, and whether this machine can run them.
func listMain([]string) error {
	lacks := map[requirement]error{}
	fmt.Println("Capabilities of this machine:")
	for _, n := range allRequirements() {
		status := "yes"
		if lacks[n] = n.probe(); lacks[n] != nil {
			status = "NO: " + lacks[n].Error()
		}
		fmt.Printf("  %-13s %s\n", n, status)
	}
	for _, p := range guarantees {
		fmt.Printf("\n%s\n  %s\n", p.name, p.description)
		for i, command := range []string{p.short, p.long} {
			status := ""
			for _, n := range commandRequirements(command) {
				if lacks[n] != nil {
					status += "   CANNOT RUN HERE: " + string(n)
				}
			}
			fmt.Printf("  %-5s  %s%s\n", [...]string{"short", "long"}[i], command, status)
		}
	}
	return nil
}
