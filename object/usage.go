package object

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"sync"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/meta"
	"holdfast/proto/metapb"
)

// quotaManager measures the usage of buckets and enforces their quotas.
type quotaManager struct {
	cfg       *Config
	catalog   *bucketCatalog
	quotaLock chan struct{} // held by the request that is moving quota shares between groups
	gates     quotaGates
}

// Usage holds the object counts and sizes of a bucket. The values are summed over all groups, and
// each group's values are exact as of the time it was queried.
type Usage struct {
	Objects       int64 // keys visible in a listing
	Versions      int64 // excludes delete markers
	DeleteMarkers int64
	Bytes         int64 // total logical size of all versions
	UploadBytes   int64 // size of the parts of incomplete multipart uploads; not included in Bytes
	Quota         int64 // in bytes; 0 means unlimited
}

const (
	quotaDocument = "quota"
	// MaxQuota is the largest quota of a bucket in bytes.
	MaxQuota = int64(1) << 60
	// maxQuotaTransfers limits how many times one request moves quota between groups.
	maxQuotaTransfers = 3
	// quotaTimeout limits the duration of one quota operation. It must be much shorter than 15
	// minutes, because unreferenced shards are deleted after that time (see checkCommitDeadline).
	quotaTimeout = 30 * time.Second
)

// usage implements Engine.Usage.
func (qm *quotaManager) usage(ctx context.Context, bucket string) (Usage, error) {
	b, err := qm.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return Usage{}, err
	}
	groups := make([]Usage, qm.cfg.Metadata.Groups())
	err = qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) (err error) {
		groups[group-1], err = qm.groupUsage(ctx, b.id, group, quotaTimeout)
		return err
	})
	if err != nil {
		return Usage{}, err
	}
	sum := Usage{Quota: b.quota()}
	for _, u := range groups {
		sum.Objects += u.Objects
		sum.Versions += u.Versions
		sum.DeleteMarkers += u.DeleteMarkers
		sum.Bytes += u.Bytes
		sum.UploadBytes += u.UploadBytes
	}
	return sum, nil
}

// groupUsage returns the usage of a bucket in one group. The timeout applies separately to each
// page of uploads. Uploads started by AdoptionInitiator are not counted. Such an upload either
// supplies the data of a version that is already counted, or will be counted when it completes.
func (qm *quotaManager) groupUsage(ctx context.Context, bucket id.Bucket, group uint32, timeout time.Duration) (Usage, error) {
	var sum Usage
	for after := []byte(nil); ; {
		q := &metapb.GetUsage{Uploads: &metapb.UploadScan{After: after, ExceptInitiator: AdoptionInitiator}}
		pageCtx, cancel := context.WithTimeout(ctx, timeout)
		a, err := qm.cfg.Metadata.Query(pageCtx, group, &metapb.Query{Bucket: bucket[:], Op: &metapb.Query_GetUsage{GetUsage: q}})
		cancel()
		if err != nil {
			return Usage{}, err
		}
		// Use only the totals from the first page. The totals on a later page would count an upload
		// twice if it was completed between the queries.
		if after == nil {
			sum = sum.plus(a.Usage)
		}
		sum.UploadBytes += int64(a.UploadBytes)
		if after = a.UploadsAfter; len(after) == 0 {
			return sum, nil
		}
	}
}

// RecordsWriters reports whether new versions record Attributes.Writer.
func (e *Engine) RecordsWriters() bool { return e.catalog.protocolLevel() >= release.Writers }

// writerForCommand returns the writer ID to record in cmd, and raises the command's minimum
// protocol level. It returns "" if some nodes still run a release that does not track usage per
// writer.
func (e *Engine) writerForCommand(cmd *metapb.Command, writer string) string {
	if writer == "" || !e.RecordsWriters() {
		return ""
	}
	cmd.Needs = max(cmd.Needs, uint32(release.Writers))
	return writer
}

// writersPageSize is the number of writers fetched from a group per query.
const writersPageSize = 1000

