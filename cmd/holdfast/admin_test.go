package main

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"holdfast/api/admin"
	"holdfast/cli/clustercmd"
	"holdfast/cluster/jobs"
	"holdfast/cluster/operations"
	"holdfast/erasure"
	"holdfast/identity/sigv4"
	"holdfast/internal/secret"
	"holdfast/internal/testsupport/clitest"
	"holdfast/internal/testsupport/servertest"
	"holdfast/internal/testsupport/slowtest"
	"holdfast/server"
)

var update = flag.Bool("update", false, "update the golden files in testdata")

// checkGolden compares got with testdata/<name>.golden. With -update, it rewrites the file first.
func checkGolden(t *testing.T, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil || got != string(want) {
		t.Errorf("%s: %v\n--- got\n%s--- want\n%s", name, err, got, want)
	}
}

// fakeCluster is an admin.Operator that records calls and returns canned responses.
type fakeCluster struct {
	admin.Operator
	mu          sync.Mutex
	calls       []string
	statusCalls int
	status      func(look int) *operations.Status
	change      operations.Change
	err         error
	// allNodesUp makes StartScrub succeed on every node.
	allNodesUp bool
}

func (f *fakeCluster) Locate(context.Context, string, string) (operations.Location, error) {
	return operations.Location{}, nil
}

func (f *fakeCluster) Status(context.Context) operations.Status {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.statusCalls++
	return *f.status(f.statusCalls)
}

func (f *fakeCluster) recordCall(format string, args ...any) (operations.Change, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
	return f.change, f.err
}

func (f *fakeCluster) AddDrive(_ context.Context, node, path string) (operations.Change, error) {
	return f.recordCall("add %s to %q", path, node)
}

func (f *fakeCluster) DrainDrive(_ context.Context, name string) (operations.Change, error) {
	return f.recordCall("drain drive %s", name)
}

func (f *fakeCluster) DrainNode(_ context.Context, name string) (operations.Change, error) {
	return f.recordCall("drain node %s", name)
}

func (f *fakeCluster) UndrainNode(_ context.Context, name string) (operations.Change, error) {
	return f.recordCall("undrain node %s", name)
}

func (f *fakeCluster) RemoveDrive(_ context.Context, name string, force bool) (operations.Change, error) {
	return f.recordCall("remove drive %s force %v", name, force)
}

func (f *fakeCluster) SetRebalanceRate(_ context.Context, n int64) (operations.Settings, error) {
	_, err := f.recordCall("rate %d", n)
	return operations.Settings{Changed: true, RebalanceRate: n}, err
}

func (f *fakeCluster) PauseRebalance(context.Context) (operations.Settings, error) {
	_, err := f.recordCall("pause")
	return operations.Settings{Changed: true, Paused: true}, err
}

func (f *fakeCluster) SetRepairRate(_ context.Context, n int64) (operations.Settings, error) {
	_, err := f.recordCall("repair rate %d", n)
	return operations.Settings{Changed: true, RepairRate: n}, err
}

func (f *fakeCluster) SetRepairAfter(_ context.Context, d time.Duration) (operations.Settings, error) {
	_, err := f.recordCall("after %s", d)
	return operations.Settings{Changed: true, RepairAfterSeconds: int64(d / time.Second)}, err
}

func (f *fakeCluster) StartScrub(_ context.Context, deep bool) (operations.StartResult, error) {
	_, err := f.recordCall("scrub deep=%t", deep)
	out := operations.StartResult{Nodes: []string{"node1", "node2"}}
	if !f.allNodesUp {
		out.Failed = []string{"node3: it is not there"}
	}
	return out, err
}

