package s3

import (
	"context"

	"holdfast/bucket/customerkey"
	"holdfast/object"
)

// Rewrap authorizes the request and reports the new encryption, but does not change the version.
func (f *fakeEngine) Rewrap(ctx context.Context, r object.RewrapRequest) (object.Info, error) {
	info, err := f.Stat(ctx, r.Bucket, r.Key, r.VersionID)
	if err == nil {
		err = r.Authorize(&info)
	}
	info.SSE = r.SSE
	return info, err
}

func (f *fakeEngine) ChangeCustomerKeys(ctx context.Context, bucket string, _ object.CustomerKeyChange) (customerkey.List, error) {
	_, err := f.HeadBucket(ctx, bucket)
	return customerkey.List{}, err
}

func (f *fakeEngine) ListKeyUsage(ctx context.Context, r object.KeyUsageRequest) (customerkey.UsagePage, error) {
	_, err := f.HeadBucket(ctx, r.Bucket)
	return customerkey.UsagePage{}, err
}
