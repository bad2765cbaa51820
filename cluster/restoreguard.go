package cluster

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holdfast/internal/id"
	"holdfast/internal/kind"
	"holdfast/internal/vfs"
	"holdfast/meta/documents"
	"holdfast/node"
	"holdfast/proto/metapb"
)

const (
	// startsCollection is the name of the document collection that holds the last token recorded
	// for each drive (see RestoreGuard).
	startsCollection = "drive-starts"
	// startFile is the file in each data directory that stores the drive's copy of the token.
	startFile       = "start.json"
	startFormat     = 1
	maxStartFile    = 4 << 10
	startTokenBytes = 16
	// maxTokensPerCommand is the maximum number of tokens recorded by one command.
	maxTokensPerCommand = 50
)

// RestoreGuard detects data directories that were restored from different backups. On each start it
// writes a new random token to every drive. It records the token in the system group only after a
// delay, because some disks lose synced writes in a power failure. If the two tokens differ on a
// later start, either the drive or the metadata was restored from another backup.
type RestoreGuard struct {
	Metadata Metadata
	FS       vfs.FS
	Rand     io.Reader
	Logger   *slog.Logger
	// GracePeriod is how long a token mismatch is treated as a temporary error. It is needed after
	// a forced quorum recovery, when a node may reach the system group before ResetStartTokens has
	// been called.
	GracePeriod time.Duration

	firstMismatch time.Time         // when a mismatch was first detected
	newTokens     map[string]string // tokens for this start by path, reused on retries
	driveByPath   map[string]id.Drive
}

// tokenResetDocument is the name of the document that ResetStartTokens writes. Tokens that were
// recorded before this document was written are not checked. The name cannot collide with a drive
// ID.
const tokenResetDocument = "forgiven"

// ResetStartTokens makes every drive skip the token check on its next start. This is needed after a
// forced quorum recovery, which may lose recently recorded tokens. The drives would then appear to
// be newer than the metadata.
func ResetStartTokens(ctx context.Context, m Metadata) error {
	_, err := documents.ApplyChanges(ctx, m, &metapb.DocumentChange{Collection: startsCollection, Name: tokenResetDocument, Value: []byte("by revive")})
	return err
}

// startTokens is the content of startFile.
type startTokens struct {
	Format int    `json:"format"`
	Last   string `json:"last,omitempty"` // newest token confirmed in the system group
	// Next lists the tokens generated after Last, oldest first. Any one of them may have been
	// recorded in the system group.
	Next []string `json:"next"`
}

// maxPendingTokens is the maximum number of unconfirmed tokens kept in startFile.
const maxPendingTokens = 100

// matches reports whether the given token, which comes from the system group, is valid for this
// drive. Any token matches if s is empty. s is empty if the start file was lost or the drive was
// last used by an older release.
func (s *startTokens) matches(token string) bool {
	return s.Last == "" && len(s.Next) == 0 || token == s.Last || slices.Contains(s.Next, token)
}

// confirm returns the new content of the start file, given the token recorded in the system group.
// That token becomes Last, and older tokens are dropped.
func (s *startTokens) confirm(token string) startTokens {
	next := s.Next
	if i := slices.Index(next, token); i >= 0 {
		next = next[i+1:]
	}
	return startTokens{Last: token, Next: slices.Clone(next[max(0, len(next)-maxPendingTokens):])}
}

// MixedBackupsError reports that some data directories and the metadata come from different
// backups. It prevents the node from starting.
type MixedBackupsError struct{ Paths []string }

func (e *MixedBackupsError) Error() string {
	return fmt.Sprintf("%s and the cluster metadata are from different points in time, because different backups were mixed. "+
		"Stop all nodes and restore all data directories from the same backup. If only this one was restored and the other nodes are up to date, empty the directory instead: the cluster rebuilds its data",
		strings.Join(e.Paths, ", "))
}

