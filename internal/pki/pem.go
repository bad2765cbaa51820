package pki

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"
	"time"

	"holdfast/internal/plaintext"
)

// maxPEMSize is the maximum size of a PEM file. It is about four times the size of a bundle of all
// public CAs.
const maxPEMSize = 1 << 20

const certificateBlock = "CERTIFICATE"

// normalizePEM repairs PEM text that was copied from another file format. It removes YAML
// indentation and JSON quotes, and converts literal \n escapes to newlines. Without these repairs,
// encoding/pem would silently skip the blocks.
func normalizePEM(text []byte) []byte {
	text = bytes.ReplaceAll(text, []byte(`\r`), nil)
	text = bytes.ReplaceAll(text, []byte(`\n`), []byte("\n"))
	lines := bytes.FieldsFunc(text, func(r rune) bool { return r == '\n' || r == '\r' })
	for i, line := range lines {
		lines[i] = bytes.Trim(line, " \t\"'")
	}
	return append(bytes.Join(lines, []byte("\n")), '\n')
}

// ReadPEM returns the normalized text of a PEM file without parsing it.
func ReadPEM(path string) (string, error) {
	text, err := readPEM(path)
	return string(text), err
}

// ReadCertificates is like ReadPEM, but fails if the file contains no certificate.
func ReadCertificates(path string) (string, error) {
	text, err := readPEM(path)
	if err == nil && !x509.NewCertPool().AppendCertsFromPEM(text) {
		err = fmt.Errorf("%s: %w", path, noCertificateError(text))
	}
	return string(text), err
}

func readPEM(path string) ([]byte, error) {
	text, err := plaintext.ReadFile(path, maxPEMSize)
	if err != nil {
		return nil, err
	}
	return normalizePEM(text), nil
}

// AddCertificates adds the certificates in a PEM file to a pool.
func AddCertificates(pool *x509.CertPool, path string) error {
	text, err := readPEM(path)
	if err != nil {
		return err
	}
	if !pool.AppendCertsFromPEM(text) {
		return fmt.Errorf("%s: %w", path, noCertificateError(text))
	}
	return nil
}

// LoadKeyPair reads a certificate chain and its private key from PEM files. Its errors explain
// common mistakes.
func LoadKeyPair(certPath, keyPath string) (tls.Certificate, error) {
	chain, err := readPEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	defer clear(key)
	pair, err := parseKeyPair(chain, key)
	if err != nil {
		return tls.Certificate{}, fmt.Errorf("certificate %s with key %s: %w", certPath, keyPath, err)
	}
	return pair, nil
}

// parseKeyPair is like tls.X509KeyPair, but its errors explain common mistakes.
func parseKeyPair(chain, key []byte) (tls.Certificate, error) {
	pair, err := tls.X509KeyPair(chain, key)
	if err == nil {
		return pair, nil
	}
	certs, certErr := parseCerts(chain)
	if certErr != nil {
		return tls.Certificate{}, certErr
	}
	block := findKeyBlock(key)
	switch {
	case block == nil:
		return tls.Certificate{}, errors.New("the key file contains no private key in PEM format")
	case block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "":
		return tls.Certificate{}, errors.New("the private key is encrypted with a passphrase; decrypt it with: openssl pkey -in KEY -out NEW")
	}
	// Check whether the key matches a later certificate in the chain.
	for i, c := range certs[1:] {
		if _, mismatch := tls.X509KeyPair(certPEM(c.Raw), key); mismatch == nil {
			return tls.Certificate{}, fmt.Errorf("the server certificate must be first in the chain, but is at position %d", i+2)
		}
	}
	return tls.Certificate{}, err
}

func findKeyBlock(text []byte) *pem.Block {
	for {
		block, rest := pem.Decode(text)
		if block == nil || strings.HasSuffix(block.Type, "PRIVATE KEY") {
			return block
		}
		text = rest
	}
}

// parseCerts returns the certificates in a PEM file, or an error if there are none. Like TLS
// clients, it skips certificates that cannot be parsed.
func parseCerts(text []byte) ([]*x509.Certificate, error) {
	var all []*x509.Certificate
	var failed error
	for rest := text; ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type != certificateBlock {
			continue
		}
		c, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			failed = errors.Join(failed, err)
			continue
		}
		all = append(all, c)
	}
	switch {
	case len(all) > 0:
		return all, nil
	case failed != nil:
		return nil, failed
	}
	return nil, noCertificateError(text)
}

// noCertificateError returns the error for text that contains no PEM certificate. The error
// describes what the text contains instead.
func noCertificateError(text []byte) error {
	if block, _ := pem.Decode(text); block != nil {
		return fmt.Errorf("expected a certificate in PEM format, found a %s", strings.ToLower(block.Type))
	}
	if bytes.HasPrefix(text, []byte{0x30, 0x82}) { // an ASN.1 sequence
		return errors.New("no certificate in PEM format; convert DER files with \"openssl x509 -inform der\" and PKCS #12 files with \"openssl pkcs12\"")
	}
	return errors.New("no certificate in PEM format")
}

// ValidityProblem returns a message if c has expired or is not yet valid at the given time.
// Otherwise it returns "".
func ValidityProblem(c *x509.Certificate, now time.Time) string {
	switch {
	case now.After(c.NotAfter):
		return "it expired on " + c.NotAfter.UTC().Format(time.DateTime) + " UTC"
	case now.Before(c.NotBefore):
		return "it is not valid before " + c.NotBefore.UTC().Format(time.DateTime) + " UTC; check the clock"
	}
	return ""
}
