package main

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/cli/clustercmd"
	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/keyfile"
	"holdfast/internal/rpc"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

// testNode is an in-process cluster node that can be started and stopped repeatedly.
type testNode struct {
	*servertest.Fixture
	process *servertest.Process
}

// newTestNodes configures the given number of single-drive storage nodes, followed by one front
// node.
func newTestNodes(t *testing.T, storage int) (all []*testNode) {
	t.Helper()
	var join []string
	for n := range storage + 1 {
		m := &testNode{Fixture: servertest.New(t, 1, erasure.Scheme{})}
		m.Config.Address = m.Listen(t)
		m.Config.Network = server.Network{Expect: storage, Peer: m.Listen(t), Gossip: servertest.ReserveAddress(t), Advertise: "127.0.0.1", Name: "node" + string(rune('1'+n))}
		m.Config.LeaderWaitTimeout = servertest.Timeout
		if join = append(join, m.Config.Network.Peer); n == storage {
			m.Config.Data, m.Config.Network.Expect, m.Config.Network.Name = nil, 0, "front"
		}
		all = append(all, m)
	}
	for _, m := range all {
		m.Config.Secret, m.Config.Network.Join = all[0].Config.Secret, join[:storage]
	}
	return all
}

// boot starts the node without waiting for it to become ready.
func (n *testNode) boot(t *testing.T) {
	t.Helper()
	n.process = n.StartAsync(t)
}

// waitReady waits until the node is serving clients.
func (n *testNode) waitReady(t *testing.T) *servertest.Server {
	t.Helper()
	return n.process.WaitReady(t)
}

func (n *testNode) stop() error { return n.process.Stop() }

// restartWithSecret restarts the node with the cluster secret s.
func (n *testNode) restartWithSecret(t *testing.T, s secret.Cluster) *servertest.Server {
	t.Helper()
	if err := n.stop(); err != nil {
		t.Fatal(err)
	}
	n.Config.Secret = s
	n.boot(t)
	return n.waitReady(t)
}

// startWorkload writes and reads objects through r, with retries, until stop is called. stop
// returns the number of successful round trips.
func startWorkload(t *testing.T, r *servertest.Server) (stop func() int64) {
	client, err := minio.New(r.Address, &minio.Options{
		Creds: credentials.NewStaticV4("tester", "tester-password", ""), Secure: true, Transport: r.HTTP.Transport, Region: "us-east-1", MaxRetries: 20,
	})
	if err != nil {
		t.Fatal(err)
	}
	var done atomic.Int64
	var wg sync.WaitGroup
	ended := make(chan struct{})
	wg.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-ended:
				return
			default:
			}
			key, body := "busy/"+string(rune('a'+n%20)), servertest.Payload(1+(n%2)*200_000)
			if _, err := client.PutObject(t.Context(), "bucket", key, bytes.NewReader(body), int64(len(body)), minio.PutObjectOptions{}); err != nil {
				t.Errorf("background write: %v", err)
				return
			}
			o, err := client.GetObject(t.Context(), "bucket", key, minio.GetObjectOptions{})
			if err == nil {
				var got []byte
				if got, err = io.ReadAll(o); err == nil && !bytes.Equal(got, body) {
					err = errors.New("content mismatch")
				}
			}
			if err != nil {
				t.Errorf("background read: %v", err)
				return
			}
			done.Add(1)
		}
	})
	return sync.OnceValue(func() int64 { close(ended); wg.Wait(); return done.Load() })
}

// clientResources holds data and credentials that are created before a secret rotation and must
// still work after it.
type clientResources struct {
	sealed    []byte // contents of an SSE-S3 object
	user      sigv4.Credentials
	session   sigv4.Credentials
	presigned string // path and query
	account   string
}

