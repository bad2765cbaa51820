package auditing

import (
	"context"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/identity/sigv4"
	"holdfast/internal/audit"
)

func TestSetCachedClaimedKeyDoesNotWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookup := func(ctx context.Context, accessKey string) (sigv4.Credentials, bool, error) {
			if accessKey == "cached" {
				return sigv4.Credentials{AccessKey: accessKey, SecretKey: "secret"}, true, nil
			}
			<-ctx.Done()
			return sigv4.Credentials{}, false, ctx.Err()
		}
		for key, want := range map[string]string{"cached": "cached", "other": redacted} {
			r, start := httptest.NewRequest("GET", "/", nil), time.Now()
			sigv4.Sign(r, sigv4.Credentials{AccessKey: key, SecretKey: "wrong"}, "us-east-1", "s3", start, "UNSIGNED-PAYLOAD")
			var e audit.Entry
			if SetCachedClaimedKey(&e, r, lookup); e.ClaimedAccessKey != want || time.Since(start) > 0 {
				t.Errorf("%s: got %q after %s", key, e.ClaimedAccessKey, time.Since(start))
			}
		}
	})
}
