//go:build integration

package console_test

import (
	"archive/zip"
	"bytes"
	"cmp"
	"io"
	"maps"
	"slices"
	"testing"

	"holdfast/internal/testsupport/browsertest"
	"holdfast/internal/testsupport/servertest"
)

// testArchive checks that a folder downloads as one ZIP archive with all names and contents intact,
// and that the download fails if an object changes concurrently.
func testArchive(t *testing.T, s *testEnv, p *browsertest.Page) {
	want := map[string]string{
		"zip/A.txt": "capital", "zip/a (2).txt": "small", "zip/b/\u00fc \u65e5.txt": "name", "zip/back_slash": "x", "zip/empty.txt": "", "zip/b/large.bin": string(servertest.Payload(5 << 20)), "zip/folder/": "",
	}
	// object keys that differ from their names in the archive
	stored := map[string]string{"zip/a (2).txt": "zip/a.txt", "zip/back_slash": "zip/back\\slash"}
	for name, body := range want {
		s.storeObject(t, cmp.Or(stored[name], name), body, "text/plain")
	}
	p.Click("Buckets")
	p.Click("photos")
	p.Click("Select zip/")
	p.Click("Download")
	p.WaitForText("7 objects, 5.0 MiB.")
	s.screenshot(p, "archive")
	p.Click("Download")
	saved := s.browser.WaitForDownload(t, "zip.zip")
	defer saved.Close()
	info, err := saved.Stat()
	if err != nil {
		t.Fatal(err)
	}
	r, err := zip.NewReader(saved, info.Size())
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, f := range r.File {
		body, err := f.Open()
		if err != nil {
			t.Fatal(err)
		}
		text, err := io.ReadAll(body) // also verifies the checksum
		if err != nil {
			t.Errorf("%s: %v", f.Name, err)
		}
		got[f.Name] = string(text)
	}
	if !maps.Equal(got, want) {
		t.Errorf("archive has files %q, want %q (or their contents differ)", slices.Sorted(maps.Keys(got)), slices.Sorted(maps.Keys(want)))
	}

	p.Click("Download")
	p.WaitForText("7 objects, 5.0 MiB.")
	s.storeObject(t, "zip/b/large.bin", "changed", "text/plain")
	p.Click("Download")
	p.WaitForText("The object was changed or deleted while the archive was being created.")
	p.Click("Clear selection")
}

// sparseFile is a file with a run of zeros between its head and its tail.
type sparseFile struct {
	head, tail []byte
	hole       int64
}

// ReadAt implements io.ReaderAt.
func (f sparseFile) ReadAt(p []byte, at int64) (int, error) {
	for i := range p {
		switch n := at + int64(i); {
		case n < int64(len(f.head)):
			p[i] = f.head[n]
		case n < int64(len(f.head))+f.hole:
			p[i] = 0
		case n < int64(len(f.head)+len(f.tail))+f.hole:
			p[i] = f.tail[n-int64(len(f.head))-f.hole]
		default:
			return i, io.EOF
		}
	}
	return len(p), nil
}

// testLargeArchive checks that an archive larger than 4 GiB with more than 65,535 files is readable
// to its end. The data of the large file is not generated.
func testLargeArchive(t *testing.T, _ *testEnv, p *browsertest.Page) {
	const large, files = 5 << 30, 70_000
	var made struct{ Head, Tail []byte }
	p.Eval(`(async () => {
		const { zip } = await import('./api/zip.js');
		const file = (name) => ({ name, modified: '2026-05-04T10:00:00Z' });
		async function* files() {
			yield { file: file('film.mov'), size: 5 * 2 ** 30, stream: (async function* () {})() };
			for (let i = 1; i < 70000; i++) yield { file: file(i + '.txt'), size: 0, data: new TextEncoder().encode('text ' + i) };
		}
		const pieces = [];
		for await (const piece of zip(files())) pieces.push(piece);
		const base64 = async (parts) => new Promise((done) => { const r = new FileReader(); r.onload = () => done(r.result.split(',')[1]); r.readAsDataURL(new Blob(parts)); });
		return { Head: await base64(pieces.slice(0, 1)), Tail: await base64(pieces.slice(1)) };
	})()`, &made)
	r, err := zip.NewReader(sparseFile{made.Head, made.Tail, large}, int64(len(made.Head)+len(made.Tail))+large)
	if err != nil {
		t.Fatal(err)
	}
	if len(r.File) != files || r.File[0].UncompressedSize64 != large {
		t.Fatalf("%d files, the first with %d bytes", len(r.File), r.File[0].UncompressedSize64)
	}
	last, err := r.File[files-1].Open()
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(last); err != nil || !bytes.Equal(text, []byte("text 69999")) {
		t.Errorf("the last file has %q: %v", text, err)
	}
}
