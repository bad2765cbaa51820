//go:build integration

package console_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"holdfast/erasure"
	"holdfast/internal/browsertest"
	"holdfast/server/servertest"
)

// newAuditedEnv returns a test environment with an audit log and one bucket that has an object in a
// folder.
func newAuditedStage(t *testing.T) *stage {
	t.Helper()
	s := &stage{browser: browsertest.Start(t)}
	f := servertest.New(t, 4, erasure.Scheme{K: 2, M: 1})
	f.Config.Console, f.Config.Audit.Dir = true, filepath.Join(f.Dir, "audit")
	s.Fixture, s.Server = *f, f.Start(t)
	if err := s.MakeBucket(t.Context(), "photos", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.PutObject(t.Context(), "photos", "2026/summer.jpg", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	s.IAM(t, "CreateUser", "UserName", "ann")
	return s
}

// An administrator grants a user access to a folder without writing JSON, and creates an expiring
// key. The user sees the folder but no restricted pages. Both users' actions appear in the audit
// log.
func TestAccessToAFolder(t *testing.T) {
	s := newAuditedStage(t)
	p := s.open(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	p.Eval("location.hash = '#/user/ann'", nil)
	p.Click("Give access")
	p.Fill("Bucket", "photos")
	p.Fill("Folder", "2026")
	s.shoot(p, "give-access")
	p.Click("Give access")
	p.See("photos/2026/")
	p.Click("Create access key")
	p.Choose("Valid", "for 30 days")
	p.Click("Create")
	p.See("The key expires on")
	var access, secret string
	p.Eval("findByName('Access key', 'input').value", &access)
	p.Eval("findByName('Secret key', 'input').value", &secret)
	p.Click("Close")
	s.shoot(p, "user-access")
	if keys := s.IAM(t, "ListAccessKeys", "UserName", "ann"); servertest.Element(keys, "Expiration") == "" {
		t.Errorf("key has no expiration: %s", keys)
	}

	ann := s.open(t, access, secret)
	ann.Click("photos/2026/")
	ann.See("summer.jpg")
	ann.Until("!findByName('Upload', 'button')") // the user has read-only access
	ann.Eval("location.hash = '#/cluster'", nil)
	ann.See("You do not have permission to see the cluster. This action requires the server's root credentials.")
	ann.Until("!findByName('Cluster', 'nav a') && !findByName('Users', 'nav a')")
	s.shoot(ann, "closed")

	p.Eval("location.hash = '#/access/photos'", nil)
	p.See("2026/*")
	s.shoot(p, "bucket-access")
	p.Eval("location.hash = '#/object/photos/2026%2Fsummer.jpg'", nil)
	p.Click("History")
	p.See("Uploaded")
	s.shoot(p, "history")
	p.Click("Activity")
	p.Click("Audit log")
	p.See("iam:PutUserPolicy")
	p.Fill("Key prefix", "2026/")
	p.Click("Search")
	p.Until("!document.body.innerText.includes('iam:PutUserPolicy') && document.body.innerText.includes('photos/2026/summer.jpg')")
	s.shoot(p, "audit-log")
	for _, problem := range append(p.Problems(), ann.Problems()...) {
		t.Error(problem)
	}
}

// Adding a drive on the same file system as another requires confirmation. Unresolved scrub
// findings are shown. When the node stops, the displayed data is marked as stale.
func TestClusterPageTellsTheTruth(t *testing.T) {
	s := newAuditedStage(t)
	p := s.open(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	p.Click("Cluster")
	p.Click("Drain " + s.Config.Data[0])
	p.See("Free on other drives")
	s.shoot(p, "drain-cost")
	p.Click("Back")
	path := filepath.Join(s.Dir, "mistyped")
	p.Click("Add drive")
	p.Fill("Directory on the node", path)
	p.See("is on the same file system as")
	p.Until("document.querySelector('dialog button[type=submit]').disabled")
	s.shoot(p, "add-drive")
	p.Click("Add the drive anyway")
	p.Click("Add drive")
	p.Until("findByName('Drain " + path + "', 'button')")
	if code, text := s.Ask(t, servertest.Root, "s3", http.MethodGet, "/-/admin/v1/status", ""); !strings.Contains(text, path) {
		t.Errorf("the server does not have the drive: %d %s", code, text)
	}
	scrubFindings(t, s, p)
	if err := s.End(); err != nil {
		t.Fatal(err)
	}
	p.See("The data below was last updated at")
	p.Until("document.querySelector('nav .mark')?.innerText.includes('not responding')")
	s.shoot(p, "cluster-stopped")
	var colour string
	p.Eval("(() => { const e = document.querySelector('.figure'); return getComputedStyle(e.closest('.old')).filter + (e.innerText == 'Full' && e.parentElement.innerText.includes(' at ')); })()", &colour)
	if colour != "grayscale(1)true" {
		t.Errorf("stale redundancy status is not marked as stale: %q", colour)
	}
}

// checkScrubFindings starts a deep scrub, injects findings into the status response and checks that
// the page shows them.
func scrubFindings(t *testing.T, s *stage, p *browsertest.Page) {
	t.Helper()
	p.Eval(`(() => {
		const real = fetch;
		globalThis.fetch = async (url, how) => {
			const response = await real(url, how);
			globalThis.deep ||= url.includes('/v1/scrub?deep=true') && response.ok;
			if (!globalThis.deep || !url.includes('/v1/status') || !response.ok) {
				return response;
			}
			const status = await response.json();
			Object.assign(status.scrub, {running: false, incomplete: true, damaged_objects: 2, undecided_data: 1});
			return Response.json(status);
		};
	})()`, nil)
	p.Click("Start deep scrub")
	p.See("Found corruption in 2 objects.")
	p.See("The shards of 1 object are inconsistent.")
	p.See("The last scrub could not read all data")
	s.shoot(p, "scrub-findings")
}
