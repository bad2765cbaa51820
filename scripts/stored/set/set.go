// Package set describes data directories that a released version has written: an archive of the directories, and a
// manifest of everything that a later version must find in them.
//
// The manifest holds objects with the hash of their content, open uploads, and the release's answers to requests. A
// later version may add to an answer, but must repeat all that the release said.
//
// All keys and passwords in a set are made for it and protect nothing.
package set

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Root is the identity of the server's root credentials; their text is the same in all sets.
const (
	Root         = "root"
	RootUser     = "tester"
	RootPassword = "tester-password"
)

// Files in an archive beside the drives. The access keys are not in the manifest, as programs that look for leaked keys
// would report them.
const (
	SecretName     = "cluster.secret"
	identitiesName = "identities.json"
)

// CustomerKey is the key of all SSE-C objects in a set: the bytes 0 to 31, so that nobody takes it for a client's.
func CustomerKey() []byte {
	key := make([]byte, 32)
	for i := range key {
		key[i] = byte(i)
	}
	return key
}

// ExportKey returns the private X25519 key that opens Set.Export: the bytes 32 to 63.
func ExportKey() []byte {
	key := CustomerKey()
	for i := range key {
		key[i] += 32
	}
	return key
}

// Set is the manifest.
type Set struct {
	Release string `json:"release"`
	Warning string `json:"warning"`
	// CA is the certificate (PEM) that clients of the server trust. They go on doing so after an upgrade.
	CA string `json:"ca"`
	// Nodes are the directories of each node's drives, relative to the archive's root.
	Nodes [][]string `json:"nodes"`

	// The fields of this group are absent from the sets of 0.1.0 and 0.2.0.

	// Level is the active protocol level.
	Level int `json:"level,omitempty"`
	// Killed reports whether the nodes were killed instead of being stopped cleanly.
	Killed bool `json:"killed,omitempty"`
	// Starts holds the content of start.json by drive directory.
	Starts map[string]Start `json:"starts,omitempty"`
	// AuditLines holds the number of lines in the audit log of each node.
	AuditLines []int `json:"audit_lines,omitempty"`
	// AccessLog names a bucket with access logging, and its target.
	AccessLog *AccessLog `json:"access_log,omitempty"`
	// Export is an export of all accounts, sealed for ExportKey.
	Export []byte `json:"export,omitempty"`

	// Identities are the access keys by the names that requests use.
	Identities map[string]Identity `json:"-"`
	Objects    []Object            `json:"objects"`
	Uploads    []Upload            `json:"uploads"`
	Answers    []Answer            `json:"answers"`
}

// Identity is an access key.
type Identity struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
}

// Start holds the tokens in a drive's start.json.
type Start struct {
	Last string   `json:"last"`
	Next []string `json:"next"`
}

// ReadStart reads the start.json of a drive directory.
func ReadStart(drive string) (s Start, err error) {
	err = read(filepath.Join(drive, "start.json"), &s)
	return s, err
}

// AccessLog describes the access log setting of a bucket.
type AccessLog struct {
	Bucket string `json:"source"`
	Target string `json:"target"`
	Prefix string `json:"prefix"`
}

// Object is one version of an object.
type Object struct {
	Bucket      string            `json:"bucket"`
	Key         string            `json:"key"`
	Version     string            `json:"version,omitempty"`
	CustomerKey bool              `json:"customer_key,omitempty"` // sealed with CustomerKey
	Size        int               `json:"size"`
	SHA256      string            `json:"sha256"`
	Header      map[string]string `json:"header"` // of the answer to GET
}

// Upload is a multipart upload that the release left open.
type Upload struct {
	Bucket      string         `json:"bucket"`
	Key         string         `json:"key"`
	ID          string         `json:"id"`
	CustomerKey bool           `json:"customer_key,omitempty"`
	Parts       map[int]string `json:"parts"`   // ETags by part number
	Missing     int            `json:"missing"` // number of the part that is still to be uploaded
	Length      int            `json:"length"`  // of that part, which is Text(Length)
	Size        int            `json:"size"`    // of the whole object
	SHA256      string         `json:"sha256"`
}

// Answer is a request and what the release said to it.
type Answer struct {
	Request
	Status int      `json:"status"`
	Fields []string `json:"fields,omitempty"` // see Response.Fields
}

// Text is n bytes of test content. It compresses well, and blocks in the wrong order change it.
func Text(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte(i/1000%23)
	}
	return b
}

// Find lists the sets below a directory, each by the path of its manifest without ".json".
func Find(dir string) ([]string, error) {
	found, err := filepath.Glob(filepath.Join(dir, "*", "*.json"))
	for i, f := range found {
		found[i] = f[:len(f)-len(".json")]
	}
	slices.Sort(found)
	return found, err
}

// Open unpacks a set into dir. path is as Find has it.
func Open(path, dir string) (*Set, error) {
	if err := unpack(path, dir); err != nil {
		return nil, err
	}
	s := &Set{}
	return s, errors.Join(read(path+".json", s), read(filepath.Join(dir, identitiesName), &s.Identities))
}

func read(path string, v any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// NodeDir is the directory with the drives of a node, and the certificates that it made.
func (s *Set) NodeDir(n int) string { return filepath.Dir(s.Nodes[n][0]) }

// AuditDir returns the directory of a node's audit log, relative to the archive's root.
func (s *Set) AuditDir(n int) string { return filepath.Join(s.NodeDir(n), "audit") }

// AuditFiles returns the audit files of a node in a set that is unpacked in dir.
func (s *Set) AuditFiles(dir string, n int) ([]string, error) {
	return filepath.Glob(filepath.Join(dir, s.AuditDir(n), "audit-*.log"))
}

// Save packs the directories of all nodes, which are below dir, and writes the manifest beside the archive.
func (s *Set) Save(path, dir string) error {
	text, err := json.Marshal(s.Identities)
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, identitiesName), text, 0o600); err != nil {
		return err
	}
	names := []string{SecretName, identitiesName}
	for n := range s.Nodes {
		names = append(names, s.NodeDir(n))
	}
	if err := pack(path, dir, names); err != nil {
		return err
	}
	return s.saveManifest(path + ".json")
}

// saveManifest writes one object, upload or answer on a line, so that versions of the file can be compared.
func (s *Set) saveManifest(path string) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(s); err != nil {
		return err
	}
	text := b.String()
	for _, list := range []string{`"objects":[`, `"uploads":[`, `"answers":[`} {
		head, rest, _ := strings.Cut(text, list)
		text = head + "\n" + list + "\n" + rest
	}
	for _, first := range []string{`{"bucket":`, `{"as":`} { // of an element
		text = strings.ReplaceAll(text, "},"+first, "},\n"+first)
	}
	return os.WriteFile(path, []byte(text), 0o644)
}
