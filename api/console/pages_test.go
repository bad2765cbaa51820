//go:build integration

package console_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/api/admin"
	"holdfast/internal/browsertest"
	"holdfast/server/servertest"
)

// testCustomerKey checks that an SSE-C object opens only with its key, and that the key also works
// in other clients.
func customerKey(t *testing.T, s *stage, p *browsertest.Page) {
	p.Click("SSE-C keys")
	p.Fill("New key name", "vault")
	p.Click("Generate key")
	p.See("vault")
	s.shoot(p, "keys")
	p.Click("Save")
	key, err := io.ReadAll(s.browser.Saved(t, "vault.key"))
	if err != nil || len(key) != 32 {
		t.Fatalf("the key has %d bytes: %v", len(key), err)
	}
	s.secrets = append(s.secrets, base64.StdEncoding.EncodeToString(key))
	file, _ := writeFile(t, "secret.bin", 20<<20) // large enough for a multipart upload
	p.Click("Buckets")
	p.Click("photos")
	p.Click("Upload")
	p.Files("dialog input[multiple]", file)
	p.Choose("Encryption", "SSE-C: vault")
	p.Click("Upload")
	p.Click("secret.bin")
	p.See("SSE-C, key “vault”")
	s.shoot(p, "object")
	if _, err := s.StatObject(t.Context(), "photos", "secret.bin", minio.StatObjectOptions{}); err == nil {
		t.Error("the object opens without its key")
	}

	p.Click("SSE-C keys")
	p.Click("Forget vault")
	p.Click("Forget")
	p.See("No keys loaded")
	p.Eval("history.back()", nil)
	p.See("This object is encrypted with a customer-provided key")
	s.shoot(p, "object-locked")
	saved := filepath.Join(t.TempDir(), "vault.key")
	if err := os.WriteFile(saved, key, 0o600); err != nil {
		t.Fatal(err)
	}
	p.Files("main input[type=file]", saved)
	p.See("SSE-C, key “vault”")
	p.Click("Download")
	got, err := io.ReadAll(s.browser.Saved(t, "secret.bin"))
	if want, _ := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the download differs: %d bytes, %v", len(got), err)
	}
}

// testNamesAreEscaped checks that names, tags and metadata that look like markup are displayed
// literally and never executed.
func namesStayText(t *testing.T, s *stage, p *browsertest.Page) {
	evil := `<img src=x onerror="hacked=1">`
	options := minio.PutObjectOptions{UserMetadata: map[string]string{"Note": evil}, ContentType: "text/html"}
	odd := "100% + ü #?&=;.txt" // characters that are special in URLs
	for _, key := range []string{evil, odd, "folder" + evil + "/" + evil} {
		if _, err := s.PutObject(t.Context(), "photos", key, strings.NewReader("<script>hacked=1</script>"), -1, options); err != nil {
			t.Fatal(err)
		}
	}
	p.Click("Buckets")
	p.Click("photos")
	p.See("folder" + evil)
	s.shoot(p, "names")
	p.Click(odd)
	p.See("25 bytes")
	p.Click("photos")
	p.Click("folder" + evil + "/")
	p.Click(evil)
	p.Until("document.querySelector('.facts')?.innerText.includes(" + `'onerror="hacked=1"'` + ")")
	p.Click("Delete")
	p.See("Delete folder" + evil + "/" + evil + "?")
	s.shoot(p, "names-delete")
	p.Click("Cancel")
	var images, hacked int
	p.Eval("document.querySelectorAll('img[onerror]').length", &images)
	p.Eval("globalThis.hacked ?? 0", &hacked)
	if images+hacked != 0 {
		t.Errorf("%d names became images, and a script ran %d times", images, hacked)
	}
}

