package main

import (
	"fmt"
	"strings"
)

// A guarantee is a property of the system, with the commands that test it.
type proof struct {
	name  string // name used in the documentation
	shows string
	short string // command that takes about a minute
	long  string // command for a longer, more thorough run
}

const harness = "go run ./scripts/faults "

// guarantees lists all fault injection tests.
var proofs = []proof{
	{"drive-model", "A drive does what a simple model does, whatever the order of writes, deletes, compactions and restarts.",
		"go test -tags integration ./node/drive -run TestADriveEqualsItsModel", "go test -tags integration ./node/drive -run TestADriveEqualsItsModel -timeout 0 -rapid.checks 100000"},
	{"drive-power", "What a drive said was durable is there after its power was cut, and it opens.",
		"go test -tags integration ./node/drive -run TestNothingAcknowledgedIsLostInPowerCuts", "HOLDFAST_TEST_POWERCUTS=10000 go test -tags integration ./node/drive -timeout 0 -run TestNothingAcknowledgedIsLostInPowerCuts"},
	{"cluster-power", "When all nodes, or one, lose their power under load, nothing acknowledged is lost and requests resume (within 10 s, with TEST_LIMITS=1).",
		harness + "cluster --short --disks", harness + "cluster --disks"},
	{"crash-points", "Whenever the power goes in the middle of a Put, Copy, Delete or the end of an upload, all of it happened or nothing.",
		harness + "walk --short --fault power", harness + "walk --fault power"},
	{"transient-enospc", "After one write, sync, create or rename fails with ENOSPC or EDQUOT, the server becomes writable without a restart, loses nothing acknowledged, and opens its drives at the next start.",
		harness + "walk --short --fault enospc", harness + "walk --fault enospc"},
	{"kills", "Nothing acknowledged is lost when the server is killed at any moment.",
		harness + "kill --rounds 8", harness + "kill --rounds 10000"},
	{"linearizable", "All that clients were told through all nodes can be put in one order while nodes are killed, paused and cut off.",
		harness + "cluster --short --only linear", harness + "cluster --only linear"},
	{"events", "Every event of a bucket arrives at its webhook at least once, and in order per key, while server, nodes and webhook die and hang.",
		harness + "events --rounds 8", harness + "cluster --only events"},
	{"receivers", "What the server says of the receivers of events, of another site and of another kind of store is so, while each is gone, hangs, is full, refuses or is slow, and everything arrives when they are back.",
		harness + "receivers --rounds 5", harness + "receivers --rounds 200"},
	{"two-sites", "Two clusters that replicate to each other end up with the same versions, markers, tags and locks after their link was cut, and the lag that they report is right.",
		harness + "sites --cut-for 20s", harness + "sites --cut-for 30m"},
	{"lost-site", "A site that was lost with its drives, its secret and its users comes back from the other one, and nothing that had arrived there is missing.",
		harness + "lost --rounds 1 --writers 2", harness + "lost --rounds 20"},
	{"site-upgrades", "Two clusters of the last release that replicate to each other are upgraded one after the other: replication continues, and both end up with the same versions.",
		harness + "sites --upgrade --writers 2", harness + "sites --upgrade --writers 8"},
	{"worst-days", "A cluster goes on after it has lost half of its nodes, its secret, or a node that comes back with an old copy; what is lost has a name, and all else the right bytes.",
		harness + "worst --nodes 4 --changes 30", harness + "worst --changes 500"},
	{"rescue", "Whatever drives of a dead cluster are left, every version comes back of which a record and enough shards are there, byte for byte, and no other.",
		harness + "rescue --rounds 4 --changes 60", harness + "rescue --rounds 100 --changes 1000"},
	{"listings", "A listing shows every key that was written and none that was deleted, page by page.",
		"go test -tags integration ./object ./meta/fsm -run 'TestEveryListingHasWhatWasFinishedBefore|EqualsTheNaiveListing'", "go test -tags integration ./meta/fsm -run TestListEqualsTheNaiveListing -timeout 0 -rapid.checks 100000"},
	{"stale-reads", "A leader that was paused or cut off answers no read from what it remembers.",
		"go test -tags integration ./meta/replica -run TestReadsWithoutAQuorumFailToo", harness + "cluster --only pause,cut,clock,linear"},
	{"membership", "Nodes come, go, are wiped and drained under load, without a loss and with no more moved than must.",
		harness + "cluster --short --only add", harness + "cluster --only add,drain,wipe,rolling"},
	{"upgrades", "A cluster goes from the last release to this one node by node, and back, without a request that an SDK would not retry.",
		harness + "upgrade --short", harness + "upgrade"},
	{"flipped-bytes", "Every flipped byte of a shard, a table and a record is found, and never read as if it were right.",
		"go test -tags integration ./node/... ./erasure/... -run Flipped", harness + "flip --rounds 1000"},
	{"every-byte", "Whatever many clients write at once right after a fault reads back byte for byte through another node, and its shards fit together.",
		harness + "bytes", harness + "bytes --for 1h"},
	{"two-faults", "With any two of six drives missing, damaged, stale, failing or slow every object reads right; with more there is an error.",
		"go test -tags integration ./erasure/fanout ./object -run 'TestAnyMFaults|TestMoreThanMFaultsAreACleanError|TestTwoFaultsOnRealDrives'", "go test -tags integration ./object -run TestTwoFaultsOnRealDrives -timeout 0 -faults.all"},
	{"redundancy", "After drives were lost every shard is on a disk again, counted there.",
		harness + "drives --rounds 2", harness + "drives --rounds 15"},
	{"gone-drives", "A drive whose files are deleted, replaced or unmounted under a running server is out in seconds, and the server goes on and stops as ever.",
		harness + "gone --rounds 3", harness + "gone --rounds 300"},
	{"full-drives", "A full drive refuses writes, serves reads and deletes, and goes on when there is room.",
		"go test -tags integration ./node/drive/... ./erasure/fanout ./meta/replica -run Full", harness + "cluster --disks --only full"},
	{"refill", "A cluster on ext4 and btrfs, also with quotas, can be filled and emptied repeatedly without a restart.",
		harness + "refill --rounds 1", harness + "refill"},
	{"io-errors", "A drive that fails a read or an fsync is out at once, and loses nothing that it acknowledged.",
		"go test -tags integration ./node/drive/... -run 'FailedSync|TestAReadErrorTakesTheDriveOut'", harness + "cluster --disks --only fails,lies"},
	{"slow-parts", "One slow drive or node does not set the pace of the others.",
		"go test -tags integration ./erasure/fanout -run Slow", harness + "cluster --only slow"},
	{"upload-race", "Of many who end, abort and add to one upload at the same time one wins, with a whole object.",
		"go test -tags integration ./object -run TestOfManyWhoEndAnUploadOneWins", "go test -tags integration ./object -run TestOfManyWhoEndAnUploadOneWins -count 1000 -timeout 0"},
	{"raft-log-damage", "A damaged raft log does not vote and is rebuilt from the others, wherever the damage is.",
		"go test -tags integration ./meta/replica ./node/drive/log -run 'Damage|Flipped'", harness + "cluster --only damage,killed"},
	{"attacks", "Attacks on S3 servers that were published do not work here.",
		"go test -tags integration ./api/... ./server ./cmd/holdfast -run Attack", "go test -tags integration ./api/... ./server ./cmd/holdfast -run Attack -count 100 -timeout 0"},
	{"fuzzing", "Malformed input is an error and not a panic.",
		"go test -tags integration ./... -run Fuzz", harness + "fuzz --for 24h"},
	{"references", "Parity and sealed objects are what independent code, or the formats' documents, say.",
		"go test -tags integration ./erasure ./seal/... -run 'OfTheDoc|Vectors|IndependentReader'", "go test -tags integration ./erasure ./seal/... -run 'OfTheDoc|AnyKBlocks|Vectors|IndependentReader' -count 1000 -timeout 0"},
	{"simulation", "Groups in simulated networks, with simulated drives and clocks, never fork and lose nothing.",
		"go test -tags integration ./meta/replica -run 'TestNoFault|TestMovesUnderFaults'", "go test -tags integration ./meta/replica -run 'TestNoFault|TestMovesUnderFaults' -timeout 0 -seeds 100000"},
	{"leaks", "There are no data races, and after a load and all faults a server has no more goroutines and open files than a fresh one.",
		harness + "kill --rounds 3", "make race"},
	{"containers", "A cluster of containers goes on when one is killed, and finds everything again when all are restarted.",
		"scripts/compose/run --short", "scripts/compose/run"},
	{"planted-bugs", "Bugs that other stores have had are found by these tests when they are planted here.",
		harness + "plants --few", harness + "plants"},
}

