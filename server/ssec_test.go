package server_test

import (
	"bytes"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/erasure"
	"holdfast/internal/testsupport/servertest"
	"holdfast/server"
)

// ssecObjects returns one object that is stored inline in the metadata and one that is stored in
// shards.
func ssecObjects() map[string][]byte {
	return map[string][]byte{"inline": servertest.Payload(1000), "sharded": servertest.Payload(1_000_000)}
}

// withRetries gives r a client that retries failed requests, as SDKs do by default.
func withRetries(t *testing.T, r *servertest.Server) *servertest.Server {
	t.Helper()
	client, err := minio.New(r.Address, &minio.Options{
		Creds:  credentials.NewStaticV4(servertest.Root.AccessKey, servertest.Root.SecretKey, ""),
		Secure: true, Transport: r.HTTP.Transport, Region: "us-east-1", MaxRetries: 100,
	})
	if err != nil {
		t.Fatal(err)
	}
	r.Client = client
	return r
}

// readStatus returns the HTTP status of a GET that is expected to fail.
func readStatus(t *testing.T, r *servertest.Server, name string, key encrypt.ServerSide) int {
	t.Helper()
	o, err := r.GetObject(t.Context(), "bucket", name, minio.GetObjectOptions{ServerSideEncryption: key})
	if err == nil {
		defer o.Close()
		_, err = io.Copy(io.Discard, o)
	}
	return minio.ToErrorResponse(err).StatusCode
}

func TestSSECOnStandaloneServer(t *testing.T) {
	t.Parallel()
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Address = f.Listen(t)
	rawKey, objects := servertest.Payload(32), ssecObjects()
	key, err := encrypt.NewSSEC(rawKey)
	if err != nil {
		t.Fatal(err)
	}
	r := f.Start(t)
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	secrets := map[string][]byte{"the client's key": rawKey}
	for name, body := range objects {
		r.Put(t, name, body, key)
		secrets["the plaintext of "+name] = body[:32]
	}
	if err := r.Stop(); err != nil {
		t.Fatal(err)
	}

	err = filepath.WalkDir(f.Config.Data[0], func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		stored, err := os.ReadFile(path)
		for what, secret := range secrets {
			if bytes.Contains(stored, secret) {
				t.Errorf("%s contains %s", path, what)
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}

	r = f.Start(t)
	for name, body := range objects {
		r.CheckObject(t, name, body, key)
		if got := readStatus(t, r, name, customerKey(t)); got != http.StatusForbidden {
			t.Errorf("GET %s with a wrong key: status %d, want 403", name, got)
		}
		if got := readStatus(t, r, name, nil); got != http.StatusBadRequest {
			t.Errorf("GET %s without a key: status %d, want 400", name, got)
		}
	}
}

// This test stops the node gracefully. Crashes are covered by internal/sim and scripts/faults.
func TestSSECSurvivesNodeShutdown(t *testing.T) {
	t.Parallel()
	const size = 4
	var fixtures []*servertest.Fixture
	var peers []string
	for n := range size {
		f := servertest.New(t, 1, erasure.Scheme{K: 2, M: 2})
		f.Config.Network = server.Network{
			Name: fmt.Sprint("node", n), Expect: size, Peer: f.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1",
		}
		fixtures, peers = append(fixtures, f), append(peers, f.Config.Network.Peer)
	}
	var processes []*servertest.Process
	for _, f := range fixtures {
		f.Config.Secret, f.Config.Network.Join = fixtures[0].Config.Secret, peers
		processes = append(processes, f.StartAsync(t))
	}
	var nodes []*servertest.Server
	for _, p := range processes {
		nodes = append(nodes, withRetries(t, p.WaitReady(t)))
	}
	if err := nodes[0].MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	key, objects := customerKey(t), ssecObjects()
	for name, body := range objects {
		nodes[0].Put(t, name, body, key)
	}

	if err := nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	objects["later"] = servertest.Payload(1_000_000)
	nodes[1].Put(t, "later", objects["later"], key)
	for _, node := range nodes[1:] {
		for name, body := range objects {
			node.CheckObject(t, name, body, key)
		}
	}
}
