package pki_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/binary"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"holdfast/internal/pki"
)

// selfSigned returns a PEM-encoded self-signed certificate and its key.
func selfSigned(t *testing.T, from time.Time) (cert, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "s3.example"}, DNSNames: []string{"s3.example"}, NotBefore: from, NotAfter: from.Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: pkcs8})
}

// loadPair writes a certificate and a key to files, and loads them with LoadKeyPair.
func loadPair(t *testing.T, cert, key []byte) (*x509.Certificate, error) {
	t.Helper()
	dir := t.TempDir()
	certPath, keyPath := filepath.Join(dir, "cert"), filepath.Join(dir, "key")
	for path, text := range map[string][]byte{certPath: cert, keyPath: key} {
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pair, err := pki.LoadKeyPair(certPath, keyPath)
	return pair.Leaf, err
}

func encodeUTF16(text []byte) []byte {
	out := []byte{0xFF, 0xFE}
	for _, u := range utf16.Encode([]rune(string(text))) {
		out = binary.LittleEndian.AppendUint16(out, u)
	}
	return out
}

// Editors, PowerShell, YAML and JSON can change the white space and encoding of a PEM file.
func TestLoadKeyPairToleratesEncodings(t *testing.T) {
	cert, key := selfSigned(t, time.Now())
	other, _ := selfSigned(t, time.Now())
	chain := append(bytes.Clone(cert), other...)
	for name, save := range map[string]func([]byte) []byte{
		"as made":     bytes.Clone,
		"UTF-8 mark":  func(b []byte) []byte { return append([]byte("\uFEFF"), b...) },
		"UTF-16":      encodeUTF16,
		"CRLF":        func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\r\n")) },
		"indented":    func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("\n"), []byte("\n    ")) },
		"JSON string": func(b []byte) []byte { return []byte(`"` + strings.ReplaceAll(string(b), "\n", `\n`) + `"`) },
	} {
		if leaf, err := loadPair(t, save(chain), save(key)); err != nil || !bytes.Equal(leaf.Raw, decodePEM(cert)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func decodePEM(text []byte) []byte {
	block, _ := pem.Decode(text)
	return block.Bytes
}

func TestLoadKeyPairErrors(t *testing.T) {
	cert, key := selfSigned(t, time.Now())
	other, otherKey := selfSigned(t, time.Now())
	locked := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("sealed")})
	for want, pair := range map[string][2][]byte{
		"must be first in the chain, but is at position 2": {append(bytes.Clone(other), cert...), key},
		"does not match":              {cert, otherKey},
		"encrypted with a passphrase": {cert, locked},
		"no private key":              {cert, cert},
		"found a private key":         {key, key},
		"openssl x509 -inform der":    {decodePEM(cert), key},
		"no certificate in PEM form":  {nil, key},
		"UTF-32 is not supported":     {append([]byte{0xFF, 0xFE, 0, 0}, cert...), key},
		"larger than":                 {bytes.Repeat(cert, 4000), key},
	} {
		_, err := loadPair(t, pair[0], pair[1])
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		} else if strings.Contains(err.Error(), string(key[40:60])) {
			t.Errorf("the error quotes the key: %v", err)
		}
	}
}

func TestValidityProblem(t *testing.T) {
	from := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	cert, _ := selfSigned(t, from)
	c, err := x509.ParseCertificate(decodePEM(cert))
	if err != nil {
		t.Fatal(err)
	}
	for after, want := range map[time.Duration]string{
		-time.Minute: "not valid before 2026-03-01 12:00:00 UTC", 0: "", time.Minute: "", 2 * time.Hour: "expired on 2026-03-01 13:00:00 UTC",
	} {
		if got := pki.ValidityProblem(c, from.Add(after)); got != want && (want == "" || !strings.Contains(got, want)) {
			t.Errorf("after %v: %q, want %q", after, got, want)
		}
	}
}

// FuzzCertificateText checks that any input yields either certificates or an error.
func FuzzCertificateText(f *testing.F) {
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"))
	f.Add([]byte("\xff\xfe-\x00"))
	f.Add([]byte{0x30, 0x82, 0})
	f.Fuzz(func(t *testing.T, text []byte) {
		path := filepath.Join(t.TempDir(), "pem")
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		pool := x509.NewCertPool()
		if err := pki.AddCertificates(pool, path); (err == nil) == pool.Equal(x509.NewCertPool()) {
			t.Errorf("error %v, and the pool has certificates: %v", err, !pool.Equal(x509.NewCertPool()))
		}
	})
}