// usageByWriter implements Engine.UsageByWriter.
func (qm *quotaManager) usageByWriter(ctx context.Context, bucket string) (bucketUsage Usage, byWriter map[string]Usage, err error) {
	total, err := qm.usage(ctx, bucket)
	if err != nil || qm.catalog.protocolLevel() < release.Writers {
		return total, nil, err
	}
	b, err := qm.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return bucketUsage, nil, err
	}
	// Query the object totals again together with the per-writer usage, so that both come from the
	// same snapshot.
	bucketUsage, byWriter = Usage{UploadBytes: total.UploadBytes, Quota: total.Quota}, map[string]Usage{}
	var mu sync.Mutex
	err = qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		for q := (&metapb.GetUsage{Writers: writersPageSize}); ; {
			a, err := qm.cfg.Metadata.Query(ctx, group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_GetUsage{GetUsage: q}})
			if err != nil {
				return err
			}
			mu.Lock()
			if q.WriterAfter == "" {
				bucketUsage = bucketUsage.plus(a.Usage)
			}
			for _, w := range a.Writers {
				byWriter[w.Writer] = byWriter[w.Writer].plus(w.Usage)
				q.WriterAfter = w.Writer
			}
			mu.Unlock()
			if !a.Truncated {
				return nil
			}
		}
	})
	return bucketUsage, byWriter, err
}

func (u Usage) plus(other *metapb.Usage) Usage {
	u.Objects += int64(other.Objects)
	u.Versions += int64(other.Versions)
	u.DeleteMarkers += int64(other.DeleteMarkers)
	u.Bytes += int64(other.Bytes)
	return u
}

// quota returns the bucket's quota in bytes, or 0 if it has none.
func (b *bucketRecord) quota() int64 {
	n, _ := strconv.ParseInt(string(b.Documents[quotaDocument]), 10, 64)
	return n
}

// queryQuotaShares returns the usage and quota share of a bucket in each group, in group order.
func (qm *quotaManager) queryQuotaShares(ctx context.Context, b bucketRecord) ([]*metapb.Usage, error) {
	shares := make([]*metapb.Usage, qm.cfg.Metadata.Groups())
	err := qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		a, err := qm.cfg.Metadata.Query(ctx, group, &metapb.Query{Bucket: b.id[:], Op: &metapb.Query_GetUsage{GetUsage: &metapb.GetUsage{}}})
		if err != nil {
			return err
		}
		shares[group-1] = a.GetUsage()
		return nil
	})
	return shares, err
}

func (qm *quotaManager) applyQuotaGrant(ctx context.Context, b bucketRecord, group uint32, g *metapb.GrantQuota) (*metapb.Result, error) {
	return qm.cfg.Metadata.Apply(ctx, group, &metapb.Command{NowMs: qm.cfg.Now().UnixMilli(), Bucket: b.id[:], Op: &metapb.Command_GrantQuota{GrantQuota: g}})
}

// A bucket's quota is divided among the groups. Each group enforces its share independently, so the
// total never exceeds the quota. When a share is too small for a request, unused quota is
// transferred from other groups. If a node crashes during a transfer, the amount in transit is lost
// until the quota is set again. A failure can therefore only make the limit stricter.

// setQuota implements Engine.SetQuota.
func (qm *quotaManager) setQuota(ctx context.Context, bucket string, bytes int64) error {
	if bytes < 0 || bytes > MaxQuota {
		return kind.New(kind.InvalidArgument, "quota must be between 0 (unlimited) and %d bytes", MaxQuota)
	}
	b, err := qm.catalog.lookupBucket(ctx, bucket)
	if err != nil {
		return err
	}
	document := []byte(nil)
	if bytes > 0 {
		document = strconv.AppendInt(nil, bytes, 10)
	}
	info, err := qm.catalog.updateBucket(ctx, bucket, BucketChange{Documents: map[string][]byte{quotaDocument: document}})
	if err != nil {
		return err
	}
	if bytes == 0 {
		return qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
			_, err := qm.applyQuotaGrant(ctx, b, group, &metapb.GrantQuota{QuotaRevision: info.Revision, Unlimited: true})
			return err
		})
	}
	granted, err := qm.initQuotaShares(ctx, b, info.Revision)
	if err != nil || granted >= uint64(bytes) {
		return err
	}
	free, groups := uint64(bytes)-granted, uint64(qm.cfg.Metadata.Groups())
	return qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		share := free / groups
		if group == 1 {
			share += free % groups
		}
		_, err := qm.applyQuotaGrant(ctx, b, group, &metapb.GrantQuota{QuotaRevision: info.Revision, AddBytes: share})
		return err
	})
}

