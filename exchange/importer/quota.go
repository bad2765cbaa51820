package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"holdfast/exchange/client"
)

// quotaName is the name used for the quota in reports about bucket settings.
const quotaName = "quota"

// fetchQuota returns the quota of a source bucket in bytes, or 0 if the bucket has none. Because S3
// has no quota API, fetchQuota uses MinIO's admin API, which Holdfast also implements. Other stores
// are assumed to have no quotas.
func (r *s3Source) fetchQuota(ctx context.Context, bucket string) (int64, error) {
	text, err := r.DoDocument(ctx, http.MethodGet, "minio", "admin/v3/get-bucket-quota", url.Values{"bucket": {bucket}}, nil)
	var s3Err *client.Error
	if errors.As(err, &s3Err) && !client.IsCode(err, "AccessDenied") && !errors.Is(err, client.ErrUnavailable) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	var q struct {
		Size  int64 `json:"size"`
		Quota int64 `json:"quota"` // used by older releases
	}
	if err := json.Unmarshal(text, &q); err != nil {
		return 0, fmt.Errorf("parsing the bucket quota: %w", err)
	}
	return cmp.Or(q.Size, q.Quota), nil
}

// importQuota copies the quota of a source bucket.
func (r *jobRunner) importQuota(ctx context.Context, bucket string) error {
	bytes, err := r.from.fetchQuota(ctx, bucket)
	if err != nil || bytes <= 0 {
		return err
	}
	return r.i.cfg.Engine.SetQuota(ctx, bucket, bytes)
}

// quotaDifference describes how the local quota differs from the source's quota. It returns "" if
// the quotas are equal or if the source has no quota.
func (r *jobRunner) quotaDifference(ctx context.Context, bucket string) (string, error) {
	want, err := r.from.fetchQuota(ctx, bucket)
	switch {
	case errors.Is(err, client.ErrUnavailable):
		return "", err
	case err != nil:
		return fmt.Sprintf("%s: cannot read from the source: %v", quotaName, err), nil
	case want <= 0:
		return "", nil
	}
	u, err := r.i.cfg.Engine.Usage(ctx, bucket)
	if err != nil || u.Quota == want {
		return "", err
	}
	return quotaName, nil
}
