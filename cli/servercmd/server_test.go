package servercmd

import (
	"bytes"
	"errors"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"holdfast/cli/cmdline"
	"holdfast/internal/quantity"
	"holdfast/internal/secret"
	"holdfast/server"
)

// TestSecretNewRestrictsRedirectedFile checks that the documented "secret new > file" produces a
// private file. The server rejects a secret file that other users can read.
func TestSecretNewRestrictsRedirectedFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "cluster.secret")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	if err := generateSecret(f, ""); err != nil {
		t.Fatal(err)
	}
	f.Close()
	if info, err := os.Stat(path); err != nil || info.Mode() != fs.FileMode(0o600) {
		t.Errorf("mode %v, %v", info.Mode(), err)
	}
	if _, err := secret.Load(path); err != nil {
		t.Error(err)
	}
}

func TestFlagsFromEnvironment(t *testing.T) {
	var f serverFlags
	flags := pflag.NewFlagSet("test", pflag.ContinueOnError)
	f.settings.bind(flags)
	flags.StringArrayVar(&f.data, "data", nil, "")
	t.Setenv("HOLDFAST_DATA", "/a, /b")
	t.Setenv("HOLDFAST_LOG_LEVEL", "debug")
	t.Setenv("HOLDFAST_REGION", "eu-north-1")
	if err := flags.Parse([]string{"--region", "here"}); err != nil {
		t.Fatal(err)
	}
	if err := cmdline.ApplyEnv(flags); err != nil {
		t.Fatal(err)
	}
	if strings.Join(f.data, "|") != "/a|/b" || f.logLevel != "debug" || f.base.Region != "here" {
		t.Errorf("data %q, level %q, region %q", f.data, f.logLevel, f.base.Region)
	}
	t.Setenv("HOLDFAST_DRAIN_TIMEOUT", "soon")
	if err := cmdline.ApplyEnv(flags); err == nil || !strings.Contains(err.Error(), "HOLDFAST_DRAIN_TIMEOUT") {
		t.Errorf("a bad value: %v", err)
	}
}

func TestParseSizesAndNetworks(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "1024": 1024, "64KiB": 64 << 10, "512MiB": 512 << 20, "2 GiB": 2 << 30, "1TiB": 1 << 40} {
		if n, err := quantity.ParseBytes(text); err != nil || n != want {
			t.Errorf("quantity.Bytes(%q) = %d, %v", text, n, err)
		}
	}
	for _, text := range []string{"", "MiB", "-1", "1.5", "9999999999TiB", "5MX"} {
		if n, err := quantity.ParseBytes(text); err == nil {
			t.Errorf("quantity.Bytes(%q) = %d", text, n)
		}
	}
	nets, err := parseTrustedProxies([]string{"10.1.2.3/8", "192.0.2.7", "2001:db8::/32"})
	if err != nil || len(nets) != 3 || nets[0].String() != "10.0.0.0/8" || nets[1].String() != "192.0.2.7/32" {
		t.Errorf("%v, %v", nets, err)
	}
}

func TestDevBannerHidesPasswordFromEnv(t *testing.T) {
	for _, fromEnvironment := range []bool{false, true} {
		g := devBanner{Endpoint: "https://127.0.0.1:9000", Access: "root", FromEnvironment: fromEnvironment, Key: "a2V5a2V5", CA: "/x/ca.pem", Drives: 6, Scheme: "4+2", Parity: 2}
		if !fromEnvironment {
			g.Secret = "pass-word"
		}
		var b bytes.Buffer
		if err := g.print(&b); err != nil {
			t.Fatal(err)
		}
		text := b.String()
		if strings.Contains(text, "pass-word") == fromEnvironment || strings.Contains(text, "$HOLDFAST_ROOT_PASSWORD") != fromEnvironment {
			t.Errorf("from the environment: %v\n%s", fromEnvironment, text)
		}
		for _, want := range []string{"https://127.0.0.1:9000", "/x/ca.pem", "--sse-c", "--enc-c", "SSECustomerKey", "any 2 can fail"} {
			if !strings.Contains(text, want) {
				t.Errorf("the banner does not mention %s", want)
			}
		}
	}
}

// TestDevBannerHidesPasswordWithoutTerminal checks that the password is not written to output that
// may end up in a log.
func TestDevBannerHidesPasswordWithoutTerminal(t *testing.T) {
	root, err := secret.NewRoot("root", "pass-word")
	if err != nil {
		t.Fatal(err)
	}
	f := devFlags{dir: "/x"}
	var b bytes.Buffer
	if err := f.printBanner(&b, server.Config{Root: root}, server.Ready{Address: "127.0.0.1:9000", CA: "/x/ca.pem"}, false); err != nil {
		t.Fatal(err)
	}
	if text := b.String(); strings.Contains(text, "pass-word") || !strings.Contains(text, ". '/x/credentials'") || !strings.Contains(text, "$HOLDFAST_ROOT_PASSWORD") {
		t.Error(text)
	}
}