// Verify compares the tokens on this node's drives with the tokens in the system group, and then
// generates a new token for each drive. It may be called again after an error.
//
// If the tokens do not match, Verify changes nothing and returns a *MixedBackupsError. Until
// GracePeriod has passed, that error is wrapped as kind.Unavailable.
func (g *RestoreGuard) Verify(ctx context.Context, drives []node.Status) error {
	known, err := g.loadRecordedTokens(ctx)
	if err != nil {
		return err
	}
	mixed := &MixedBackupsError{}
	g.driveByPath = map[string]id.Drive{}
	for _, d := range drives {
		if d.Path == "" || d.Out {
			continue
		}
		g.driveByPath[d.Path] = d.ID
		if at := known[d.ID.String()]; !g.readStartFile(d.Path).matches(string(at.GetValue())) && at.GetRevision() >= known[tokenResetDocument].GetRevision() {
			mixed.Paths = append(mixed.Paths, d.Path)
		}
	}
	if len(mixed.Paths) > 0 {
		if g.firstMismatch.IsZero() {
			g.firstMismatch = time.Now()
		}
		if time.Since(g.firstMismatch) < g.GracePeriod {
			return kind.Wrap(kind.Unavailable, mixed, "waiting for the metadata")
		}
		return mixed
	}
	for path, d := range g.driveByPath {
		if err := g.generateToken(path, g.readStartFile(path).confirm(string(known[d.String()].GetValue()))); err != nil {
			return err
		}
	}
	return nil
}

func (g *RestoreGuard) loadRecordedTokens(ctx context.Context) (map[string]*metapb.Document, error) {
	all, _, err := documents.List(ctx, g.Metadata, startsCollection, 0)
	known := make(map[string]*metapb.Document, len(all))
	for _, d := range all {
		known[d.Name] = d
	}
	return known, err
}

// generateToken appends a new token to the drive's start file. It generates only one token per
// drive during the lifetime of the process.
func (g *RestoreGuard) generateToken(dir string, tokens startTokens) error {
	if g.newTokens[dir] != "" {
		return nil
	}
	random := make([]byte, startTokenBytes)
	if _, err := io.ReadFull(g.Rand, random); err != nil {
		return fmt.Errorf("cluster: read random bytes: %w", err)
	}
	token := hex.EncodeToString(random)
	tokens.Next = append(tokens.Next, token)
	if !g.writeStartFile(dir, tokens) {
		return nil // the previous token remains valid
	}
	if g.newTokens == nil {
		g.newTokens = map[string]string{}
	}
	g.newTokens[dir] = token
	return nil
}

// RecordTokens writes to the system group the tokens that Verify generated.
func (g *RestoreGuard) RecordTokens(ctx context.Context) error {
	known, err := g.loadRecordedTokens(ctx)
	if err != nil {
		return err
	}
	var changes []*metapb.DocumentChange
	for path, token := range g.newTokens {
		name := g.driveByPath[path].String()
		if old := known[name]; string(old.GetValue()) != token {
			changes = append(changes, &metapb.DocumentChange{Collection: startsCollection, Name: name, Value: []byte(token), IfRevision: old.GetRevision(), IfAbsent: old == nil})
		}
	}
	for some := range slices.Chunk(changes, maxTokensPerCommand) {
		if _, err := documents.ApplyChanges(ctx, g.Metadata, some...); err != nil {
			return err
		}
	}
	for path, token := range g.newTokens {
		g.writeStartFile(path, startTokens{Last: token})
	}
	return nil
}

// readStartFile returns the tokens stored in dir. It returns no tokens if the file is missing or
// corrupt.
func (g *RestoreGuard) readStartFile(dir string) *startTokens {
	s := &startTokens{}
	text, err := vfs.ReadFile(g.FS, filepath.Join(dir, startFile), maxStartFile)
	if err == nil {
		err = json.Unmarshal(text, s)
	}
	if err != nil || s.Format != startFormat {
		return &startTokens{}
	}
	return s
}

// writeStartFile stores the tokens in dir and reports whether it succeeded. Errors are only logged,
// because drive failures are handled elsewhere.
func (g *RestoreGuard) writeStartFile(dir string, tokens startTokens) bool {
	tokens.Format = startFormat
	text, err := json.Marshal(tokens)
	if err == nil {
		err = vfs.ReplaceFile(g.FS, dir, startFile, text)
	}
	if err != nil {
		g.Logger.Warn("cannot write the restore detection token to a drive", "path", dir, "error", err)
	}
	return err == nil
}