// requirementsFor returns the machine capabilities that a command requires.
func needsOf(command string) (all []need) {
	args, ours := strings.CutPrefix(command, harness)
	switch {
	case ours && strings.HasPrefix(args, "walk"):
		return walkNeeds()
	case ours && (strings.HasPrefix(args, "upgrade") || strings.HasPrefix(args, "sites") || strings.HasPrefix(args, "rescue") || strings.HasPrefix(args, "worst") || strings.HasPrefix(args, "bytes")):
		return clusterNeeds(false)
	case ours && strings.HasPrefix(args, "cluster"):
		return clusterNeeds(strings.Contains(args, "--disks"))
	case strings.HasPrefix(command, "scripts/compose/"):
		return []need{needDocker}
	case strings.Contains(command, "InPowerCuts"):
		return []need{needPowerCuts}
	}
	return nil
}

// listMain prints each guarantee, the commands that test it, and whether this machine can run them.
func listMain([]string) error {
	lacks := map[need]error{}
	fmt.Println("This machine can:")
	for _, n := range needs() {
		told := "yes"
		if lacks[n] = n.lacks(); lacks[n] != nil {
			told = "NO: " + lacks[n].Error()
		}
		fmt.Printf("  %-13s %s\n", n, told)
	}
	for _, p := range proofs {
		fmt.Printf("\n%s\n  %s\n", p.name, p.shows)
		for i, command := range []string{p.short, p.long} {
			told := ""
			for _, n := range needsOf(command) {
				if lacks[n] != nil {
					told += "   CANNOT RUN HERE: " + string(n)
				}
			}
			fmt.Printf("  %-5s  %s%s\n", [...]string{"short", "long"}[i], command, told)
		}
	}
	return nil
}
