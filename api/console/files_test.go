//go:build integration

package console_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/testsupport/browsertest"
	"holdfast/internal/testsupport/servertest"
)

// pageTest is a subtest that shares a server and a page with other subtests.
type pageTest struct {
	name string
	run  func(*testing.T, *testEnv, *browsertest.Page)
}

// runAsRoot creates the photos bucket, signs in as root and runs independent subtests.
func (e *testEnv) runAsRoot(t *testing.T, tests []pageTest) {
	if err := e.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	p := e.openSignedIn(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	for _, test := range tests {
		if !t.Run(test.name, func(t *testing.T) { test.run(t, e, p.WithTest(t)) }) {
			p = e.openSignedIn(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
		}
	}
	for _, problem := range p.Errors() {
		t.Error(problem)
	}
}

// openRoute navigates to a page, and waits for its heading.
func openRoute(p *browsertest.Page, route, heading string) {
	p.Eval("location.hash = '#/"+route+"'", nil)
	p.WaitUntil("document.querySelector('main h1')?.innerText == '" + heading + "'")
}

func TestFiles(t *testing.T) {
	t.Parallel()
	newTestEnv(t, 1, erasure.Scheme{}).runAsRoot(t, []pageTest{
		{"SortFolder", testSortFolder}, {"SortLimit", testSortLimit}, {"Media", testMediaPreview}, {"Bidi", testBidiControls}, {"Phone", testPhoneWidth},
		{"NewFolder", testNewFolderKeepsData}, {"LostResponse", testLostUploadResponse}, {"ResumedConflict", testResumedUploadConflict}, {"WriteOnly", testWriteOnlyConflict},
	})
}

func waitForFirstRow(p *browsertest.Page, name string) {
	p.WaitUntil("document.querySelector('tbody bdi')?.innerText == '" + name + "'")
}

func testSortFolder(t *testing.T, s *testEnv, p *browsertest.Page) {
	s.storeObjects(t, 205, func(n int) (string, string) { return fmt.Sprintf("days/day-%03d", n), strings.Repeat("x", n) })
	openRoute(p, "objects/photos/days%2F", "days")
	waitForFirstRow(p, "day-000")
	time.Sleep(time.Second) // listings report whole seconds
	s.storeObject(t, "days/day-202", "newest", "")
	p.Click("Modified")
	waitForFirstRow(p, "day-202")
	p.Click("Size")
	waitForFirstRow(p, "day-204")
	p.Click("Next")
	waitForFirstRow(p, "day-004")
	p.Fill("Find objects in this folder", "day")
	waitForFirstRow(p, "day-204")
	p.Click("Name")
	waitForFirstRow(p, "day-000")
}

// testSortLimit simulates a folder without an end.
func testSortLimit(_ *testing.T, s *testEnv, p *browsertest.Page) {
	p.Eval(`(() => {
		const real = fetch, gate = new Promise((open) => { globalThis.release = open; });
		const page = (n) => new Response('<R><NextContinuationToken>more</NextContinuationToken>' + Array.from({length: n}, (_, i) => '<CommonPrefixes><Prefix>endless/' + i + '/</Prefix></CommonPrefixes>').join('') + '</R>');
		globalThis.fetch = async (url, how) => (!String(url).includes('prefix=endless') ? real(url, how) : url.includes('continuation') ? gate.then(() => page(33300)) : page(100));
	})()`, nil)
	openRoute(p, "objects/photos/endless%2F", "endless")
	waitForFirstRow(p, "0/")
	p.Click("Size")
	p.WaitForText("Sorting: 100 names read, of at most 100,000")
	s.screenshot(p, "sorting")
	p.Eval("release()", nil)
	p.WaitForText("Only the first 100,000 names in alphabetical order are sorted.")
	s.screenshot(p, "sort-limit")
	p.Click("Name")
}

func testMediaPreview(t *testing.T, s *testEnv, p *browsertest.Page) {
	// One second of 8-bit mono silence at 8 kHz.
	const header = "RIFF\x64\x1f\x00\x00WAVEfmt \x10\x00\x00\x00\x01\x00\x01\x00\x40\x1f\x00\x00\x40\x1f\x00\x00\x01\x00\x08\x00data\x40\x1f\x00\x00"
	s.storeObject(t, "quiet.wav", header+strings.Repeat("\x80", 8000), "text/html")
	var film []byte
	p.Eval(`new Promise((done) => {
		const canvas = document.createElement('canvas'), pen = canvas.getContext('2d'), chunks = [];
		const timer = setInterval(() => { pen.fillStyle = 'teal'; pen.fillRect(0, 0, 300, 150); }, 20);
		const recorder = new MediaRecorder(canvas.captureStream(), {mimeType: 'video/webm'});
		recorder.ondataavailable = ({data}) => { chunks.push(data); if (new Blob(chunks).size > 600) recorder.stop(); };
		recorder.onstop = async () => { clearInterval(timer); done([...new Uint8Array(await new Blob(chunks).arrayBuffer())]); };
		recorder.start(50);
	})`, &film)
	s.storeObject(t, "film.webm", string(film), "")
	s.storeObject(t, "fake.mp4", "<html>", "video/mp4")
	openRoute(p, "object/photos/quiet.wav", "quiet.wav")
	p.WaitUntil("document.querySelector('.preview audio')?.duration == 1")
	s.screenshot(p, "audio")
	openRoute(p, "object/photos/film.webm", "film.webm")
	p.WaitUntil("document.querySelector('.preview video')?.videoWidth == 300")
	s.screenshot(p, "video")
	openRoute(p, "object/photos/fake.mp4", "fake.mp4")
	p.WaitForText("The browser cannot play this file.")

	// The visitor of a share link has a session token, which must not appear in a URL.
	openRoute(p, "objects/photos", "photos")
	p.Click("Select quiet.wav")
	p.Click("Select film.webm")
	p.Click("Share")
	link := linkFromDialog(p)
	p.Click("Close")
	visitor := s.browser.Open(t, link)
	visitor.Click("Open quiet.wav")
	visitor.WaitUntil(`document.querySelector('audio[src^="blob:"]')?.duration == 1`)
}

func testBidiControls(t *testing.T, s *testEnv, p *browsertest.Page) {
	const shown = "bill[U+202E]fdp.bin"
	const revealed = `!/\p{Bidi_Control}/u.test(document.documentElement.outerHTML)`
	s.storeObject(t, "in\u2067/bill\u202efdp.bin", "a\u200fb", "text/plain")
	openRoute(p, "objects/photos/in%E2%81%A7%2F", "in[U+2067]")
	p.Click("Download " + shown)
	s.browser.WaitForDownload(t, shown).Close()
	p.Click("Select " + shown)
	for _, dialog := range []string{"Delete", "Move or copy"} {
		p.Click(dialog)
		p.WaitUntil("document.querySelector('dialog')?.innerText.includes('" + shown + "') && " + revealed)
		s.screenshot(p, "bidi")
		p.Click("Cancel")
	}
	p.Click(shown)
	p.WaitUntil(`document.querySelector('.preview pre')?.textContent == 'a\u200fb'`) // content is not changed
	var saved string
	if p.Eval(`import('./api/filenames.js').then((m) => m.safePath('in\u200f/bill\u202efdp.bin'))`, &saved); saved != "in[U+200F]/"+shown {
		t.Errorf("name in an archive: %+q", saved)
	}
}

func testPhoneWidth(t *testing.T, s *testEnv, p *browsertest.Page) {
	s.storeObject(t, "sharded", strings.Repeat("x", 1<<20), "")
	openRoute(p, "cluster", "Cluster")
	for _, language := range []string{"de", "en"} {
		p.Eval("localStorage.setItem('language', '"+language+"')", nil)
		reloadPage(p)
		p.WaitUntil("document.querySelectorAll('main table').length == 3 && document.querySelector('.row .button')")
		p.SetAppearance("light", 360, 800)
		var wide []string
		p.Eval(`[...document.querySelectorAll('main *, .side *')].filter((e) => !e.closest('.hidden') &&
			e.getBoundingClientRect().right > Math.min(360, e.closest('.card')?.getBoundingClientRect().right ?? 360)).map((e) => e.tagName + ' ' + e.textContent.slice(0, 30))`, &wide)
		if len(wide) > 0 {
			t.Errorf("%s: elements overflow: %q", language, wide)
		}
		p.Eval("document.querySelector('.jobs').scrollIntoView()", nil)
		s.screenshot(p, "cluster-"+language)
	}
	p.SetAppearance("light", 1280, 800)
}

func testNewFolderKeepsData(t *testing.T, s *testEnv, p *browsertest.Page) {
	s.storeObject(t, "odd/", "data", "")
	openRoute(p, "objects/photos", "photos")
	p.Click("New folder")
	p.Fill("Name", "odd")
	p.Click("Create folder")
	p.WaitUntil("document.querySelector('h1').innerText == 'odd'")
	s.checkContent(t, "odd/", "data")
}

// multipartFileSize is the size in bytes of the smallest file that is uploaded in parts.
const multipartFileSize = 16<<20 + 1

// testLostUploadResponse checks that a retry does not conflict with its own first attempt.
func testLostUploadResponse(t *testing.T, s *testEnv, p *browsertest.Page) {
	openRoute(p, "objects/photos/lost%2F", "lost")
	p.Eval(`(() => {
		const real = fetch, send = XMLHttpRequest.prototype.send;
		globalThis.lost = 0;
		XMLHttpRequest.prototype.send = function (body) {
			if (body.size == 100) { XMLHttpRequest.prototype.send = send; this.onload = this.onerror; lost++; }
			send.call(this, body);
		};
		globalThis.fetch = async (url, how) => {
			const response = await real(url, how);
			if (how.method != 'POST' || !url.includes('uploadId')) return response;
			await response.text();
			globalThis.fetch = real;
			lost++;
			throw new TypeError();
		};
	})()`, nil)
	small, _ := writeRandomFile(t, "small", 100)
	large, sum := writeRandomFile(t, "large", multipartFileSize)
	uploadFiles(p, small, large)
	p.WaitUntil("lost == 2 && document.querySelector('.transfers h2')?.innerText == '2 files done'")
	s.checkObjectHash(t, "photos", "lost/large", sum)
}

// testResumedUploadConflict creates the object while a resumed upload is in progress.
func testResumedUploadConflict(t *testing.T, s *testEnv, p *browsertest.Page) {
	openRoute(p, "objects/photos/race%2F", "race")
	file, _ := writeRandomFile(t, "film", multipartFileSize)
	uploadParts := func() {
		blockRequests(p, "how.method == 'POST' && url.includes('uploadId')")
		uploadFiles(p, file)
		p.WaitUntil("held == 1")
	}
	uploadParts()
	p.ForceReload()
	p.WaitForText("1 file not uploaded")
	uploadParts()
	s.storeObject(t, "race/film", "theirs", "")
	p.Eval("release()", nil)
	p.Click("Skip film")
	p.WaitForText("1 file skipped")
	servertest.Eventually(t, "the parts are deleted", func() bool {
		left, err := minio.Core{Client: s.Client}.ListMultipartUploads(t.Context(), "photos", "race/", "", "", "", 10)
		return err == nil && len(left.Uploads) == 0
	})
	s.checkContent(t, "race/film", "theirs")
}

// testWriteOnlyConflict uploads as a user who can neither list nor read.
func testWriteOnlyConflict(t *testing.T, s *testEnv, _ *browsertest.Page) {
	user := s.CreateUser(t, "sender", servertest.PolicyDocument(`{"Effect":"Allow","Action":"s3:PutObject","Resource":"arn:aws:s3:::photos/*"}`))
	p := s.openSignedIn(t, user.AccessKey, user.SecretKey)
	openRoute(p, "objects/photos/drop%2F", "drop")
	var files []string
	sums := map[string][32]byte{}
	for name, size := range map[string]int{"small": 10, "medium": 8 << 20, "large": multipartFileSize} {
		s.storeObject(t, "drop/"+name, "old", "")
		file, sum := writeRandomFile(t, name, size)
		files, sums[name] = append(files, file), sum
	}
	uploadFiles(p, files...)
	p.WaitForText("Replace 3 objects?")
	s.screenshot(p, "upload-conflict")
	for name := range sums {
		s.checkContent(t, "drop/"+name, "old")
	}
	p.Eval("globalThis.sent = 0; const real = XMLHttpRequest.prototype.send; XMLHttpRequest.prototype.send = function (body) { sent += body.size; real.call(this, body); }", nil)
	p.Click("Skip medium")
	p.Click("Replace all 2")
	p.WaitForText("2 done, 1 skipped")
	p.WaitUntil("sent == 10") // the parts are not sent again
	s.checkContent(t, "drop/medium", "old")
	s.checkObjectHash(t, "photos", "drop/small", sums["small"])
	s.checkObjectHash(t, "photos", "drop/large", sums["large"])
}
