package rescue

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/proto/metapb"
	"holdfast/rescue/disk"
	"holdfast/rescue/history"
)

// systemGroup is the group that stores buckets, drives and master keys. All other groups store
// objects.
const systemGroup = 0

// group holds the latest recoverable state of a metadata group.
type group struct {
	number       uint32
	latest       *history.Group
	fullReplicas []*disk.Replica // all replicas that have records; older ones may include deleted versions
	baseReplica  *disk.Replica   // the replica whose records were used to build the latest state
	lastIndex    uint64          // index of the last command
	// corrupt is true if records are missing, in which case versions from older replicas are merged
	// in. incomplete is true if records or the most recent commands are missing.
	corrupt, incomplete bool
}

// metadata holds the cluster metadata that was recovered from the drives.
type metadata struct {
	system     *history.System
	buckets    map[id.Bucket]*metapb.Bucket
	groups     []*group
	incomplete []uint32 // groups whose metadata is corrupt on all available drives
	missing    []uint32 // groups without a usable replica
	minority   []uint32 // groups with too few available replicas to guarantee that every committed command is present
}

func readMetadata(drives []*disk.Drive) (*metadata, error) {
	replicas := map[uint32][]*disk.Replica{}
	for _, d := range drives {
		for number, r := range d.Replicas() {
			replicas[number] = append(replicas[number], r)
		}
	}
	m := &metadata{buckets: map[id.Bucket]*metapb.Bucket{}}
	for number, all := range replicas {
		if mayLackCommits(all) {
			m.minority = append(m.minority, number)
		}
	}
	slices.Sort(m.minority)
	if err := m.readSystem(replicas[systemGroup]); err != nil {
		return nil, err
	}
	last := m.system.Cluster.GetGroups()
	for number := range replicas {
		last = max(last, number)
	}
	for number := uint32(1); number <= last; number++ {
		g := readGroup(number, replicas[number])
		if g == nil {
			m.missing = append(m.missing, number)
			continue
		}
		if m.groups = append(m.groups, g); g.incomplete {
			m.incomplete = append(m.incomplete, number)
		}
	}
	return m, nil
}

// mayLackCommits reports whether the missing voters of a group could form a quorum. If so, they may
// hold commits that none of the available replicas has.
func mayLackCommits(available []*disk.Replica) bool {
	for _, newest := range slices.SortedFunc(slices.Values(available), func(a, b *disk.Replica) int { return compareLogPositions(b.Last, a.Last) }) {
		if voters := newest.Voters(); len(voters) > 0 {
			quorum := len(voters)/2 + 1
			missing := slices.DeleteFunc(voters, func(v uint64) bool {
				return slices.ContainsFunc(available, func(r *disk.Replica) bool { return r.RaftID == v })
			})
			return len(missing) >= quorum
		}
	}
	return false
}

// selectReplicas chooses the replicas from which to reconstruct a group. logSource is the replica
// with the most recent usable log. base provides the records on top of which that log is replayed.
// upToDate reports whether the log includes the latest command that any replica has seen.
func selectReplicas(replicas []*disk.Replica) (base, logSource *disk.Replica, upToDate bool) {
	replicas = slices.SortedFunc(slices.Values(replicas), func(a, b *disk.Replica) int {
		return cmp.Or(compareLogPositions(b.Last, a.Last), cmp.Compare(b.Applied, a.Applied))
	})
	intact := func(r *disk.Replica) bool { return r.Drive.Corruption == nil }
	for _, logSource := range replicas {
		for _, r := range replicas {
			if !r.HasBaseState || !logSource.ContinuesFrom(r) {
				continue
			}
			if base == nil || intact(r) && !intact(base) || intact(r) == intact(base) && r.Applied > base.Applied {
				base = r
			}
		}
		if base != nil {
			return base, logSource, !slices.ContainsFunc(replicas, func(r *disk.Replica) bool { return compareLogPositions(r.LastSeen, logSource.Last) > 0 })
		}
	}
	return nil, nil, false
}

// compareLogPositions compares two log positions by term, then by index.
func compareLogPositions(a, b func() (term, index uint64)) int {
	termA, indexA := a()
	termB, indexB := b()
	return cmp.Or(cmp.Compare(termA, termB), cmp.Compare(indexA, indexB))
}

// replayCommands reads the log of logSource and calls apply for each command that base has not yet
// applied.
func replayCommands(base, logSource *disk.Replica, apply func(index uint64, cmd *metapb.Command) error) error {
	return logSource.Commands(base.Applied, func(index uint64, b []byte) error {
		cmd := &metapb.Command{}
		if err := proto.Unmarshal(b, cmd); err != nil {
			return fmt.Errorf("decode command %d of group %d: %w", index, base.Group, err)
		}
		return apply(index, cmd)
	})
}

func (m *metadata) readSystem(replicas []*disk.Replica) (err error) {
	records, commands, upToDate := selectReplicas(replicas)
	if records == nil {
		m.system, err = history.NewSystem(nil)
		m.missing = append(m.missing, systemGroup)
		return err
	}
	if m.system, err = history.NewSystem(records); err != nil {
		return err
	}
	if replayCommands(records, commands, func(index uint64, cmd *metapb.Command) error { m.system.Apply(index, cmd); return nil }) != nil || records.Drive.Corruption != nil || !upToDate {
		m.incomplete = append(m.incomplete, systemGroup)
	}
	for _, b := range m.system.Buckets {
		m.buckets[id.Bucket(b.Id)] = b
	}
	return err
}

