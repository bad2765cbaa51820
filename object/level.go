package object

import (
	"context"
	"maps"
	"strconv"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

const (
	// levelWaitTimeout is how long a request waits for the required protocol level. A new cluster
	// raises its level within a second.
	levelWaitTimeout  = 3 * time.Second
	levelPollInterval = 100 * time.Millisecond
)

// documentLevel is the name of a bucket setting that stores the cluster's protocol level. It is
// written together with the event or replication rules, so a node that reads the rules also learns
// the level, even if its view of the cluster is stale.
const documentLevel = "rules-level"

// protocolLevel returns the highest cluster protocol level known to this node.
func (bc *bucketCatalog) protocolLevel() release.Level {
	return max(bc.cfg.Level(), release.Level(bc.seenLevel.Load()))
}

// recordBucketLevel updates the protocol level known to this node if the settings of b contain a
// higher level.
func (bc *bucketCatalog) recordBucketLevel(b *bucketRecord) {
	if n, err := strconv.ParseUint(string(b.Documents[documentLevel]), 10, 32); err == nil && release.Level(n) > bc.protocolLevel() {
		bc.seenLevel.Store(uint32(n))
	}
}

// awaitLevel waits up to levelWaitTimeout for the cluster to reach the required protocol level. It
// returns the last level that it saw.
func (bc *bucketCatalog) awaitLevel(ctx context.Context, required release.Level) (release.Level, error) {
	level := bc.protocolLevel()
	for end := bc.cfg.Now().Add(levelWaitTimeout); level < required; {
		a, _ := bc.cfg.Metadata.Query(ctx, meta.SystemGroup, &metapb.Query{Op: &metapb.Query_GetCluster{GetCluster: &metapb.GetCluster{}}})
		if level = release.Level(a.GetCluster().GetLevel()); level >= required || bc.cfg.Now().After(end) {
			break
		}
		if err := sleep(ctx, levelPollInterval); err != nil {
			return 0, err
		}
	}
	return level, nil
}

// requireLevel is like awaitLevel, but returns an error of kind k if the level is not reached. The
// message starts with the consequence.
func (bc *bucketCatalog) requireLevel(ctx context.Context, required release.Level, k kind.Kind, consequence string) (release.Level, error) {
	level, err := bc.awaitLevel(ctx, required)
	if err == nil && level < required {
		err = kind.New(k, `%s until the cluster upgrade is finished. Run "holdfast admin upgrade status" to see what remains.`, consequence)
	}
	return level, err
}

// requireLevelForRules checks that the cluster supports a change to event notifications,
// replication or access logging. It returns an error if any node still runs an old release that
// would lose events or log lines. Otherwise it records the current protocol level in the change.
func (bc *bucketCatalog) requireLevelForRules(ctx context.Context, change *BucketChange) error {
	required := release.Outbox
	switch {
	case len(change.Documents[DocumentLogging]) > 0:
		required = release.AccessLogs
	case len(change.Documents[DocumentEvents]) == 0 && len(change.Documents[DocumentReplication]) == 0:
		return nil
	}
	level, err := bc.requireLevel(ctx, required, kind.InvalidRequest, "Event notifications, replication and access logs are not available")
	if err != nil {
		return err
	}
	change.Documents = maps.Clone(change.Documents)
	change.Documents[documentLevel] = []byte(strconv.FormatUint(uint64(level), 10))
	return nil
}

// requireLevelForKeys returns an error if some nodes may not support rotation or registered keys.
func (bc *bucketCatalog) requireLevelForKeys(ctx context.Context, required release.Level) error {
	_, err := bc.requireLevel(ctx, required, kind.InvalidRequest, "Key rotation and registered keys are not available")
	return err
}

// isExtendedChecksum reports whether an algorithm requires release.ExtendedChecksums. Older nodes
// store such a checksum unchanged, but can neither compute nor report it.
func isExtendedChecksum(a metapb.Checksum_Algorithm) bool { return a > metapb.Checksum_SHA256 }

// requireLevelForChecksum returns an error if some nodes may not support the algorithm.
func (bc *bucketCatalog) requireLevelForChecksum(ctx context.Context, a metapb.Checksum_Algorithm) error {
	if !isExtendedChecksum(a) {
		return nil
	}
	_, err := bc.requireLevel(ctx, release.ExtendedChecksums, kind.NotImplemented, "The checksum algorithm "+a.String()+" is not available")
	return err
}

// adoptedChecksum returns the checksum that the adopted version had in its source, or nil if that
// checksum cannot be verified and stored. If the result is nil, the version gets the default
// checksum.
func (e *Engine) adoptedChecksum(a *Adoption) *ChecksumValue {
	c := a.Checksum
	switch {
	case c == nil, isExtendedChecksum(c.Algorithm) && e.catalog.protocolLevel() < release.ExtendedChecksums:
		return nil
	case a.Multipart && c.Type == metapb.Checksum_FULL_OBJECT && !c.Algorithm.IsCRC():
		return nil
	}
	return c
}
