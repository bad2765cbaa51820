package targets

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holdfast/exchange/replicator"
	"holdfast/internal/testsupport/storetest"
	"holdfast/internal/wait"
)

type unfinishedUpgrade struct{ replicator.Engine }

func (unfinishedUpgrade) SupportsCiphertext() bool { return false }

func TestReplicateSSECRequiresS3TargetAndFinishedUpgrade(t *testing.T) {
	here := storetest.New(t)
	all, err := New(Config{Metadata: here.Meta, Outboxes: here.Engine, Versions: unfinishedUpgrade{here.Engine}, Buckets: here.Engine, Accounts: here.Access, Secret: here.Secret, Region: "us-east-1"})
	if err != nil {
		t.Fatal(err)
	}
	defer all.Close()
	for kind, want := range map[string]string{S3: "upgrade", Webhook: "not supported"} {
		_, err := all.Add(t.Context(), Target{Name: "dr", Kind: kind, URL: here.HTTP.URL, ReplicateSSEC: true}, Credentials{User: "u", Password: "p"})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", kind, err, want)
		}
	}
}

// The server responds only when the expected number of requests are in progress.
func TestS3ConnectionsFollowFileLimit(t *testing.T) {
	const requests = 512
	for fileLimit, want := range map[int]int64{ampleFileLimit - 1: pooledS3Connections, ampleFileLimit: requests} {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var received, opened, closed atomic.Int64
		release := make(chan struct{})
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			if received.Add(1) == want {
				close(release)
			}
			select {
			case <-release:
			case <-ctx.Done():
			}
		}))
		server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				opened.Add(1)
			} else if state == http.StateClosed {
				closed.Add(1)
			}
		}
		server.Start()
		defer server.Close()
		to, err := newS3Client(&Target{URL: server.URL}, &Credentials{User: "u", Password: "p"}, "us-east-1", fileLimit)
		if err != nil {
			t.Fatal(err)
		}
		defer to.Close()
		var all sync.WaitGroup
		var failed atomic.Int64
		for range requests {
			all.Go(func() {
				if _, err := to.DoHeader(ctx, http.MethodHead, "bucket", "key", nil, nil, nil); err != nil {
					failed.Add(1)
				}
			})
		}
		all.Wait()
		if opened.Load() != want || failed.Load() > 0 {
			t.Fatalf("file limit %d: %d connections, want %d; %d requests failed", fileLimit, opened.Load(), want, failed.Load())
		}
		for want-closed.Load() > pooledS3Connections {
			if wait.Sleep(ctx, 10*time.Millisecond) != nil {
				t.Fatalf("file limit %d: %d connections stay idle", fileLimit, want-closed.Load())
			}
		}
	}
}
