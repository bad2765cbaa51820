package main

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/minio/minio-go/v7"

	"holdfast/internal/testsupport/ports"
	"holdfast/scripts/faults/receivers"
)

// thirdPartyStore emulates an S3 store other than Holdfast. It receives only the newest version of
// each key.
type thirdPartyStore struct {
	*receivers.Store
	t           *deliveryTest
	backend     *server // the Holdfast server behind the emulator
	address     string
	prevMode    receivers.Mode
	rejectCount int // number of times the rejecting mode was set
}

// storeName is the name under which the store is registered as a target. It is also the prefix of
// the keys that the store receives.
const storeName = "store"

// storeRules returns a configuration that replicates all keys to the remote site. Keys with the
// prefix storeName are also replicated to the third-party store.
func storeRules() string {
	return strings.NewReplacer("arn:aws:s3::other:"+siteBucket, "arn:aws:s3::"+siteName+":"+sourceBucket, "</ReplicationConfiguration>",
		`<Rule><ID>store</ID><Priority>2</Priority><Filter><Prefix>`+storeName+`/</Prefix></Filter><Status>Enabled</Status><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication>`+
			`<Destination><Bucket>arn:aws:s3::`+storeName+`:`+sourceBucket+`</Bucket></Destination></Rule></ReplicationConfiguration>`).Replace(siteRules)
}

// startStore starts a Holdfast server and the proxy that makes it look like a third-party store.
func (t *deliveryTest) startStore(ctx context.Context) error {
	dir := filepath.Join(t.srv.dir, storeName)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	srv, err := newServer(ctx, dir, t.srv.binary)
	if err != nil {
		return err
	}
	t.store = &thirdPartyStore{t: t, backend: srv}
	if err := srv.start(ctx); err != nil {
		return err
	}
	if err := srv.connect(); err != nil {
		return err
	}
	core := srv.fronts.All()[0].Core()
	if err := core.MakeBucket(ctx, sourceBucket, minio.MakeBucketOptions{}); err != nil {
		return err
	}
	address, _, err := ports.Reserve("127.0.0.1") // held until this process exits, because the emulator is restarted
	if err != nil {
		return err
	}
	_, port, _ := net.SplitHostPort(address)
	t.store.address = address
	if t.store.Store, err = receivers.NewStore(dir, port, srv.address, srv.caFile(), sourceBucket, core, &t.ledger); err != nil {
		return err
	}
	return t.store.Store.SetMode(ctx, receivers.Healthy)
}

// stop kills the emulator and its backend.
func (s *thirdPartyStore) stop() {
	if s.Store != nil {
		s.Abort()
	}
	s.backend.kill()
}

// registerTarget adds the store as a replication target with the given region, which may be wrong
// on purpose.
func (s *thirdPartyStore) registerTarget(ctx context.Context, region string) error {
	file := filepath.Join(s.backend.dir, "user.env")
	if err := os.WriteFile(file, []byte("AWS_ACCESS_KEY_ID=anyone\nAWS_SECRET_ACCESS_KEY=of-the-harness\n"), 0o600); err != nil {
		return err
	}
	_, err := s.t.srv.runAdmin(ctx, "replication", "target", "add", storeName, "--url", "http://"+s.address, "--allow-http", "--target-credentials", file, "--target-region", region)
	return err
}

// SetMode implements receivers.Receiver. On every second switch to the Rejecting mode, it provokes
// the rejections by registering the target with the wrong region. When the store leaves that mode,
// SetMode reapplies the replication rules, as an operator would. This resends the versions that had
// failed permanently.
func (s *thirdPartyStore) SetMode(ctx context.Context, mode receivers.Mode) error {
	prev, region, behave := s.prevMode, receivers.StoreRegion, mode
	s.prevMode = mode
	if mode == receivers.Rejecting {
		if s.rejectCount++; (uint64(s.rejectCount)+s.t.seed)%2 == 0 {
			region, behave = "nowhere-1", receivers.Healthy
		}
	}
	if err := s.Store.SetMode(ctx, behave); err != nil || mode != receivers.Rejecting && prev != receivers.Rejecting {
		return err
	}
	if err := s.registerTarget(ctx, region); err != nil || mode == receivers.Rejecting {
		return err
	}
	return s.t.putBucketConfig(ctx, "replication", storeRules())
}

// compareWithSource checks that, under the store's key prefix, the store and the source server have
// the same current objects. It returns the number of objects.
func (s *thirdPartyStore) compareWithSource(ctx context.Context) (n int, err error) {
	var all [2]map[string]string
	for i, at := range []*server{s.t.srv, s.backend} {
		all[i] = map[string]string{}
		for o := range at.fronts.All()[0].Core().Client.ListObjects(ctx, sourceBucket, minio.ListObjectsOptions{Recursive: true, Prefix: storeName + "/"}) {
			if o.Err != nil {
				return 0, o.Err
			}
			all[i][o.Key] = fmt.Sprintf("%d bytes with MD5 %s", o.Size, o.ETag)
		}
	}
	for key := range all[1] {
		if all[0][key] == "" {
			return 0, fmt.Errorf("the third-party store still has deleted key %s", key)
		}
	}
	for key, text := range all[0] {
		if all[1][key] != text {
			return 0, fmt.Errorf("%s differs between the source (%s) and the third-party store (%q)", key, text, all[1][key])
		}
	}
	return len(all[0]), nil
}
