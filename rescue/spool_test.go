package rescue

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"holdfast/exchange/client"
	"holdfast/identity/sigv4"
)

// openFilesIn returns the contents of the files in dir that this process has open, even if they
// are unlinked.
func openFilesIn(t *testing.T, dir string) (all []byte) {
	t.Helper()
	descriptors, _ := filepath.Glob("/proc/self/fd/*")
	if len(descriptors) == 0 {
		t.Skip("needs /proc")
	}
	for _, fd := range descriptors {
		if target, _ := os.Readlink(fd); strings.Contains(target, filepath.Base(filepath.Dir(dir))) {
			b, err := os.ReadFile(fd)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, b...)
		}
	}
	return all
}

func TestStoreSpoolsOnlyCiphertext(t *testing.T) {
	received := make(chan []byte, 1)
	target := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		received <- b
	}))
	defer target.Close()
	c, err := client.New(target.URL, "", "us-east-1", sigv4.Credentials{AccessKey: "a", SecretKey: "b"}, 1)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	dir := t.TempDir()
	store := NewStore(c, "us-east-1", "", "", dir)
	defer store.Close()

	const marker, kept = "plaintext", 1001 // kept is not a multiple of the cipher's block size
	want := bytes.Repeat([]byte(marker), 20_000)
	var first, second []byte
	// Rewrite the tail, as happens when the first read of a part fails its checksum.
	item := &Item{Entry: &Entry{}, NumParts: 1, Read: func(_ context.Context, w Sink, _, _ int) error {
		if _, err := w.Write(want); err != nil {
			return err
		}
		first = openFilesIn(t, dir)
		if _, err := w.Seek(kept, io.SeekStart); err != nil {
			return err
		}
		if err := w.Truncate(kept); err != nil {
			return err
		}
		_, err := w.Write(want[kept:])
		second = openFilesIn(t, dir)
		return err
	}}
	if _, err := store.sendParts(t.Context(), "b", "k", nil, http.Header{}, item, 0, 1); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(<-received, want) {
		t.Error("the store received different bytes")
	}
	if len(first) != len(want) || len(second) != len(want) {
		t.Fatalf("the spool had %d and %d bytes, want %d", len(first), len(second), len(want))
	}
	if bytes.Contains(first, []byte(marker)) || bytes.Contains(second, []byte(marker)) {
		t.Error("the spool contains plaintext")
	}
	if bytes.Equal(first[kept:kept+16], second[kept:kept+16]) {
		t.Error("the rewrite reused the key stream")
	}
}
