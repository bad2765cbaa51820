package object

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"holdfast/erasure/fanout"
	"holdfast/proto/metapb"
)

// TestRepairLogsCorruptionSource checks that the log distinguishes a corrupt shard from a corrupt
// block in the read cache.
func TestRepairLogsCorruptionSource(t *testing.T) {
	s := newStore(t)
	s.put("k", s.randomBytes(100_000), nil)
	f, err := s.findVersion(t.Context(), "b", "k", "", nil, &metapb.GetVersion{}, needBytes)
	must(t, err)
	ref, err := shardRefForPart(f.manifest.Parts[0])
	must(t, err)
	for want, verdict := range map[string]fanout.Verdict{"read cache": {Intact: []int{0, 1, 2, 3, 4, 5}}, "shards=map[0:[1]]": {Corrupt: []int{1}}} {
		var log bytes.Buffer
		s.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		s.reader.repairShards(ref, map[int]fanout.Verdict{0: verdict}, nil)
		if !strings.Contains(log.String(), want) || strings.Contains(log.String(), "rebuilding") != (len(verdict.Corrupt) > 0) {
			t.Errorf("logged %q, want %q", &log, want)
		}
	}
}