func createClientResources(t *testing.T, r *servertest.Server) (b clientResources) {
	t.Helper()
	if err := r.MakeBucket(t.Context(), "bucket", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	b.sealed = servertest.Payload(300_000)
	r.Put(t, "sealed", b.sealed, encrypt.NewSSE())
	b.user = r.CreateUser(t, "ada", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:*","Resource":"*"}`))
	code, text := r.SendRequest(t, b.user, "sts", "POST", "/", "Action=GetSessionToken&Version=2011-06-15", "Content-Type", "application/x-www-form-urlencoded")
	b.session = sigv4.Credentials{AccessKey: servertest.XMLElement(text, "AccessKeyId"), SecretKey: servertest.XMLElement(text, "SecretAccessKey"), SessionToken: servertest.XMLElement(text, "SessionToken")}
	if code != http.StatusOK || b.session.SessionToken == "" {
		t.Fatalf("%d %s", code, text)
	}
	u, err := r.PresignedGetObject(t.Context(), "bucket", "sealed", time.Hour, url.Values{})
	if err != nil {
		t.Fatal(err)
	}
	b.presigned = u.String()
	b.account = rootAccountID(t, r)
	return b
}

// rootAccountID returns the ID of the root user's account.
func rootAccountID(t *testing.T, r *servertest.Server) string {
	t.Helper()
	_, text := r.SendRequest(t, servertest.Root, "sts", "POST", "/", "Action=GetCallerIdentity&Version=2011-06-15", "Content-Type", "application/x-www-form-urlencoded")
	return servertest.XMLElement(text, "Account")
}

// checkClientResources checks that the object is readable with every credential in b, and that the
// account ID is unchanged.
func checkClientResources(t *testing.T, r *servertest.Server, b clientResources) {
	t.Helper()
	r.CheckObject(t, "sealed", b.sealed, nil)
	for name, c := range map[string]sigv4.Credentials{"user": b.user, "session": b.session} {
		var more []string
		if c.SessionToken != "" {
			more = []string{"X-Amz-Security-Token", c.SessionToken}
		}
		if code, text := r.SendRequest(t, c, "s3", "GET", "/bucket/sealed", "", more...); code != http.StatusOK || text != string(b.sealed) {
			t.Errorf("GET as %s: status %d, %d bytes", name, code, len(text))
		}
	}
	if code, text := r.Fetch(t, b.presigned); code != http.StatusOK || text != string(b.sealed) {
		t.Errorf("GET with presigned URL: status %d, %d bytes", code, len(text))
	}
	if account := rootAccountID(t, r); account != b.account || account == "" {
		t.Errorf("account ID is %q, want %q", account, b.account)
	}
}

// waitForSecretStatus runs "secret status" until it reaches every node and exits with status want,
// and returns the last result. Retries are needed because gossip takes a moment to discover a
// restarted node.
func waitForSecretStatus(t *testing.T, want int) (s operations.SecretStatus) {
	t.Helper()
	servertest.Eventually(t, fmt.Sprintf("the exit status %d of secret status", want), func() bool {
		code, out, _ := runAdmin(t, "secret", "status", "--json")
		s = operations.SecretStatus{}
		err := json.Unmarshal([]byte(out), &s)
		return err == nil && code == want && !slices.ContainsFunc(s.Nodes, func(n operations.SecretNode) bool { return n.Error != "" })
	})
	return s
}

// TestClusterSecretRotationUnderLoad rotates the secret while a client reads and writes. One node
// is down when the rotation starts, and returns with the old secret. The front node switches to the
// new secret before all other nodes.
func TestClusterSecretRotationUnderLoad(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	all := newTestNodes(t, 3)
	oldSecret := all[0].Config.Secret
	for _, m := range all {
		m.boot(t)
	}
	for _, m := range all[:3] {
		m.waitReady(t)
	}
	front := all[3].waitReady(t)
	resources := createClientResources(t, front)
	useServerInParallelTest(t, front)
	stop := startWorkload(t, front)

	if err := all[2].stop(); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "new.secret")
	code, output, errs := runAdmin(t, "secret", "rotate", file)
	if code != 0 || !strings.Contains(output, "0 of 4 nodes have the new secret") {
		t.Fatalf("rotate: %d %s%s", code, output, errs)
	}
	next, err := secret.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	all[2].boot(t) // this node missed the start of the rotation
	all[2].waitReady(t)
	if s := waitForSecretStatus(t, int(clustercmd.ExitRestartNeeded)); !s.Changing || s.Ready || len(s.Nodes) != 4 || slices.ContainsFunc(s.Nodes, func(n operations.SecretNode) bool { return n.Secret != operations.SecretOld }) {
		t.Errorf("with all nodes on the old secret: %+v", s)
	}
	if code, _, errs := runAdmin(t, "secret", "finish"); code != 1 || !strings.Contains(errs, "node1 (old)") || !strings.Contains(errs, "SecretInUse") {
		t.Errorf("finish too early: %d %s", code, errs)
	}
	if n := stop(); n == 0 {
		t.Error("the workload made no progress")
	}
	front = all[3].restartWithSecret(t, next)
	stop = startWorkload(t, front)
	for _, m := range all[:3] {
		m.restartWithSecret(t, next)
	}
	s := waitForSecretStatus(t, int(clustercmd.ExitReadyToFinish))
	if !s.Ready || s.New != next.Fingerprint() || s.Current != oldSecret.Fingerprint() {
		t.Errorf("with all nodes on the new secret: %+v", s)
	}
	checkClientResources(t, front, resources)
	if code, out, errs := runAdmin(t, "secret", "finish"); code != 0 || !strings.Contains(out, "You can delete the old one") {
		t.Fatalf("finish: %d %s%s", code, out, errs)
	}
	if s := waitForSecretStatus(t, 0); s.Changing || !s.Ready || s.Current != next.Fingerprint() {
		t.Errorf("after finish: %+v", s)
	}

	for _, m := range []*testNode{all[1], all[3]} { // a storage node stores the keyring; a front node does not
		if m == all[3] {
			if n := stop(); n == 0 {
				t.Error("the workload made no progress")
			}
		}
		if err := m.stop(); err != nil {
			t.Fatal(err)
		}
		m.Config.Secret = oldSecret
		ctx, cancel := context.WithTimeout(t.Context(), servertest.Timeout)
		err := server.Run(ctx, m.Config, func(server.Ready) error { return errors.New("the node was admitted") })
		if cancel(); !errors.Is(err, rpc.ErrSecretReplaced) || !strings.Contains(err.Error(), "restart this node with the new secret in --cluster-secret-file") {
			t.Errorf("%s with the old secret: %v", m.Config.Network.Name, err)
		}
		m.Config.Secret = next
		m.boot(t)
		front = m.waitReady(t)
	}
	checkClientResources(t, front, resources)
	checkSecretsNotLeaked(t, all, output, filepath.Join(all[0].Dir, "cluster.secret"), file)
}

// checkSecretsNotLeaked checks that the secrets in files do not appear in the nodes' logs, their
// data directories or the printed output.
func checkSecretsNotLeaked(t *testing.T, all []*testNode, printed string, files ...string) {
	t.Helper()
	var forms []string
	for _, file := range files {
		text, err := keyfile.ReadLine(file)
		if err != nil {
			t.Fatal(err)
		}
		raw, err := base64.StdEncoding.DecodeString(text)
		if err != nil {
			t.Fatal(err)
		}
		forms = append(forms, text, string(raw), hex.EncodeToString(raw))
	}
	check := func(where, text string) {
		for _, form := range forms {
			if strings.Contains(text, form) {
				t.Errorf("a cluster secret is in %s", where)
			}
		}
	}
	check("the command output", printed)
	for _, m := range all {
		check("the log of "+m.Config.Network.Name, m.Log.String())
		_ = filepath.WalkDir(m.Dir, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || d.Name() == "cluster.secret" || d.Type() != 0 {
				return err
			}
			text, err := os.ReadFile(path)
			check(path, string(text))
			return err
		})
	}
}