// TestDevBannerBlocksLoadCredentials checks that each example works when it is pasted on its own.
func TestDevBannerBlocksLoadCredentials(t *testing.T) {
	file := filepath.Join(t.TempDir(), "Ann's $HOME")
	if err := os.WriteFile(file, []byte("HOLDFAST_ROOT_PASSWORD=pass-word\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var b bytes.Buffer
	if err := (devBanner{FromEnvironment: true, InFile: true, CredentialsFile: file}).print(&b); err != nil {
		t.Fatal(err)
	}
	blocks := 0
	for block := range strings.SplitSeq(b.String(), "\n\n") {
		before, _, uses := strings.Cut(block, "HOLDFAST_ROOT_")
		if !uses {
			continue
		}
		blocks++
		load := regexp.MustCompile(`set -a;.*`).FindString(before)
		out, err := exec.CommandContext(t.Context(), "sh", "-c", load+"\nprintenv HOLDFAST_ROOT_PASSWORD").Output()
		if err != nil || string(out) != "pass-word\n" {
			t.Errorf("this block does not load the credentials before it uses them (%v):\n%s", err, block)
		}
	}
	if blocks != 3 {
		t.Errorf("%d blocks use the credentials, want 3", blocks)
	}
}

func TestDevPersistsDriveCount(t *testing.T) {
	t.Setenv(secret.EnvUser, "") // the README tells users to export these
	t.Setenv(secret.EnvPassword, "")
	dir := t.TempDir()
	f := devFlags{dir: dir, drives: 4, settings: settings{logFormat: "text", logLevel: "error", base: server.Config{DrainTimeout: 1, ReclaimAfter: 1}}}
	if cfg, _, err := f.config(true); err != nil || len(cfg.Data) != 4 {
		t.Fatalf("%d drives, %v", len(cfg.Data), err)
	}
	f.drives = 5
	if cfg, _, err := f.config(true); err != nil || len(cfg.Data) != 5 {
		t.Errorf("before the first start: got %d drives, %v; want 5", len(cfg.Data), err)
	}
	f.drives = 4
	cfg, _, err := f.config(true)
	if err == nil {
		err = errors.Join(os.Mkdir(cfg.Data[0], 0o700), os.WriteFile(filepath.Join(cfg.Data[0], "drive.json"), nil, 0o600))
	}
	if err != nil {
		t.Fatal(err)
	}
	f.drives = defaultDevDrives
	cfg, _, err = f.config(false)
	if err != nil || len(cfg.Data) != 4 {
		t.Errorf("a later start has %d drives, %v", len(cfg.Data), err)
	}
	f.drives = 6
	if _, _, err := f.config(true); err == nil {
		t.Error("--drives 6 was accepted for a directory created with 4")
	}
	if info, err := os.Stat(filepath.Join(dir, "credentials")); err != nil || info.Mode() != 0o600 {
		t.Errorf("credentials: %v, %v", info, err)
	}
}

// TestServerRejectsInvalidFlags checks that implausible flag values are rejected before anything is
// created.
func TestServerRejectsInvalidFlags(t *testing.T) {
	for want, args := range map[string][]string{
		"repeated --data flags":        {"--data", "/mnt/a,/mnt/b"},
		`--data "" is not a directory`: {"--data", ""},
		"is specified twice":           {"--data", "/mnt/a", "--data", "/mnt/a/"},
		"a host without a port":        {"--data", "/mnt/a", "--join", "n1", "--advertise", "n2:9001"},
	} {
		cmd := NewServerCmd("")
		cmd.SetArgs(args)
		cmd.SilenceUsage, cmd.SilenceErrors = true, true
		if err := cmd.Execute(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", args, err, want)
		}
	}
}

// TestPickLocalAddressUsesRouteToPeers covers machines with extra addresses, such as a Docker
// bridge or a floating IP.
func TestPickLocalAddressUsesRouteToPeers(t *testing.T) {
	own := []string{"10.0.0.1", "172.17.0.1"}
	// n1 is this machine, and n2 does not resolve.
	routes := map[string]net.IP{"n1:9001": net.IPv4(127, 0, 1, 1), "n3:9001": net.IPv4(10, 0, 0, 1)}
	source := func(other string) net.IP { return routes[other] }
	if got, err := pickLocalAddress(own, []string{"n1:9001", "n2:9001", "n3:9001"}, source); err != nil || got != "10.0.0.1" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := pickLocalAddress(own, []string{"n1:9001", "n2:9001"}, source); err == nil || !strings.Contains(err.Error(), "--advertise") {
		t.Errorf("without a route to a peer: got %q, %v; want an error that mentions --advertise", got, err)
	}
	if got := sourceIPFor("127.0.0.1:9001"); !got.IsLoopback() {
		t.Errorf("source address for loopback is %s", got)
	}
}

// TestEmptyEnvListHasNoValues checks that an empty HOLDFAST_DATA, as on a front node, specifies no
// drives.
func TestEmptyEnvListHasNoValues(t *testing.T) {
	t.Setenv("HOLDFAST_DATA", " ,")
	cmd := NewServerCmd("")
	if err := cmdline.ApplyEnv(cmd.Flags()); err != nil {
		t.Fatal(err)
	}
	if got, err := cmd.Flags().GetStringArray("data"); err != nil || len(got) > 0 {
		t.Errorf("got %q, %v", got, err)
	}
}
