package stock

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"

	"github.com/minio/minio-go/v7"
)

// VerifyVersion returns an error if a version cannot be read or has unexpected content. The corrupt
// result is true only in the second case.
func (d *Dataset) VerifyVersion(ctx context.Context, core *minio.Core, v *Version) (corrupt bool, err error) {
	if v.DeleteMarker {
		return false, nil
	}
	opts := minio.GetObjectOptions{VersionID: v.ID}
	if v.Encryption == "SSE-C" {
		opts.ServerSideEncryption = d.key
	}
	body, _, _, err := core.GetObject(ctx, v.Bucket, v.Key, opts)
	if err != nil {
		return false, err
	}
	defer body.Close()
	sum := sha256.New()
	n, err := io.Copy(sum, body)
	if err != nil {
		return false, err
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != v.SHA256 || n != int64(v.Size) {
		return true, fmt.Errorf("content mismatch: read %d bytes with SHA-256 %s, wrote %d bytes", n, got, v.Size)
	}
	return false, nil
}
