// Package set reads and writes compatibility data sets. A set consists of an archive of the data
// directories written by a release, and a manifest of the data that later versions must find in
// them.
//
// The manifest lists objects with their content hashes, incomplete multipart uploads, and the
// release's responses to requests. A later version may add fields to a response, but must return
// all recorded fields.
//
// All keys and passwords in a set are generated for testing and are not secret.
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

// The name and credentials of the root identity, which are the same in all sets.
const (
	Root         = "root"
	RootUser     = "tester"
	RootPassword = "tester-password"
)

// Anonymous is the identity of unsigned requests.
const Anonymous = "anonymous"

// The names of the files that an archive contains in addition to the drives. Access keys are stored
// in the archive because secret scanners would flag them in the manifest.
const (
	SecretName     = "cluster.secret"
	DirectoryName  = "directory.ldif"
	identitiesName = "identities.json"
)

// CustomerKey returns the encryption key for all SSE-C objects in a set. It consists of the byte
// values 0 to 31, so that it cannot be mistaken for a real key.
func CustomerKey() []byte {
	key := make([]byte, 32)
	for i := range key {
		key[i] = byte(i)
	}
	return key
}

// ExportKey returns the private X25519 key that decrypts Set.Export. It consists of the byte values
// 32 to 63.
func ExportKey() []byte {
	key := CustomerKey()
	for i := range key {
		key[i] += 32
	}
	return key
}

// Set is the manifest of a data set.
type Set struct {
	Release string `json:"release"`
	Warning string `json:"warning"`
	// CA is the PEM certificate that clients trust. It must remain valid after an upgrade.
	CA string `json:"ca"`
	// Nodes lists the drive directories of each node, relative to the archive's root.
	Nodes [][]string `json:"nodes"`

	// The following fields, Level through Export, are absent from sets created by releases 0.1.0
	// and 0.2.0.

	// Level is the active protocol level.
	Level int `json:"level,omitempty"`
	// Killed reports whether the nodes were killed instead of being stopped cleanly.
	Killed bool `json:"killed,omitempty"`
	// Starts maps each drive directory to the contents of its start.json file.
	Starts map[string]StartTokens `json:"starts,omitempty"`
	// AuditLines holds the number of lines in the audit log of each node.
	AuditLines []int `json:"audit_lines,omitempty"`
	// AccessLog identifies a bucket that has access logging enabled, and the bucket that receives
	// its logs.
	AccessLog *AccessLog `json:"access_log,omitempty"`
	// Export is an encrypted export of all accounts. ExportKey decrypts it.
	Export []byte `json:"export,omitempty"`

	// MetadataDrives lists the directories in Nodes that are metadata drives.
	MetadataDrives []string `json:"metadata_drives,omitempty"`
	// SchemeChange reports whether the set was recorded during a paused scheme change.
	SchemeChange bool `json:"scheme_change,omitempty"`

	// Scenario is the history of the set. It is empty for the sets that hold every kind of record.
	Scenario Scenario `json:"scenario,omitempty"`
	// Abandoned is like Nodes, but lists the nodes that a recovery has marked as lost.
	Abandoned [][]string `json:"abandoned,omitempty"`
	// BackedUp reports whether the drives hold a metadata backup of the final state.
	BackedUp bool `json:"backed_up,omitempty"`

	// Identities maps the identity names used in requests to their access keys.
	Identities map[string]Identity `json:"-"`
	Objects    []Object            `json:"objects"`
	Uploads    []Upload            `json:"uploads,omitempty"`
	Answers    []RecordedResponse  `json:"answers"`
}

// Identity is an access key.
type Identity struct {
	AccessKey string `json:"access_key"`
	SecretKey string `json:"secret_key"`
	// Token is set for a session. Sessions expire, so a set cannot store them.
	Token string `json:"-"`
}

// StartTokens holds the tokens in a drive's start.json.
type StartTokens struct {
	Last string   `json:"last"`
	Next []string `json:"next"`
}