// TestNodeRejoinsAfterMissingSecretFinish checks that a node can rejoin if it was down when the
// rotation finished. Its keyring still lists both secrets, while the other nodes accept only the
// new one.
func TestNodeRejoinsAfterMissingSecretFinish(t *testing.T) {
	slowtest.Integration(t)
	t.Parallel()
	all := newTestNodes(t, 3)[:3]
	for _, m := range all {
		m.boot(t)
	}
	first := all[0].waitReady(t)
	all[1].waitReady(t)
	all[2].waitReady(t)
	useServerInParallelTest(t, first)
	file := filepath.Join(t.TempDir(), "new.secret")
	if code, _, errs := runAdmin(t, "secret", "rotate", file); code != 0 {
		t.Fatal(errs)
	}
	next, err := secret.Load(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range all {
		m.restartWithSecret(t, next)
	}
	if err := all[2].stop(); err != nil {
		t.Fatal(err)
	}
	unanswered := false // a request that timed out may have taken effect
	servertest.Eventually(t, "the change is finished", func() bool {
		code, _, errs := runAdmin(t, "secret", "finish", "--force")
		switch {
		case code == 0, unanswered && strings.Contains(errs, operations.CodeNotChanging):
			return true
		case !strings.Contains(errs, "ServiceUnavailable"):
			t.Fatal(errs)
		}
		unanswered = true
		return false
	})
	for _, m := range all[:2] { // a restart discards the old gossip key
		if err := m.stop(); err != nil {
			t.Fatal(err)
		}
	}
	all[0].boot(t)
	all[2].boot(t) // these two nodes form a quorum
	all[0].waitReady(t)
	all[2].waitReady(t)
	// waitForSecretStatus would block on node2
	servertest.Eventually(t, "the node has learned that the rotation finished", func() bool {
		code, out, _ := runAdmin(t, "secret", "status", "--json")
		var s operations.SecretStatus
		return code == 0 && json.Unmarshal([]byte(out), &s) == nil && s.Nodes[2].Secret == operations.SecretNew
	})
}
