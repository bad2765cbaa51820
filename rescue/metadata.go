package rescue

import (
	"bytes"
	"cmp"
	"io"
	"maps"
	"slices"

	"github.com/zeebo/xxh3"
	"google.golang.org/protobuf/proto"

	"holdfast/internal/id"
	"holdfast/meta"
	"holdfast/proto/metapb"
	"holdfast/rescue/disk"
	"holdfast/rescue/history"
)

// systemGroup is the group that stores buckets, drives and master keys. All other groups store
// objects.
const systemGroup = 0

// group holds the latest recoverable state of a metadata group.
type group struct {
	number uint32
	sourceSet
	states []*history.Group // one for each source
}

// metadata holds one history of the cluster metadata.
type metadata struct {
	system        *history.System
	systemSources sourceSet
	buckets       map[id.Bucket]*metapb.Bucket
	groups        []*group      // includes the lost groups, which have no sources
	scratch       *scratchSpace // for the set of deleted versions; nil if the run writes nothing

	// systems lists the states of the system group in all histories, starting with system. A version
	// can depend on a bucket or a master key that the system group of its own history lacks.
	systems       []*history.System
	originalNames map[id.Bucket]string      // of the buckets that were renamed because their name is taken
	settings      map[string]*metapb.Bucket // the contents of the buckets file

	others  []*otherHistory // set only in the current history
	current *metadata       // set only in other histories, which omit its versions
}

func readMetadata(drives []*disk.Drive) (*metadata, error) {
	replicas, onDrive := map[uint32][]*disk.Replica{}, map[*disk.Drive][]*disk.Replica{}
	for _, d := range drives {
		onDrive[d] = d.Replicas()
		for _, r := range onDrive[d] {
			replicas[r.Group] = append(replicas[r.Group], r)
		}
	}
	unknown := replicas[disk.UnknownGroup]
	delete(replicas, disk.UnknownGroup)
	if !slices.ContainsFunc(drives, (*disk.Drive).IsClustered) {
		disk.MarkLapsed(slices.Concat(slices.Collect(maps.Values(replicas))...))
	}
	for _, r := range unknown {
		if s, err := history.NewSystem(r); err == nil && (s.Cluster != nil || len(s.Buckets) > 0) {
			replicas[systemGroup] = append(replicas[systemGroup], r)
		}
	}
	m := &metadata{}
	if err := m.readSystems(replicas[systemGroup]); err != nil {
		return nil, err
	}
	for d, all := range onDrive {
		lacks := !d.HasStartToken(m.system.StartToken(d.ID.String()))
		for _, r := range all {
			r.LacksStartToken = lacks
		}
	}
	last := m.system.Cluster.GetGroups()
	for _, r := range unknown { // any key identifies the group
		_ = history.NewGroup(r.Group, r).ForEachKey(func(bucket id.Bucket, key string, _ []*metapb.Manifest) error {
			number := meta.GroupForKey(cmp.Or(last, meta.DefaultGroups), bucket, key)
			replicas[number] = append(replicas[number], r)
			return io.EOF
		})
	}
	for number := range replicas {
		last = max(last, number)
	}
	for number := uint32(1); number <= last; number++ {
		current, others := selectBranches(replicas[number])
		m.addGroup(number, current)
		for _, b := range others {
			m.addBranch(number, &b).addGroup(number, b.sourceSet)
		}
	}
	if len(m.others) > 0 { // they can use buckets that were deleted after the fork
		for _, r := range m.systemSources.replicas {
			if earlier, err := readSystem(new(selectSources([]*disk.Replica{r}, nil))); err == nil {
				m.systems = append(m.systems, earlier)
			}
		}
	}
	m.nameBuckets(m.systems)
	for _, h := range m.others {
		h.nameBuckets(append([]*history.System{cmp.Or(h.system, m.system)}, m.systems...))
	}
	return m, nil
}

