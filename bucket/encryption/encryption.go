// Package encryption parses a bucket's ServerSideEncryptionConfiguration, which sets the default
// encryption for new objects and can block encryption types.
package encryption

import (
	"slices"
	"unicode"
	"unicode/utf8"

	"holdfast/internal/kind"
	"holdfast/internal/xmlio"
)

const (
	// MaxBytes is the maximum size of a document.
	MaxBytes = 16 << 10
	// MaxKeyID is the maximum length in bytes of a master key ID, which may be a KMS ARN.
	MaxKeyID = 2048
)

// Algorithm is a default encryption algorithm.
type Algorithm string

// Supported algorithms.
const (
	SSES3  Algorithm = "AES256"
	SSEKMS Algorithm = "aws:kms"
)

// Blocking specifies whether uploads may use SSE-C.
type Blocking string

// Blocking values. With BlockUnset, the cluster default applies.
const (
	BlockUnset Blocking = ""
	BlockNone  Blocking = "NONE"
	BlockSSEC  Blocking = "SSE-C"
)

// elementType is the name of the XML element that holds a blocked encryption type.
const elementType = "EncryptionType"

// Config holds the single rule of a ServerSideEncryptionConfiguration.
type Config struct {
	Algorithm Algorithm // empty for the cluster default
	KeyID     string    // SSEKMS only; empty for the cluster's default key
	BucketKey bool
	Blocked   Blocking
}

// Parse parses and validates a ServerSideEncryptionConfiguration document.
func Parse(doc string) (*Config, error) {
	f, err := xmlio.DecodeFields(doc, "ServerSideEncryptionConfiguration", MaxBytes, "Rule/")
	if err != nil {
		return nil, err
	}
	rule, err := f["Rule"][0].Fields("ApplyServerSideEncryptionByDefault/?", "BucketKeyEnabled?", "BlockedEncryptionTypes/?")
	if err != nil {
		return nil, err
	}
	if len(rule) == 0 {
		return nil, xmlio.Malformed()
	}
	c := &Config{}
	if c.BucketKey, err = rule.Bool("BucketKeyEnabled"); err != nil {
		return nil, err
	}
	for _, e := range rule["BlockedEncryptionTypes"] {
		if err := c.parseBlocked(e); err != nil {
			return nil, err
		}
	}
	for _, e := range rule["ApplyServerSideEncryptionByDefault"] {
		if err := c.parseDefault(e); err != nil {
			return nil, err
		}
	}
	return c, nil
}

func (c *Config) parseDefault(e xmlio.Element) error {
	f, err := e.Fields("SSEAlgorithm", "KMSMasterKeyID?")
	if err != nil {
		return err
	}
	c.Algorithm, c.KeyID = Algorithm(f.TrimmedText("SSEAlgorithm")), f.TrimmedText("KMSMasterKeyID")
	switch {
	case c.Algorithm == "aws:kms:dsse":
		return kind.New(kind.NotImplemented, "Dual-layer server-side encryption (aws:kms:dsse) is not implemented")
	case c.Algorithm == SSES3 && f.Has("KMSMasterKeyID"):
		return kind.New(kind.InvalidArgument, "a KMSMasterKeyID is not applicable if the default sse algorithm is not aws:kms or aws:kms:dsse")
	case c.Algorithm != SSES3 && c.Algorithm != SSEKMS:
		return xmlio.Malformed()
	case len(c.KeyID) > MaxKeyID || !utf8.ValidString(c.KeyID) || slices.ContainsFunc([]rune(c.KeyID), unicode.IsControl):
		return kind.New(kind.InvalidArgument, "The KMSMasterKeyID is not valid")
	}
	return nil
}

func (c *Config) parseBlocked(e xmlio.Element) error {
	f, err := e.Fields(elementType + "*")
	if err != nil {
		return err
	}
	for _, one := range f[elementType] {
		b := Blocking(one.TrimmedText())
		if b != BlockNone && b != BlockSSEC || c.Blocked != BlockUnset && c.Blocked != b {
			return xmlio.Malformed() // NONE and SSE-C are mutually exclusive
		}
		c.Blocked = b
	}
	return nil
}

// BlocksSSEC reports whether SSE-C uploads are rejected. It returns clusterDefault if c is nil or
// has no setting for SSE-C.
func (c *Config) BlocksSSEC(clusterDefault bool) bool {
	if c == nil || c.Blocked == BlockUnset {
		return clusterDefault
	}
	return c.Blocked == BlockSSEC
}

// InheritBlocking copies the SSE-C setting from the previous configuration if c does not specify
// one. As a result, SSE-C stays blocked until a new configuration explicitly specifies NONE.
func (c *Config) InheritBlocking(previous *Config) {
	if c.Blocked == BlockUnset && previous != nil {
		c.Blocked = previous.Blocked
	}
}

// AfterDelete returns the configuration that remains after the bucket's encryption settings are
// deleted. If c blocks SSE-C, the result contains only that setting. Otherwise the result is nil.
func (c *Config) AfterDelete() *Config {
	if c == nil || c.Blocked != BlockSSEC {
		return nil
	}
	return &Config{Blocked: BlockSSEC}
}

// WriteXML writes the ServerSideEncryptionConfiguration document to x.
func (c *Config) WriteXML(x *xmlio.Writer) {
	x.Root("ServerSideEncryptionConfiguration")
	x.Open("Rule")
	if c.Algorithm != "" {
		x.Open("ApplyServerSideEncryptionByDefault")
		x.Elem("SSEAlgorithm", string(c.Algorithm))
		x.ElemIfNotEmpty("KMSMasterKeyID", c.KeyID)
		x.Close("ApplyServerSideEncryptionByDefault")
	}
	x.Boolean("BucketKeyEnabled", c.BucketKey)
	if c.Blocked != BlockUnset {
		x.Open("BlockedEncryptionTypes")
		x.Elem(elementType, string(c.Blocked))
		x.Close("BlockedEncryptionTypes")
	}
	x.Close("Rule")
	x.Close("ServerSideEncryptionConfiguration")
}