// testUsers creates a user with a policy and an access key, and checks that the policy editor
// reports errors as the user types.
func users(t *testing.T, s *stage, p *browsertest.Page) {
	p.Click("Users")
	p.Click("Create user")
	p.Fill("Name", "ann")
	p.Click("Create user")
	p.See("No access keys")
	s.shoot(p, "user-new")
	p.Click("Users")
	p.See("1 user")
	p.Click("Policies")
	p.Click("Create policy")
	p.Fill("Name", "photos-only")
	p.Fill("Policy document", `{"Version": "2012-10-17", "Statement": [{"Effect": "Alow", "Action": "s3:*", "Resource": "*"}]}`)
	p.See("Alow")
	s.shoot(p, "policy-wrong")
	p.Fill("Policy document", `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::photos"}]}`)
	p.See("No errors found")
	p.Click("Save policy")
	p.Until("document.querySelector('h1')?.innerText == 'photos-only'")
	p.Eval("location.hash = '#/user/ann'", nil)
	p.Click("Add policy")
	p.Choose("Policy", "photos-only")
	p.Click("Add")
	p.Until("findByName('Remove photos-only', 'button')")
	p.Click("Create access key")
	p.Click("Create")
	p.See("It will not be shown again")
	var access, secret string
	p.Eval("findByName('Access key', 'input').value", &access)
	p.Eval("findByName('Secret key', 'input').value", &secret)
	s.secrets = append(s.secrets, secret)
	p.Click("Close")
	s.shoot(p, "user")

	limited := s.open(t, access, secret)
	limited.Click("photos") // the bucket that the policy allows
	limited.See("film.mov")
	limited.Click("film.mov")
	limited.See("You do not have permission to read this object")
	s.shoot(limited, "denied")
	limited.Eval("location.hash = '#/cluster'", nil)
	limited.See("You do not have permission to see the cluster")
	limited.Eval("location.hash = '#/users'", nil)
	limited.See("You do not have permission to list users")
}

// testDrain starts draining a drive. The drain continues while the following subtests use the
// cluster.
func drain(t *testing.T, s *stage, p *browsertest.Page) {
	p.Click("Cluster")
	p.See("Every object has all of its shards.")
	s.shoot(p, "cluster")
	drive := s.Config.Data[2]
	p.Click("Drain " + drive)
	s.shoot(p, "cluster-drain-dialog")
	p.Click("Drain")
	p.Until("document.querySelector('progress[aria-label=Drained]') || document.body.innerText.includes('safe to unplug')")
	s.shoot(p, "cluster-draining")
}

// testDrainProgress checks that the page shows the progress of the drain until the drive can be
// unplugged.
func drained(_ *testing.T, s *stage, p *browsertest.Page) {
	p.Click("Cluster")
	row := "[...document.querySelectorAll('tr[data-drive]')].find((r) => r.innerText.includes('" + s.Config.Data[2] + "'))"
	p.Until(row + ".querySelector('progress[aria-label=Drained]')?.value > 0 || " + row + ".innerText.includes('safe to unplug')")
	s.shoot(p, "cluster-drained")
}

// testBucketSettings checks that S3 clients see the settings saved through the bucket forms.
func settings(t *testing.T, s *stage, p *browsertest.Page) {
	p.Click("Buckets")
	p.Click("Settings of photos")
	p.Click("Edit Versioning")
	p.Until("document.querySelector('dialog')?.matches(':modal')")
	p.Press("Escape", 27)
	p.Until("!document.querySelector('dialog') && document.activeElement.innerText.startsWith('Edit')")
	p.Press("Enter", 13) // the focus has returned to the Edit button
	p.Click("Keep earlier versions")
	p.Click("Save")
	p.See("On: replaced and deleted objects can be restored")
	p.Click("Add rule to Lifecycle")
	p.Fill("Object name prefix", "logs/")
	p.Fill("Days until objects expire", "30")
	s.shoot(p, "lifecycle")
	p.Click("Save")
	p.See("Expires objects after 30 days")
	p.Click("Edit Encryption")
	p.Choose("New objects are encrypted with", "SSE-S3")
	p.Click("Save")
	p.See("SSE-S3: cluster-managed key")
	p.Click("Edit Size and quota")
	p.Fill("Maximum size in GiB", "5")
	p.Click("Save")
	p.See("Quota: 5.0 GiB")
	p.Click("Edit Policy")
	p.Click("Insert an example: anyone can read")
	p.See("No errors found")
	s.shoot(p, "bucket-policy")
	p.Click("Save")
	p.See("Show the policy")
	s.shoot(p, "settings")

	restoreAndShare(t, s, p)

	if v, err := s.GetBucketVersioning(t.Context(), "photos"); err != nil || !v.Enabled() {
		t.Errorf("versioning: %+v, %v", v, err)
	}
	rules, err := s.GetBucketLifecycle(t.Context(), "photos")
	if err != nil || len(rules.Rules) != 1 || rules.Rules[0].RuleFilter.Prefix != "logs/" || rules.Rules[0].Expiration.Days != 30 {
		t.Errorf("lifecycle: %+v, %v", rules, err)
	}
	if policy, err := s.GetBucketPolicy(t.Context(), "photos"); err != nil || !strings.Contains(policy, "PublicRead") {
		t.Errorf("policy: %s, %v", policy, err)
	}
}