func (m *metadata) addGroup(number uint32, sources sourceSet) {
	g := &group{number: number, sourceSet: sources}
	g.loadStates()
	m.groups = append(m.groups, g)
}

// readSystems reconstructs each history of the system group.
func (m *metadata) readSystems(replicas []*disk.Replica) (err error) {
	var others []otherBranch
	m.systemSources, others = selectBranches(replicas)
	if m.system, err = readSystem(&m.systemSources); err != nil {
		return err
	}
	m.systems = []*history.System{m.system}
	for _, b := range others {
		h := m.addBranch(systemGroup, &b)
		if h.system, err = readSystem(&b.sourceSet); err != nil {
			return err
		}
		m.systems, m.system.Cluster = append(m.systems, h.system), cmp.Or(m.system.Cluster, h.system.Cluster)
	}
	return nil
}

func readSystem(s *sourceSet) (*history.System, error) {
	system, err := history.NewSystem(nil)
	if err != nil {
		return nil, err
	}
	for _, from := range s.sources {
		state, err := history.NewSystem(from.base)
		if err != nil {
			return nil, err
		}
		s.replay(from, func(index uint64, cmd *metapb.Command) error { state.Apply(index, cmd); return nil })
		system.Fill(state)
	}
	return system, nil
}

// nameBuckets gives each bucket in the given states a unique name. The first state takes precedence.
func (m *metadata) nameBuckets(systems []*history.System) {
	m.buckets, m.originalNames, m.settings = map[id.Bucket]*metapb.Bucket{}, map[id.Bucket]string{}, maps.Clone(systems[0].Buckets)
	taken := map[string]bool{}
	for _, system := range systems {
		for name, b := range system.Buckets {
			bucketID := id.Bucket(b.Id)
			if m.buckets[bucketID] != nil {
				continue
			}
			if taken[name] {
				b, m.originalNames[bucketID] = proto.CloneOf(b), name
				b.Name = suffixedBucketName(name, "-"+bucketID.String())
			}
			m.buckets[bucketID], taken[name] = b, true
		}
	}
}

// loadStates reconstructs the states of the sources that were added since the last call.
func (g *group) loadStates() {
	for _, from := range g.sources[len(g.states):] {
		state := history.NewGroup(g.number, from.base)
		g.replay(from, state.Apply)
		g.states = append(g.states, state)
	}
}

// reportGroups adds the groups that are lost, damaged or possibly stale to the report.
func (m *metadata) reportGroups(report *Report) {
	for _, g := range append([]*group{{number: systemGroup, sourceSet: m.systemSources}}, m.groups...) {
		if len(g.sources) == 0 {
			report.LostGroups = append(report.LostGroups, g.number)
		} else if g.incomplete || g.isMerged() {
			report.DamagedGroups = append(report.DamagedGroups, g.number)
		}
		if g.mayLackCommits() {
			report.MinorityGroups = append(report.MinorityGroups, g.number)
		}
		if len(g.sources) > 0 && g.sources[0].log.IsSuperseded() {
			report.SupersededGroups = append(report.SupersededGroups, g.number)
		}
		for _, from := range g.sources {
			if from.base.Origin == disk.Backup {
				report.Backups = append(report.Backups, UsedBackup{Group: g.number, Taken: from.base.Taken, Path: from.base.Path})
			}
		}
	}
}

// placeholderPrefix is the prefix of the names generated for buckets whose metadata is lost.
const placeholderPrefix = "bucket-"

// bucketByID returns the metadata of a bucket, or a placeholder with a generated name if the
// metadata is lost.
func (m *metadata) bucketByID(bucketID id.Bucket) *metapb.Bucket {
	b := m.buckets[bucketID]
	if b == nil {
		return &metapb.Bucket{Name: placeholderPrefix + bucketID.String(), Id: bucketID[:], Versioning: metapb.Versioning_ENABLED}
	}
	m.settings[b.Name] = b // it may come from another history
	return b
}