// initQuotaShares sets each group's quota share to the group's current usage, and returns the sum
// of the shares.
func (qm *quotaManager) initQuotaShares(ctx context.Context, b bucketRecord, revision uint64) (granted uint64, err error) {
	var mu sync.Mutex
	err = qm.cfg.forEachGroup(ctx, func(ctx context.Context, group uint32) error {
		res, err := qm.applyQuotaGrant(ctx, b, group, &metapb.GrantQuota{QuotaRevision: revision, Start: true})
		if err != nil {
			return err
		}
		mu.Lock()
		granted += res.GetUsage().GetGrantedBytes()
		mu.Unlock()
		return nil
	})
	return granted, err
}

// transferQuota moves unused quota to the group of t, so that the group can store the given number
// of bytes. It returns kind.QuotaExceeded if the combined unused quota of all groups is not enough.
func (qm *quotaManager) transferQuota(ctx context.Context, t target, bytes uint64) error {
	b, err := qm.catalog.lookupTargetBucket(ctx, t)
	if err != nil {
		return err
	}
	// A single lock for all buckets is enough. Transfers are rare, and a waiting request often
	// finds that the previous transfer freed enough quota.
	ctx, cancel := context.WithTimeout(ctx, quotaTimeout)
	defer cancel()
	select {
	case qm.quotaLock <- struct{}{}:
		defer func() { <-qm.quotaLock }()
	case <-ctx.Done():
		return kind.New(kind.Unavailable, "timed out waiting for a quota reservation; some metadata may be unavailable")
	}
	shares, err := qm.queryQuotaShares(ctx, b)
	if err != nil {
		return err
	}
	revision, spare := uint64(0), uint64(0)
	for _, u := range shares {
		revision, spare = max(revision, u.QuotaRevision), spare+unusedQuota(u)
	}
	available := unusedQuota(shares[t.group-1])
	switch {
	case available >= bytes:
		return nil
	case spare < bytes:
		return errQuotaExceeded()
	}
	taken, err := qm.reclaimQuota(ctx, b, t.group, shares, revision, bytes-available)
	if taken > 0 {
		if _, giveErr := qm.applyQuotaGrant(context.WithoutCancel(ctx), b, t.group, &metapb.GrantQuota{QuotaRevision: revision, AddBytes: taken}); giveErr != nil {
			return giveErr
		}
	}
	return err
}

// reclaimQuota takes at least neededBytes of unused quota from groups other than exceptGroup. It
// starts with the group that has the most to spare. From each group that it uses, it takes at least
// half of the unused quota, so that the next request does not need another transfer.
func (qm *quotaManager) reclaimQuota(ctx context.Context, b bucketRecord, exceptGroup uint32,
	shares []*metapb.Usage, revision, neededBytes uint64) (taken uint64, err error) {
	order := make([]int, len(shares))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(x, y int) int { return cmp.Compare(unusedQuota(shares[y]), unusedQuota(shares[x])) })
	for _, i := range order {
		group := meta.SystemGroup + 1 + uint32(i)
		spare := unusedQuota(shares[i])
		if group == exceptGroup || spare == 0 {
			continue
		}
		if taken >= neededBytes {
			break
		}
		res, err := qm.applyQuotaGrant(ctx, b, group, &metapb.GrantQuota{QuotaRevision: revision, TakeBytes: min(max(neededBytes-taken, spare/2), spare)})
		if err != nil {
			return taken, err
		}
		taken += res.GetTakenBytes()
	}
	return taken, nil
}

// unusedQuota returns the number of bytes left in a group's quota share.
func unusedQuota(u *metapb.Usage) uint64 {
	if !u.GetLimited() || u.GrantedBytes < u.Bytes {
		return 0
	}
	return u.GrantedBytes - u.Bytes
}

func errQuotaExceeded() error {
	return kind.New(kind.QuotaExceeded, "The request would exceed the bucket quota.")
}

// bytesAdded returns the number of bytes that cmd adds to the versions of its bucket. It returns 0
// for a command that fills in the data of a remote version.
func bytesAdded(cmd *metapb.Command) uint64 {
	switch op := cmd.Op.(type) {
	case *metapb.Command_PutVersion:
		if !op.PutVersion.Fill {
			return op.PutVersion.GetManifest().GetSize()
		}
	case *metapb.Command_CompleteUpload:
		if !op.CompleteUpload.Fill {
			return uint64(max(op.CompleteUpload.GetExpectSize()-1, 0))
		}
	}
	return 0
}