// startFakeAdminServer serves the admin API for f over TLS, and sets the environment variables that
// point admin commands to it.
func startFakeAdminServer(t *testing.T, f *fakeCluster) *httptest.Server {
	t.Helper()
	if f.status == nil {
		f.status = func(int) *operations.Status { return clitest.HealthyStatus() }
	}
	api, err := admin.New(admin.Config{Operator: f, Credentials: func(_ context.Context, key string) (sigv4.Credentials, bool, error) {
		return sigv4.Credentials{AccessKey: "operator", SecretKey: "operator-password"}, key == "operator", nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	srv := httptest.NewTLSServer(api)
	t.Cleanup(srv.Close)
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: srv.Certificate().Raw}), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOLDFAST_ENDPOINT", srv.URL)
	t.Setenv("HOLDFAST_CA", ca)
	t.Setenv("HOLDFAST_INTERVAL", "200ms")
	t.Setenv(secret.EnvUser, "operator")
	t.Setenv(secret.EnvPassword, "operator-password")
	return srv
}

// runAdmin runs "holdfast admin" with args and returns its exit code and output.
func runAdmin(t *testing.T, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, errs bytes.Buffer
	// Interrupt a hung command, so that the test fails instead of hanging.
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	reach, _ := adminFlagsByTest.Load(t.Name())
	flags, _ := reach.([]string)
	code = run(ctx, slices.Concat([]string{"admin"}, flags, args), &out, &errs)
	return code, out.String(), errs.String()
}

func TestAdminCommandsCallOperator(t *testing.T) {
	f := &fakeCluster{change: operations.Change{Changed: true, What: "drive", ID: "x", Message: "drive x is fine", Warnings: []string{"mind the gap"}}}
	startFakeAdminServer(t, f)
	for _, c := range []struct {
		args string
		want string
		out  string
	}{
		{"drive add /mnt/g --node node2", `add /mnt/g to "node2"`, "drive x is fine\nNote: mind the gap\n"},
		{"drive add /mnt/g", `add /mnt/g to ""`, "drive x is fine\n"},
		{"drive drain node1:/mnt/a", "drain drive node1:/mnt/a", "drive x is fine\n"},
		{"drive remove abcd", "remove drive abcd force false", "drive x is fine\n"},
		{"drive remove abcd --force", "remove drive abcd force true", "drive x is fine\n"},
		{"node drain node4", "drain node node4", "drive x is fine\n"},
		{"node undrain node4", "undrain node node4", "drive x is fine\n"},
		{"rebalance rate 64MiB", "rate 67108864", "Rate limit     64.0 MiB/s per node\n"},
		{"rebalance rate default", "rate 0", "Rate limit     default\n"},
		{"rebalance pause", "pause", "Data movement  PAUSED"},
		{"repair rate 64MiB", "repair rate 67108864", "Repair limit   64.0 MiB/s per node\n"},
		{"repair rate default", "repair rate 0", "Repair limit   none\n"},
		{"repair after 90m", "after 1h30m0s", "Repair after   1 h 30 min\n"},
		{"scrub start", "scrub deep=false", "A scrub is running on 2 nodes.\nNote: no scrub on node3: it is not there\n"},
		{"scrub --deep", "scrub deep=true", "A scrub is running on 2 nodes.\nNote: no scrub on node3: it is not there\n"},
	} {
		f.calls = nil
		code, out, errs := runAdmin(t, strings.Fields(c.args)...)
		if code != 0 || !slices.Equal(f.calls, []string{c.want}) || !strings.Contains(out, c.out) {
			t.Errorf("%s: exit %d, %q\n%s%s", c.args, code, f.calls, out, errs)
		}
		if _, out, _ = runAdmin(t, append(strings.Fields(c.args), "--json")...); !json.Valid([]byte(out)) {
			t.Errorf("%s --json: %s", c.args, out)
		}
	}
}

func TestForceFlagIgnoresEnvironment(t *testing.T) {
	f := &fakeCluster{}
	startFakeAdminServer(t, f)
	t.Setenv("HOLDFAST_FORCE", "true")
	t.Setenv("HOLDFAST_WAIT", "true")
	if code, _, errs := runAdmin(t, "drive", "remove", "abcd"); code != 0 || !slices.Equal(f.calls, []string{"remove drive abcd force false"}) {
		t.Errorf("exit %d, %q %s", code, f.calls, errs)
	}
}

func TestStatusTextAndJSONOutput(t *testing.T) {
	startFakeAdminServer(t, &fakeCluster{})
	code, out, errs := runAdmin(t, "status")
	if code != 0 || !strings.Contains(out, "scheme 5+3") || !strings.Contains(out, "node4") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	var s operations.Status
	if code, out, errs = runAdmin(t, "status", "--json"); code != 0 || json.Unmarshal([]byte(out), &s) != nil || len(s.Drives) != 8 || !s.Redundancy.Full {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	for _, what := range []string{"rebalance", "repair", "scrub"} {
		if code, out, errs := runAdmin(t, what, "status"); code != 0 || len(out) < 50 {
			t.Errorf("%s: exit %d\n%s%s", what, code, out, errs)
		}
	}
}

// TestListDrivesAndNodes checks "drive list" and "node list", and that an unknown subcommand fails.
func TestJobsMentionsMissingNodes(t *testing.T) {
	for _, responded := range []bool{true, false} {
		startFakeAdminServer(t, &fakeCluster{status: func(int) *operations.Status {
			s := clitest.HealthyStatus()
			s.Jobs, s.Nodes[0].Responded = []jobs.Status{{Name: "scrub", State: jobs.Idle}}, responded
			return s
		}})
		if code, out, errs := runAdmin(t, "jobs"); code != 0 || !strings.Contains(out, "scrub") || strings.Contains(out, "do not respond") == responded {
			t.Errorf("all nodes responded: %v; exit %d\n%s%s", responded, code, out, errs)
		}
	}
}

func TestListDrivesAndNodes(t *testing.T) {
	startFakeAdminServer(t, &fakeCluster{})
	for what, n := range map[string]int{"drive": 8, "node": 5} {
		var all []struct{ ID string }
		code, out, errs := runAdmin(t, what, "list")
		if code != 0 || strings.Count(out, "\n") != n+1 {
			t.Errorf("%s: exit %d\n%s%s", what, code, out, errs)
		}
		if code, out, errs = runAdmin(t, what, "list", "--json"); code != 0 || json.Unmarshal([]byte(out), &all) != nil || len(all) != n || all[0].ID == "" {
			t.Errorf("%s: exit %d\n%s%s", what, code, out, errs)
		}
		if code, out, errs = runAdmin(t, what, "lst"); code != 1 || out != "" || !strings.Contains(errs, `unknown command "holdfast admin `+what+` lst"`) {
			t.Errorf("%s: exit %d\n%s%s", what, code, out, errs)
		}
		if code, out, errs = runAdmin(t, what); code != 0 || !strings.Contains(out, "drain") || errs != "" {
			t.Errorf("%s without a command: exit %d\n%s%s", what, code, out, errs)
		}
	}
}

func TestAPIErrorIncludesMessageAndCode(t *testing.T) {
	startFakeAdminServer(t, &fakeCluster{err: &operations.RejectedError{Code: operations.CodeNotEmpty, Reason: "this drive still holds 5 shards"}})
	code, out, errs := runAdmin(t, "drive", "remove", "abcd")
	if code != 1 || out != "" || !strings.Contains(errs, "this drive still holds 5 shards (NotEmpty)") {
		t.Errorf("exit %d %q %q", code, out, errs)
	}
	code, out, _ = runAdmin(t, "drive", "remove", "abcd", "--json")
	var e struct {
		Status        int
		Code, Message string
	}
	if code != 1 || json.Unmarshal([]byte(out), &e) != nil || e.Code != operations.CodeNotEmpty || e.Status != 409 || e.Message == "" {
		t.Errorf("exit %d %q", code, out)
	}
}

func TestConnectionErrorsSuggestFix(t *testing.T) {
	f := &fakeCluster{}
	srv := startFakeAdminServer(t, f)
	t.Run("trust", func(t *testing.T) {
		t.Setenv("HOLDFAST_CA", "")
		if code, _, errs := runAdmin(t, "status"); code != 1 || !strings.Contains(errs, "--ca") {
			t.Errorf("exit %d %s", code, errs)
		}
	})
	t.Run("the right password", func(t *testing.T) {
		t.Setenv(secret.EnvPassword, "another-password")
		code, _, errs := runAdmin(t, "status")
		if code != 1 || !strings.Contains(errs, "root credentials?") || strings.Contains(errs, "another-password") {
			t.Errorf("exit %d %s", code, errs)
		}
	})
	t.Run("a password", func(t *testing.T) {
		t.Setenv(secret.EnvUser, "")
		t.Setenv(secret.EnvPassword, "")
		if code, _, errs := runAdmin(t, "status"); code != 1 || !strings.Contains(errs, secret.EnvUser) {
			t.Errorf("exit %d %s", code, errs)
		}
	})
	t.Run("both keys", func(t *testing.T) {
		if code, _, errs := runAdmin(t, "status", "--access-key", "operator"); code != 1 || !strings.Contains(errs, "--secret-key-file") {
			t.Errorf("exit %d %s", code, errs)
		}
	})
	t.Run("a server", func(t *testing.T) {
		if code, _, errs := runAdmin(t, "status", "--endpoint", "127.0.0.1:1"); code != 1 || !strings.Contains(errs, "--endpoint") {
			t.Errorf("exit %d %s", code, errs)
		}
	})
	t.Run("an address", func(t *testing.T) {
		for _, bad := range []string{"ftp://x", "https://x/y", "https://u:p@x"} {
			if code, _, errs := runAdmin(t, "status", "--endpoint", bad); code != 1 || !strings.Contains(errs, "HOST:PORT") {
				t.Errorf("%s: exit %d %s", bad, code, errs)
			}
		}
	})
	t.Run("keys from files", func(t *testing.T) {
		t.Setenv(secret.EnvUser, "")
		t.Setenv(secret.EnvPassword, "")
		key, both := filepath.Join(t.TempDir(), "key"), filepath.Join(t.TempDir(), "root.env")
		if err := os.WriteFile(key, []byte("operator-password\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(both, []byte("HOLDFAST_ROOT_USER=operator\nHOLDFAST_ROOT_PASSWORD=operator-password\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, args := range [][]string{{"--access-key", "operator", "--secret-key-file", key}, {"--credentials-file", both}} {
			if code, _, errs := runAdmin(t, append([]string{"status"}, args...)...); code != 0 {
				t.Errorf("%v: %s", args, errs)
			}
		}
	})
	t.Run("another node", func(t *testing.T) {
		if code, _, errs := runAdmin(t, "status", "--endpoint", "127.0.0.1:1,"+srv.URL); code != 0 {
			t.Errorf("did not fail over to the next endpoint: %s", errs)
		}
	})
}

func TestStatusReportsServerNotReady(t *testing.T) {
	startFakeAdminServer(t, &fakeCluster{})
	f := servertest.New(t, 1, erasure.Scheme{})
	f.Config.Address = f.Listen(t)
	f.Config.Network = server.Network{Expect: 2, Join: []string{servertest.ReserveAddress(t)}, Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0", Advertise: "127.0.0.1"}
	f.StartAsync(t)
	url := "http://" + f.Config.Address
	servertest.Eventually(t, "the port is open", func() bool {
		resp, err := http.Get(url + server.OperationsPrefix + "live")
		if err == nil {
			resp.Body.Close()
		}
		return err == nil
	})
	if code, _, errs := runAdmin(t, "status", "--endpoint", url); code != 1 || !strings.Contains(errs, "is not ready yet") {
		t.Errorf("exit %d %s", code, errs)
	}
}

func TestDrainWaitShowsRateAndETA(t *testing.T) {
	slowtest.Integration(t)
	f := &fakeCluster{status: clitest.DrainingStatusFunc(1, -1, 300, 200, 100)}
	f.change = operations.Change{Changed: true, What: "drive", ID: clitest.HealthyStatus().Drives[1].ID, Message: "it is being emptied"}
	startFakeAdminServer(t, f)
	code, out, errs := runAdmin(t, "drive", "drain", "node1:/mnt/b", "--wait")
	want := `it is being emptied
counting the data to move
300 shards (300 MiB) and 1 metadata replica to move
200 shards (200 MiB) and 1 metadata replica to move, 100 MiB/s, about 2 s left
100 shards (100 MiB) and 1 metadata replica to move, 100 MiB/s, about 1 s left
the drive is empty: you can unplug it
`
	if code != 0 || out != want {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
	f.statusCalls = 0
	_, out, _ = runAdmin(t, "drive", "drain", "node1:/mnt/b", "--wait", "--json")
	lines := strings.Split(strings.TrimSpace(out), "\n")
	var last clustercmd.DrainProgress
	if err := json.Unmarshal([]byte(lines[len(lines)-1]), &last); err != nil || !last.Done || len(lines) != 6 {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestNodeDrainWaitsForAllDrives(t *testing.T) {
	f := &fakeCluster{}
	f.status = func(look int) *operations.Status {
		s := clitest.DrainingStatusFunc(0, 50, 20)(look)
		s.Drives[1].State = operations.StateRetired
		return s
	}
	f.change = operations.Change{Changed: true, What: "node", ID: clitest.HealthyStatus().Nodes[0].ID, Message: "it is being emptied"}
	startFakeAdminServer(t, f)
	code, out, errs := runAdmin(t, "node", "drain", "node1", "--wait")
	if code != 0 || f.statusCalls != 3 || !strings.Contains(out, "the node is empty") {
		t.Errorf("exit %d after %d polls\n%s%s", code, f.statusCalls, out, errs)
	}
}

func TestDrainWaitFailsWhenCanceled(t *testing.T) {
	f := &fakeCluster{status: func(look int) *operations.Status {
		if look < 2 {
			return clitest.DrainingStatusFunc(1, 100)(1)
		}
		return clitest.HealthyStatus()
	}}
	f.change = operations.Change{Changed: true, What: "drive", ID: clitest.HealthyStatus().Drives[1].ID}
	startFakeAdminServer(t, f)
	if code, _, errs := runAdmin(t, "drive", "drain", "x", "--wait"); code != 1 || !strings.Contains(errs, "canceled") {
		t.Errorf("exit %d %s", code, errs)
	}
}

// TestDrainWaitToleratesStaleStatus checks that --wait keeps polling a node that has not seen the
// drain yet, as can happen when the node that accepted the request crashes.
func TestDrainWaitToleratesStaleStatus(t *testing.T) {
	f := &fakeCluster{status: func(look int) *operations.Status {
		if look < 3 {
			return clitest.HealthyStatus()
		}
		return clitest.DrainingStatusFunc(1, 100)(look - 2)
	}}
	f.change = operations.Change{Changed: true, What: "drive", ID: clitest.HealthyStatus().Drives[1].ID, Message: "it is being emptied"}
	startFakeAdminServer(t, f)
	if code, out, errs := runAdmin(t, "drive", "drain", "x", "--wait"); code != 0 || !strings.Contains(out, "you can unplug it") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

// TestDrainWaitFailsOverToNextEndpoint checks that --wait continues on another endpoint when the
// first node crashes.
func TestDrainWaitFailsOverToNextEndpoint(t *testing.T) {
	f := &fakeCluster{status: clitest.DrainingStatusFunc(1, 300, 200)}
	f.change = operations.Change{Changed: true, What: "drive", ID: clitest.HealthyStatus().Drives[1].ID, Message: "it is being emptied"}
	srv := startFakeAdminServer(t, f)
	var asked int
	dying := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		if asked == 1 {
			srv.Config.Handler.ServeHTTP(w, r) // serve the drain request
			return
		}
		panic(http.ErrAbortHandler) // simulate a crashed node
	}))
	t.Cleanup(dying.Close)
	code, out, errs := runAdmin(t, "drive", "drain", "x", "--wait", "--endpoint", dying.URL, "--endpoint", srv.URL)
	if code != 0 || !strings.Contains(out, "you can unplug it") || asked < 2 {
		t.Errorf("exit %d after %d requests\n%s%s", code, asked, out, errs)
	}
}

func TestDrainWaitRetriesUnavailableServer(t *testing.T) {
	f := &fakeCluster{status: clitest.DrainingStatusFunc(1, 300)}
	f.change = operations.Change{Changed: true, What: "drive", ID: clitest.HealthyStatus().Drives[1].ID, Message: "it is being emptied"}
	srv := startFakeAdminServer(t, f)
	var asked int
	flaky := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked++; asked == 2 || asked == 3 {
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprint(w, "<Error><Code>ServiceUnavailable</Code><Message>Try again.</Message></Error>")
			return
		}
		srv.Config.Handler.ServeHTTP(w, r)
	}))
	t.Cleanup(flaky.Close)
	code, out, errs := runAdmin(t, "drive", "drain", "x", "--wait", "--endpoint", flaky.URL)
	if code != 0 || !strings.Contains(out, "you can unplug it") || strings.Count(out, "retrying") != 1 {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

// TestNodeDrainWaitsForDriveRebuild checks that a node is not reported as empty while one of its
// drives is being rebuilt, because the drive may still be needed.
func TestNodeDrainWaitsForDriveRebuild(t *testing.T) {
	f := &fakeCluster{}
	f.status = func(look int) *operations.Status {
		s := clitest.DrainingStatusFunc(0, 50)(look)
		if s.Drives[1].State = operations.StateRetired; look < 4 {
			s.Drives[1].State = operations.StateGone
		}
		return s
	}
	f.change = operations.Change{Changed: true, What: "node", ID: clitest.HealthyStatus().Nodes[0].ID, Message: "it is being emptied"}
	startFakeAdminServer(t, f)
	code, out, errs := runAdmin(t, "node", "drain", "node1", "--wait")
	if code != 0 || f.statusCalls != 4 || !strings.Contains(out, "1 drive failed; the data is being rebuilt") || !strings.HasPrefix(out[strings.LastIndex(strings.TrimSpace(out), "\n")+1:], "the node is empty") {
		t.Errorf("exit %d after %d polls\n%s%s", code, f.statusCalls, out, errs)
	}
}

// TestDriveAddRequiresNodeWithMultipleEndpoints checks that a drive is not added to whichever node
// happens to respond, because the directory is on a specific node.
func TestDriveAddRequiresNodeWithMultipleEndpoints(t *testing.T) {
	f := &fakeCluster{}
	srv := startFakeAdminServer(t, f)
	both := []string{"drive", "add", "/mnt/g", "--endpoint", srv.URL, "--endpoint", srv.URL}
	if code, _, errs := runAdmin(t, both...); code != 1 || len(f.calls) > 0 || !strings.Contains(errs, "--node") {
		t.Errorf("exit %d, %q %s", code, f.calls, errs)
	}
	if code, _, errs := runAdmin(t, append(both, "--node", "node2")...); code != 0 {
		t.Errorf("exit %d %s", code, errs)
	}
}

// TestInterruptedWaitExitsNonZero checks that an interrupted --wait fails and reports that the
// drain continues. A script must not proceed as if the drive were empty.
func TestInterruptedWaitExitsNonZero(t *testing.T) {
	f := &fakeCluster{status: func(int) *operations.Status { return clitest.DrainingStatusFunc(1, 100)(1) }}
	f.change = operations.Change{Changed: true, What: "drive", ID: clitest.HealthyStatus().Drives[1].ID}
	startFakeAdminServer(t, f)
	ctx, cancel := context.WithCancel(t.Context())
	out := &triggerWriter{trigger: "100 shards", onTrigger: cancel}
	var errs bytes.Buffer
	if code := run(ctx, []string{"admin", "drive", "drain", "x", "--wait"}, out, &errs); code != 1 || !strings.Contains(errs.String(), "continues in the cluster") {
		t.Errorf("exit %d\n%s%s", code, out, errs.String())
	}
}

func TestStatusWatchRunsUntilInterrupted(t *testing.T) {
	f := &fakeCluster{}
	startFakeAdminServer(t, f)
	ctx, cancel := context.WithCancel(t.Context())
	out := &triggerWriter{trigger: "Cluster", times: 2, onTrigger: cancel}
	var errs bytes.Buffer
	if code := run(ctx, []string{"admin", "status", "--watch"}, out, &errs); code != 0 || strings.Contains(out.String(), "\x1b") || f.statusCalls < 2 {
		t.Errorf("exit %d after %d polls\n%s%s", code, f.statusCalls, out, errs.String())
	}
}

func TestScrubWait(t *testing.T) {
	slowtest.Integration(t)
	// The node is back up and idle, and has not completed a scrub since it restarted.
	restarted := func(s *operations.Status) {
		s.Scrub.Oldest, s.Scrub.Nodes[0].Last, s.Scrub.Nodes[0].Complete = time.Time{}, time.Time{}, 0
	}
	for name, c := range map[string]struct {
		allThere bool
		end      func(*operations.Status)
		code     int
		says     string
	}{
		"complete":                {true, func(*operations.Status) {}, 0, "completed on all nodes"},
		"a node restarted":        {true, restarted, 1, "scrub interrupted by a node restart"},
		"a node does not respond": {false, func(*operations.Status) {}, 1, "cannot start the scrub on 1 node"},
	} {
		f := &fakeCluster{allNodesUp: c.allThere, status: func(look int) *operations.Status {
			s := clitest.HealthyStatus()
			s.At = clitest.Time.Add(time.Duration(look) * time.Second)
			if look < 3 {
				s.Scrub.Running, s.Scrub.Total, s.Scrub.Done = true, 1000, int64(look)*250
			} else {
				c.end(s)
			}
			return s
		}}
		startFakeAdminServer(t, f)
		code, out, errs := runAdmin(t, "scrub", "start", "--wait")
		if code != c.code || !strings.Contains(out, "500 of about 1,000 shards, 50%, 250 shards/s, about 2 s left") || !strings.Contains(out+errs, c.says) {
			t.Errorf("%s: exit %d\n%s%s", name, code, out, errs)
		}
	}
}

// TestScrubWaitFailsIfIncomplete checks that scripts get a non-zero exit status if a scrub could
// not read all data.
func TestScrubWaitFailsIfIncomplete(t *testing.T) {
	f := &fakeCluster{status: func(int) *operations.Status {
		s := clitest.HealthyStatus()
		s.Scrub.Incomplete, s.Scrub.Unread = true, 7
		return s
	}}
	startFakeAdminServer(t, f)
	if code, out, errs := runAdmin(t, "scrub", "start", "--wait"); code != 1 || strings.Contains(out, "completed") || !strings.Contains(out, "7 shards could not be read") {
		t.Errorf("exit %d\n%s%s", code, out, errs)
	}
}

// TestScrubWaitFailsOnUnrepairedCorruption checks the exit status with and without --json. Repaired
// shards and objects skipped for lack of a key are not errors.
func TestScrubWaitFailsOnUnrepairedCorruption(t *testing.T) {
	for _, c := range []struct {
		args  string
		found operations.ScrubFindings
		code  int
		says  string
	}{
		{"--deep", operations.ScrubFindings{DamagedObjects: 2}, 1, "found 2 corrupt objects; restore or delete"},
		{"--deep", operations.ScrubFindings{Undecided: 1, ClosedObjects: 1}, 1, "read the SSE-C objects with their keys"},
		{"start", operations.ScrubFindings{Undecided: 1}, 1, `run "holdfast admin scrub --deep --wait"`},
		{"--deep", operations.ScrubFindings{Damaged: 3, SilentlyCorrupt: 3, ClosedObjects: 5}, 0, ""},
	} {
		startFakeAdminServer(t, &fakeCluster{allNodesUp: true, status: func(int) *operations.Status {
			s := clitest.HealthyStatus()
			s.Scrub.ScrubFindings = c.found
			return s
		}})
		for _, asJSON := range []string{"--json=false", "--json"} {
			if code, out, errs := runAdmin(t, "scrub", c.args, "--wait", asJSON); code != c.code || !strings.Contains(errs, c.says) {
				t.Errorf("%s %s, %+v: exit %d\n%s%s", c.args, asJSON, c.found, code, out, errs)
			}
		}
	}
}

// triggerWriter is an io.Writer that calls onTrigger once its output contains trigger the given
// number of times.
type triggerWriter struct {
	mu        sync.Mutex
	b         bytes.Buffer
	trigger   string
	times     int
	onTrigger func()
}

func (w *triggerWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	n, err := w.b.Write(p)
	if strings.Count(w.b.String(), w.trigger) >= max(1, w.times) {
		w.onTrigger()
	}
	return n, err
}

func (w *triggerWriter) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.String()
}

func (f *fakeCluster) RemoveDriveWithDataLoss(context.Context, string, string) (operations.Change, error) {
	return operations.Change{}, nil
}

func (f *fakeCluster) RemoveNodeWithDataLoss(context.Context, string, string) (operations.Change, error) {
	return operations.Change{}, nil
}

func TestAdminCommandFailsIfOutputCannotBeWritten(t *testing.T) {
	startFakeAdminServer(t, &fakeCluster{})
	closed, out := io.Pipe()
	closed.Close()
	for _, args := range [][]string{{"admin", "rebalance", "pause"}, {"admin", "scrub", "start"}} {
		var errs bytes.Buffer
		if code := run(t.Context(), args, out, &errs); code != 1 || !strings.Contains(errs.String(), io.ErrClosedPipe.Error()) {
			t.Errorf("%v: exit status %d, %s", args, code, &errs)
		}
	}
}