// forEachKey calls visit with the versions of each key, newest first. If includeDeleted is set, it
// also calls visit for versions that exist only on older replicas, with deleted set to true.
func (m *metadata) forEachKey(includeDeleted bool, visit func(versions []*version, deleted bool) error) error {
	for _, g := range m.groups {
		if len(g.states) == 0 {
			continue
		}
		visit := func(versions []*version, deleted bool) error {
			if m.current != nil {
				versions = m.current.groups[g.number-1].withoutShared(versions)
			}
			if len(versions) == 0 {
				return nil
			}
			return visit(versions, deleted)
		}
		if g.isMerged() {
			if err := m.visitMerged(g, visit); err != nil {
				return err
			}
			continue
		}
		err := g.states[0].ForEachKey(func(bucket id.Bucket, key string, all []*metapb.Manifest) error {
			return visit(m.newVersions(g.states[0], bucket, key, all), false)
		})
		if err == nil && includeDeleted && !g.isMerged() { // a read may have failed in the meantime
			err = m.visitDeleted(g, visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// markCorruptGroups marks the groups in which corrupt or unreadable records were found, and adds
// another source to each. It must be called after forEachKey has visited all versions.
func (m *metadata) markCorruptGroups() {
	for _, g := range m.groups {
		if len(g.states) == 1 && (len(g.states[0].CorruptKeys) > 0 || g.isMerged()) {
			g.incomplete = true
			g.addSources(func(r *disk.Replica) bool { return r != g.sources[0].base })
			g.loadStates()
		}
	}
}

// visitMerged visits the union of the versions in all states of a group.
func (m *metadata) visitMerged(g *group, visit func(versions []*version, deleted bool) error) error {
	replicas := g.states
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
			all = mergeVersions(nil, all) // a damaged block may have held the deletion of a null version
			for _, other := range replicas[i+1:] {
				more, _ := other.Versions(bucket, key)
				all = mergeVersions(all, more)
			}
			failed = visit(m.newVersions(r, bucket, key, all), false)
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
		if i := slices.IndexFunc(current, (*metapb.Manifest).GetNullVersion); v.NullVersion && i >= 0 {
			if current[i].ModifiedMs >= v.ModifiedMs {
				continue
			}
			if current = slices.Delete(current, i, i+1); i < at {
				at--
			}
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
	isNew := newHashSet(m.scratch) // several replicas can have the same version
	_, lastIndex := g.sources[0].log.Last()
	for _, r := range g.replicas {
		if r.Origin != disk.Live || r.Group == disk.UnknownGroup || r.Applied >= lastIndex {
			continue
		}
		err := history.NewGroup(g.number, r).ForEachKey(func(bucket id.Bucket, key string, all []*metapb.Manifest) error {
			latest, err := g.states[0].Versions(bucket, key)
			if err != nil || g.isMerged() {
				return err
			}
			all = slices.DeleteFunc(all, func(old *metapb.Manifest) bool {
				same := func(m *metapb.Manifest) bool { return bytes.Equal(m.VersionId, old.VersionId) }
				return slices.ContainsFunc(latest, same) || !isNew(xxh3.Hash128(slices.Concat(bucket[:], old.VersionId, []byte(key))))
			})
			if len(all) == 0 {
				return nil
			}
			versions := m.newVersions(g.states[0], bucket, key, all)
			versions[0].newest = false
			return visit(versions, true)
		})
		if err != nil && r.Damage() == nil {
			return err
		}
	}
	return nil
}

func (m *metadata) newVersions(from *history.Group, bucket id.Bucket, key string, manifests []*metapb.Manifest) []*version {
	list := make([]*version, len(manifests))
	for i, manifest := range manifests {
		list[i] = &version{bucketID: bucket, bucket: m.bucketByID(bucket), key: key, manifest: manifest, group: from, newest: i == 0, newerVersions: i}
		list[i].originalBucket = m.originalNames[bucket]
	}
	return list
}