func readGroup(number uint32, replicas []*disk.Replica) *group {
	records, commands, upToDate := selectReplicas(replicas)
	if records == nil {
		return nil
	}
	g := &group{number: number, latest: history.NewGroup(number, records), corrupt: records.Drive.Corruption != nil}
	if replayCommands(records, commands, g.latest.Apply) != nil { // the remaining commands are lost
		g.corrupt = true
	}
	g.incomplete = g.corrupt || !upToDate
	g.baseReplica = records
	_, g.lastIndex = commands.Last()
	for _, r := range replicas {
		if r.HasBaseState {
			g.fullReplicas = append(g.fullReplicas, r)
		}
	}
	return g
}

// placeholderPrefix is the prefix of the names generated for buckets whose metadata is lost.
const placeholderPrefix = "bucket-"

// bucketByID returns the metadata of a bucket, or a placeholder with a generated name if the
// metadata is lost.
func (m *metadata) bucketByID(bucketID id.Bucket) *metapb.Bucket {
	if m.buckets[bucketID] == nil {
		m.buckets[bucketID] = &metapb.Bucket{Name: placeholderPrefix + bucketID.String(), Id: bucketID[:], Versioning: metapb.Versioning_ENABLED}
	}
	return m.buckets[bucketID]
}

// forEachKey calls visit with the versions of each key, newest first. If includeDeleted is set, it
// also calls visit for versions that exist only on older replicas, with deleted set to true.
func (m *metadata) forEachKey(includeDeleted bool, visit func(versions []*version, deleted bool) error) error {
	for _, g := range m.groups {
		if g.corrupt {
			if err := m.visitMerged(g, visit); err != nil {
				return err
			}
			continue
		}
		err := g.latest.ForEachKey(func(bucket id.Bucket, key string, all []*metapb.Manifest) error {
			return visit(m.newVersions(bucket, key, all), false)
		})
		if err == nil && includeDeleted {
			err = m.visitDeleted(g, visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// markCorruptGroups marks the groups in which corrupt records were found. It must be called after
// forEachKey has visited all versions.
func (m *metadata) markCorruptGroups() {
	for _, g := range m.groups {
		if len(g.latest.CorruptKeys) == 0 || g.corrupt {
			continue
		}
		if g.corrupt = true; !g.incomplete {
			g.incomplete, m.incomplete = true, append(m.incomplete, g.number)
		}
	}
}

// visitMerged visits the union of the versions on all replicas of a corrupt group.
func (m *metadata) visitMerged(g *group, visit func(versions []*version, deleted bool) error) error {
	replicas := []*history.Group{g.latest}
	for _, r := range g.fullReplicas {
		if r != g.baseReplica {
			replicas = append(replicas, history.NewGroup(g.number, r))
		}
	}
	var failed error
	for i, r := range replicas {
		// Ignore read errors. An error ends the scan of this replica, but other replicas may have
		// the remaining keys.
		_ = r.ForEachKey(func(bucket id.Bucket, key string, all []*metapb.Manifest) error {
			for _, before := range replicas[:i] {
				if known, _ := before.Versions(bucket, key); len(known) > 0 {
					return nil // already visited
				}
			}
			for _, other := range replicas[i+1:] {
				more, _ := other.Versions(bucket, key)
				all = mergeVersions(all, more)
			}
			failed = visit(m.newVersions(bucket, key, all), false)
			return failed
		})
		if failed != nil {
			return failed
		}
	}
	return nil
}

// mergeVersions returns the union of two version lists, newest first. Only the latest null version
// is kept.
func mergeVersions(current, older []*metapb.Manifest) []*metapb.Manifest {
	current = slices.Clone(current)
	in := func(list []*metapb.Manifest, v *metapb.Manifest) int {
		return slices.IndexFunc(list, func(m *metapb.Manifest) bool { return bytes.Equal(m.VersionId, v.VersionId) })
	}
	at := 0
	for _, v := range older {
		if i := in(current, v); i >= 0 {
			at = i + 1
			continue
		}
		if v.NullVersion && slices.ContainsFunc(current, func(m *metapb.Manifest) bool { return m.NullVersion }) {
			continue
		}
		for at < len(current) && current[at].ModifiedMs > v.ModifiedMs && in(older, current[at]) < 0 {
			at++
		}
		current = slices.Insert(current, at, v)
		at++
	}
	return current
}

// visitDeleted visits the deleted versions of g, that is, those that exist only on older replicas.
func (m *metadata) visitDeleted(g *group, visit func(versions []*version, deleted bool) error) error {
	seen := map[string]bool{}
	for _, r := range g.fullReplicas {
		if r.Applied >= g.lastIndex {
			continue
		}
		err := history.NewGroup(g.number, r).ForEachKey(func(bucket id.Bucket, key string, all []*metapb.Manifest) error {
			latest, err := g.latest.Versions(bucket, key)
			if err != nil {
				return err
			}
			all = slices.DeleteFunc(all, func(old *metapb.Manifest) bool {
				same := func(m *metapb.Manifest) bool { return bytes.Equal(m.VersionId, old.VersionId) }
				return seen[string(old.VersionId)] || slices.ContainsFunc(latest, same)
			})
			if len(all) == 0 {
				return nil
			}
			versions := m.newVersions(bucket, key, all)
			versions[0].newest = false
			for _, m := range all {
				seen[string(m.VersionId)] = true
			}
			return visit(versions, true)
		})
		if err != nil && r.Drive.Corruption == nil {
			return err
		}
	}
	return nil
}

func (m *metadata) newVersions(bucket id.Bucket, key string, manifests []*metapb.Manifest) []*version {
	list := make([]*version, len(manifests))
	for i, manifest := range manifests {
		list[i] = &version{bucketID: bucket, bucket: m.bucketByID(bucket), key: key, manifest: manifest, newest: i == 0, newerVersions: i}
	}
	return list
}
