package server

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"holdfast/internal/secret"
)

// writeSelfSignedCert writes a self-signed certificate and its key, and returns their paths.
func writeSelfSignedCert(t *testing.T, from time.Time, names ...string) (cert, key string) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: names, NotBefore: from, NotAfter: from.Add(24 * time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	cert, key = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	for path, block := range map[string]*pem.Block{cert: {Type: "CERTIFICATE", Bytes: der}, key: {Type: "PRIVATE KEY", Bytes: pkcs8}} {
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return cert, key
}

// The server starts with an expired or mismatched certificate, but must warn that clients will
// reject it.
func TestUnusableCertificatesAreLogged(t *testing.T) {
	now := time.Now()
	for name, c := range map[string]struct {
		from  time.Time
		names []string
		want  []string // expected warnings
	}{
		"good":     {now.Add(-time.Hour), []string{"s3.test", "*.s3.test"}, nil},
		"expired":  {now.Add(-48 * time.Hour), []string{"s3.test", "*.s3.test"}, []string{"it expired on"}},
		"early":    {now.Add(time.Hour), []string{"s3.test", "*.s3.test"}, []string{"it is not valid before"}},
		"no names": {now.Add(-time.Hour), []string{"n1.test"}, []string{"name=s3.test covered=[n1.test]", "name=*.s3.test"}},
		"buckets":  {now.Add(-time.Hour), []string{"s3.test"}, []string{"name=*.s3.test"}},
	} {
		var log bytes.Buffer
		cert, key := writeSelfSignedCert(t, c.from, c.names...)
		if _, err := openCertificateFiles(cert, key, []string{"s3.test"}, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if strings.Count(log.String(), "level=WARN") != len(c.want) {
			t.Errorf("%s: the log has %s", name, log.String())
		}
		for _, want := range c.want {
			if !strings.Contains(log.String(), want) {
				t.Errorf("%s: %q lacks %q", name, log.String(), want)
			}
		}
	}
}

// In the container image, only the data volume is writable.
func TestTemporaryCertificateNeedsNoWritableDir(t *testing.T) {
	nowhere := filepath.Join(t.TempDir(), "nowhere")
	t.Setenv("TMPDIR", nowhere)
	get, err := temporaryCertificate(&config{Config: Config{CertsDir: nowhere, Address: "127.0.0.1:9000"}})
	if err != nil {
		t.Fatal(err)
	}
	c, err := get(nil)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil || leaf.VerifyHostname("127.0.0.1") != nil {
		t.Errorf("%+v, %v", leaf, err)
	}
}

// A front node has no data directory to store its certificate next to.
func TestFrontNodeStoresCertificateInWorkingDir(t *testing.T) {
	t.Chdir(t.TempDir())
	shared, _, err := secret.LoadOrCreate("cluster.secret", rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cfg := &config{Config: Config{Address: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)}, root: shared}
	if _, ca, err := issueCertificate(cfg); err != nil || ca != filepath.Join("holdfast-certs", "ca.pem") {
		t.Errorf("got %s, %v", ca, err)
	}
}

// Clients and "holdfast admin status" may connect to nodes by IP address.
func TestCertificateCoversLocalAddresses(t *testing.T) {
	address := func(text string) net.Addr {
		ip, n, err := net.ParseCIDR(text)
		if err != nil {
			t.Fatal(err)
		}
		n.IP = ip
		return n
	}
	got := routableAddresses([]net.Addr{address("127.0.0.1/8"), address("10.0.0.5/24"), address("fe80::1/64"), address("fd00::5/64")})
	if !slices.Equal(got, []string{"10.0.0.5", "fd00::5"}) {
		t.Errorf("%v", got)
	}
	cfg := &config{Config: Config{Address: ":9000", Network: Network{Expect: 4, Advertise: "node1.example.com"}}}
	if hosts := certificateHosts(cfg); !slices.Contains(hosts, "node1.example.com") {
		t.Errorf("certificate hosts of a cluster node: %v", hosts)
	}
	if cfg.Network.Advertise = "node_1"; slices.Contains(certificateHosts(cfg), "node_1") {
		t.Error("the certificate hosts include a name with an underscore")
	}
	if cfg.Address = "10.0.0.5:9000"; !slices.Contains(certificateHosts(cfg), "10.0.0.5") || slices.Contains(certificateHosts(cfg), "0.0.0.0") {
		t.Errorf("%v", certificateHosts(cfg))
	}
}
