package bootstrap_test

import (
	"strings"
	"testing"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/testsupport/storetest"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

const (
	settingsOn  = "buckets:\n  photos: {versioning: true, quota: 1GiB, tags: {team: red}, expire: [{days: 3}]}\n"
	settingsOff = "buckets:\n  photos: {versioning: false, quota: 0, tags: {}, expire: []}\n"
)

// raiseLevel raises the cluster's protocol level. The first call, from release.Base, also creates
// the cluster record.
func raiseLevel(t *testing.T, s *storetest.Store, from, to release.Level) {
	t.Helper()
	commands := []*metapb.Command{{Op: &metapb.Command_SetLevel{SetLevel: &metapb.SetLevel{IfLevel: uint32(from), Level: uint32(to)}}}}
	if from == release.Base {
		cluster := &metapb.Cluster{Id: []byte("0123456789abcdef"), Groups: s.Meta.Groups(), K: 2, M: 1}
		commands = append([]*metapb.Command{{Op: &metapb.Command_InitCluster{InitCluster: &metapb.InitCluster{Cluster: cluster}}}}, commands...)
	}
	for _, cmd := range commands {
		_, err := s.Meta.Apply(t.Context(), meta.SystemGroup, cmd)
		must(t, err)
	}
}

// wantChanges starts a node with the given file, and checks the number of changes that it makes.
func wantChanges(t *testing.T, s *storetest.Store, node byte, text string, want int) {
	t.Helper()
	a, log := newApplier(s, writeSource(t, text, ""))
	a.Node = id.Node{node}
	if !a.Apply(t.Context()) || strings.Count(log.String(), "change applied") != want {
		t.Errorf("want %d changes and no errors:\n%s", want, log)
	}
}

func TestFileOf020KeepsMeaningUntilEdited(t *testing.T) {
	const (
		first  = settingsOff + "  vault: {versioning: false, object_lock: true, quota: \"\", encryption: \"\"}\n"
		second = settingsOff + "# of another node\n"
	)
	for _, finish := range []bool{false, true} {
		s := storetest.New(t)
		wantChanges(t, s, 1, settingsOn, 5)
		raiseLevel(t, s, release.Base, release.Outbox)
		wantChanges(t, s, 1, first, 1) // creates the vault
		wantChanges(t, s, 2, second, 0)
		if finish {
			raiseLevel(t, s, release.Outbox, release.Levels().Max)
		}
		wantChanges(t, s, 1, first, 0)
		wantChanges(t, s, 3, second, 0)
		wantChanges(t, s, 1, settingsOff, 4)
	}
}

func TestFileOf030TurnsSettingsOff(t *testing.T) {
	s := storetest.New(t)
	wantChanges(t, s, 1, settingsOn, 5)
	raiseLevel(t, s, release.Base, release.Replication)
	wantChanges(t, s, 1, settingsOff, 4)
}

func TestFileIsNotAppliedWhileItsMeaningIsUnknown(t *testing.T) {
	s, unavailable := storetest.New(t), storetest.New(t)
	unavailable.Meta.FailQueries(kind.New(kind.Unavailable, "no quorum"))
	a, log := newApplier(s, writeSource(t, settingsOn, ""))
	a.Metadata = unavailable.Meta
	if a.Apply(t.Context()) || strings.Contains(log.String(), "change applied") {
		t.Errorf("the file was applied:\n%s", log)
	}
}