// testActivity checks that the charts show the requests of the previous subtests.
func activity(_ *testing.T, s *stage, p *browsertest.Page) {
	p.Click("Activity")
	p.Until("document.querySelectorAll('.chart path.line0').length == 4")
	p.Until("document.querySelector('.chart [role=img]').ariaLabel.match(/highest ([0-9.]+)/)[1] > 0")
	s.shoot(p, "activity")
}

// testRestoreAndShare restores an earlier version and opens it through a link without credentials.
func restoreAndShare(t *testing.T, s *stage, p *browsertest.Page) {
	for _, text := range []string{"first", "second"} {
		if _, err := s.PutObject(t.Context(), "photos", "note.txt", strings.NewReader(text), -1, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	p.Click("photos")
	p.Click("note.txt")
	p.Until("document.querySelectorAll('td.tools button').length == 1")
	s.shoot(p, "versions")
	var restore string // the button's label includes the version's timestamp
	p.Eval("document.querySelector('[data-version=\""+s.oldest(t, "note.txt")+"\"] button').innerText.replace(/\\s+/g, ' ').trim()", &restore)
	p.Click(restore)
	p.Click("Restore")
	p.Until("document.querySelectorAll('td.tools button').length == 2")
	p.Click("Share")
	p.Until("findByName('Link', 'textarea').value.includes('X-Amz-Signature')")
	s.shoot(p, "share")
	var link string
	p.Eval("findByName('Link', 'textarea').value", &link)
	if code, text := s.Fetch(t, link); code != 200 || text != "first" {
		t.Errorf("the link has %d %q", code, text)
	}
	p.Click("Close")
}

// oldestVersionID returns the ID of the first version of an object.
func (s *stage) oldest(t *testing.T, key string) (version string) {
	t.Helper()
	for o := range s.ListObjects(t.Context(), "photos", minio.ListObjectsOptions{Prefix: key, WithVersions: true}) {
		version = o.VersionID
	}
	return version
}

// testLargeFolder checks that a large folder is paginated and can be deleted with all its contents.
func largeFolder(t *testing.T, s *stage, p *browsertest.Page) {
	const objects = 201 // one more than the page size
	s.putMany(t, objects, func(n int) (string, string) { return fmt.Sprintf("many/%03d", n), "x" })
	p.Click("Buckets")
	p.Click("photos")
	p.Click("many/")
	p.Until("document.activeElement.innerText == 'many'") // screen readers announce the focused heading
	p.See("200 objects on this page")
	p.Click("Next")
	p.See("1 object on this page")
	p.Click("Previous")
	p.See("200 objects on this page")
	p.Fill("Find objects in this folder by prefix", "1")
	p.See("100 objects on this page")
	p.Press("9", '9') // the search field still has the focus
	p.See("10 objects on this page")
	s.shoot(p, "search")
	p.Click("photos")
	p.Click("Select many/")
	p.Click("Delete")
	p.See("This deletes everything in the folder: 201 objects, 201 bytes.")
	p.See("Versioning is off, so the data will be permanently deleted.")
	p.Click("Delete")
	p.See("Deleted 201 objects")
	for o := range s.ListObjects(t.Context(), "photos", minio.ListObjectsOptions{Prefix: "many/"}) {
		t.Fatalf("%s is still there", o.Key)
	}
}

// testEvents checks that upload events reach the target configured in the console.
func events(t *testing.T, s *stage, p *browsertest.Page) {
	received := make(chan string, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		received <- string(text)
	}))
	t.Cleanup(hook.Close)
	code, text := s.Ask(t, servertest.Root, "s3", "POST", "/-/admin/v1/targets/add?kind=webhook&target=orders", `{"url": "`+hook.URL+`"}`)
	if code != http.StatusOK {
		t.Fatalf("%d %s", code, text)
	}
	p.Click("Buckets")
	p.Click("Settings of photos")
	p.Click("Add rule to Events")
	p.Fill("Target", "orders")
	p.Fill("Name prefix", "new ") // the trailing space is significant
	s.shoot(p, "events")
	p.Click("Save")
	p.See("uploads, deletions of new …")
	if _, err := s.PutObject(t.Context(), "photos", "new invoice.pdf", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	for {
		select {
		case text := <-received: // the first message is a test event
			if strings.Contains(text, "invoice.pdf") {
				return
			}
		case <-time.After(browsertest.Patience):
			t.Fatal("timed out waiting for the event")
		}
	}
}

// testDownloadWithoutWorker checks that downloads work without a service worker, which browsers
// disable if they do not trust the server's certificate.
func withoutWorker(t *testing.T, s *stage, _ *browsertest.Page) {
	key, err := encrypt.NewSSEC(bytes.Repeat([]byte("k"), 32))
	if err != nil {
		t.Fatal(err)
	}
	for name, sse := range map[string]encrypt.ServerSide{"plain.txt": nil, "sealed.txt": key} {
		if _, err := s.PutObject(t.Context(), "photos", name, strings.NewReader(name), -1, minio.PutObjectOptions{ServerSideEncryption: sse}); err != nil {
			t.Fatal(err)
		}
	}
	other := s.open(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	other.Eval("navigator.serviceWorker.register = () => Promise.reject(new Error('the certificate is not trusted')); showSaveFilePicker = undefined", nil)
	file := filepath.Join(t.TempDir(), "k.key")
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("k"), 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	other.Click("SSE-C keys")
	other.Files("main input[type=file]", file)
	other.Click("Buckets")
	other.Click("photos")
	for _, name := range []string{"plain.txt", "sealed.txt"} {
		other.Click("Download " + name)
		if name == "plain.txt" {
			other.See("1 file sent to the browser")
			s.shoot(other, "download-handed")
		}
		if got, err := io.ReadAll(s.browser.Saved(t, name)); err != nil || string(got) != name {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// testReplication checks that uploads are replicated to the destination configured in the console,
// which here is another bucket of the same cluster.
func replicated(t *testing.T, s *stage, p *browsertest.Page) {
	if err := s.MakeBucket(t.Context(), "copy", minio.MakeBucketOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := s.EnableVersioning(t.Context(), "copy"); err != nil {
		t.Fatal(err)
	}
	ca, err := os.ReadFile(s.CA)
	if err != nil {
		t.Fatal(err)
	}
	code, source := s.Ask(t, servertest.Root, "s3", "POST", "/-/admin/v1/replication/sources/add?source=here&buckets=copy", "")
	var keys admin.AddedSource
	if err := json.Unmarshal([]byte(source), &keys); err != nil {
		t.Fatalf("%d %s: %v", code, source, err)
	}
	body, err := json.Marshal(map[string]string{"url": "https://" + s.Address, "ca": string(ca), "user": keys.AccessKey, "password": keys.SecretKey})
	if err != nil {
		t.Fatal(err)
	}
	if code, text := s.Ask(t, servertest.Root, "s3", "POST", "/-/admin/v1/targets/add?kind=s3&target=dr", string(body)); code != http.StatusOK {
		t.Fatalf("%d %s", code, text)
	}
	p.Click("Buckets")
	p.Click("Settings of photos")
	p.Click("Add rule to Replication")
	p.Fill("Target", "dr")
	p.Fill("Destination bucket", "copy")
	p.Fill("Object name prefix", "new ") // the trailing space is significant
	s.shoot(p, "replication")
	p.Click("Save")
	p.See("To dr: copy")
	p.See("with the prefix new , with deletions")
	if _, err := s.PutObject(t.Context(), "photos", "new plan.pdf", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	servertest.Eventually(t, "the object is in the other bucket", func() bool {
		_, err := s.StatObject(t.Context(), "copy", "new plan.pdf", minio.StatObjectOptions{})
		return err == nil
	})
}