// ReadStartTokens reads the start.json file in a drive directory.
func ReadStartTokens(driveDir string) (s StartTokens, err error) {
	err = readJSON(filepath.Join(driveDir, "start.json"), &s)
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
	CustomerKey bool              `json:"customer_key,omitempty"` // encrypted with CustomerKey
	Size        int               `json:"size"`
	SHA256      string            `json:"sha256"`
	Header      map[string]string `json:"header"` // headers of the GET response
}

// Upload is a multipart upload that was left incomplete when the set was created.
type Upload struct {
	Bucket      string         `json:"bucket"`
	Key         string         `json:"key"`
	ID          string         `json:"id"`
	CustomerKey bool           `json:"customer_key,omitempty"`
	Parts       map[int]string `json:"parts"`   // ETags by part number
	Missing     int            `json:"missing"` // number of the part that is still to be uploaded
	Length      int            `json:"length"`  // length of the missing part, whose data is Content(Length)
	Size        int            `json:"size"`    // size of the completed object
	SHA256      string         `json:"sha256"`
}

// RecordedResponse holds a request and the response that was recorded when the set was created.
type RecordedResponse struct {
	Request
	Status int      `json:"status"`
	Fields []string `json:"fields,omitempty"` // see Response.Fields
}

// Content returns n bytes of test data. The data compresses well, but its blocks differ, so the
// hash changes if blocks are swapped.
func Content(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = 'a' + byte(i/1000%23)
	}
	return b
}

// Find returns the paths of the sets under dir. A set's path is the path of its manifest without
// ".json".
func Find(dir string) ([]string, error) {
	found, err := filepath.Glob(filepath.Join(dir, "*", "*.json"))
	for i, f := range found {
		found[i] = f[:len(f)-len(".json")]
	}
	slices.Sort(found)
	return found, err
}

// Open extracts a set into dir and returns its manifest. path must be in the form that Find
// returns.
func Open(path, dir string) (*Set, error) {
	if err := unpack(path, dir); err != nil {
		return nil, err
	}
	s, err := ReadManifest(path)
	return s, errors.Join(err, readJSON(filepath.Join(dir, identitiesName), &s.Identities))
}

// ReadManifest returns the manifest of a set, without its identities.
func ReadManifest(path string) (*Set, error) {
	s := &Set{}
	return s, readJSON(path+".json", s)
}

func readJSON(path string, v any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// AddNode adds a node with the given number of data drives, and returns its index in s.Nodes.
func (s *Set) AddNode(drives int) int {
	var node []string
	for d := range drives {
		node = append(node, fmt.Sprintf("node%d/drive%d", len(s.Nodes)+len(s.Abandoned)+1, d+1))
	}
	s.Nodes = append(s.Nodes, node)
	return len(s.Nodes) - 1
}

// NodeDir returns the directory that holds the drives and generated certificates of node n.
func (s *Set) NodeDir(n int) string { return filepath.Dir(s.Nodes[n][0]) }

// AuditDir returns the directory of a node's audit log, relative to the archive's root.
func (s *Set) AuditDir(n int) string { return filepath.Join(s.NodeDir(n), "audit") }

// AuditFiles returns the audit files of a node in a set that is unpacked in dir.
func (s *Set) AuditFiles(dir string, n int) ([]string, error) {
	return filepath.Glob(filepath.Join(dir, s.AuditDir(n), "audit-*.log"))
}

// Save archives the node directories under dir and writes the manifest next to the archive.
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
	for _, drives := range s.Abandoned {
		names = append(names, filepath.Dir(drives[0]))
	}
	if s.Scenario == MinIO {
		names = append(names, DirectoryName)
	}
	if err := pack(path, dir, names); err != nil {
		return err
	}
	return s.saveManifest(path + ".json")
}

// saveManifest writes the manifest. Each object, upload and response is on its own line, to keep
// diffs readable.
func (s *Set) saveManifest(path string) error {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(s); err != nil {
		return err
	}
	text := b.String()
	for _, list := range []string{`"objects":[`, `"uploads":[`, `"answers":[`} {
		text = strings.Replace(text, list, "\n"+list+"\n", 1)
	}
	for _, first := range []string{`{"bucket":`, `{"as":`} { // first key of a list element
		text = strings.ReplaceAll(text, "},"+first, "},\n"+first)
	}
	return os.WriteFile(path, []byte(text), 0o644)
}
