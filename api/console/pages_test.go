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
	"holdfast/identity/sigv4"
	"holdfast/internal/testsupport/browsertest"
	"holdfast/internal/testsupport/servertest"
)

// testCustomerKey checks that an SSE-C object opens only with its key, and that the key also works
// in other clients.
func testCustomerKey(t *testing.T, s *testEnv, p *browsertest.Page) {
	p.Click("SSE-C keys")
	p.Fill("New key name", "vault")
	p.Click("Generate key")
	p.WaitForText("vault")
	s.screenshot(p, "keys")
	p.Click("Save")
	key, err := io.ReadAll(s.browser.WaitForDownload(t, "vault.key"))
	if err != nil || len(key) != 32 {
		t.Fatalf("the key has %d bytes: %v", len(key), err)
	}
	s.secrets = append(s.secrets, base64.StdEncoding.EncodeToString(key))
	registerKey(t, s, "photos", "backup-2027", key)
	file, _ := writeRandomFile(t, "secret.bin", 20<<20) // large enough for a multipart upload
	p.Click("Buckets")
	p.Click("photos")
	p.Click("Upload")
	p.SetFiles("dialog input[multiple]", file)
	p.SelectOption("Encryption", "SSE-C: vault")
	p.Click("Upload")
	p.Click("secret.bin")
	p.WaitForText("SSE-C, key “vault”")
	p.WaitForText("backup-2027")
	s.screenshot(p, "object")
	if _, err := s.StatObject(t.Context(), "photos", "secret.bin", minio.StatObjectOptions{}); err == nil {
		t.Error("the object opens without its key")
	}

	p.Click("SSE-C keys")
	p.Click("Forget vault")
	p.Click("Forget")
	p.WaitForText("No keys loaded")
	p.Eval("history.back()", nil)
	p.WaitForText("This object is encrypted with a customer-provided key")
	p.WaitForText("The key is registered as “backup-2027”.")
	s.screenshot(p, "object-locked")
	saved := filepath.Join(t.TempDir(), "vault.key")
	if err := os.WriteFile(saved, key, 0o600); err != nil {
		t.Fatal(err)
	}
	p.SetFiles("main input[type=file]", saved)
	p.WaitForText("SSE-C, key “vault”")
	p.Click("Download")
	got, err := io.ReadAll(s.browser.WaitForDownload(t, "secret.bin"))
	if want, _ := os.ReadFile(file); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the download differs: %d bytes, %v", len(got), err)
	}
}

func registerKey(t *testing.T, s *testEnv, bucket, name string, key []byte) {
	t.Helper()
	sse, err := encrypt.NewSSEC(key)
	if err != nil {
		t.Fatal(err)
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+s.Address+"/"+bucket+"?register-customer-key="+name, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	sse.Marshal(r.Header)
	sigv4.Sign(r, sigv4.Credentials{AccessKey: "tester", SecretKey: "tester-password"}, "us-east-1", "s3", time.Now(), sigv4.UnsignedPayload)
	res, err := s.HTTP.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		t.Fatalf("registering the key: %s", res.Status)
	}
}

// testNamesAreEscaped checks that names, tags and metadata that look like markup are displayed
// literally and never executed.
func testNamesAreEscaped(t *testing.T, s *testEnv, p *browsertest.Page) {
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
	p.WaitForText("folder" + evil)
	s.screenshot(p, "names")
	p.Click(odd)
	p.WaitForText("25 bytes")
	p.Click("photos")
	p.Click("folder" + evil + "/")
	p.Click(evil)
	p.WaitUntil("document.querySelector('.facts')?.innerText.includes(" + `'onerror="hacked=1"'` + ")")
	p.Click("Delete")
	p.WaitForText("Delete folder" + evil + "/" + evil + "?")
	s.screenshot(p, "names-delete")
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
func testUsers(t *testing.T, s *testEnv, p *browsertest.Page) {
	p.Click("Users")
	p.Click("Create user")
	p.Fill("Name", "ann")
	p.Click("Create user")
	p.WaitForText("No access keys")
	s.screenshot(p, "user-new")
	p.Click("Users")
	p.WaitForText("1 user")
	p.Click("Policies")
	p.Click("Create policy")
	p.Fill("Name", "photos-only")
	p.Fill("Policy document", `{"Version": "2012-10-17", "Statement": [{"Effect": "Alow", "Action": "s3:*", "Resource": "*"}]}`)
	p.WaitForText("Alow")
	s.screenshot(p, "policy-wrong")
	p.Fill("Policy document", `{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:ListBucket", "Resource": "arn:aws:s3:::photos"}]}`)
	p.WaitForText("No errors found")
	p.Click("Save policy")
	p.WaitUntil("document.querySelector('h1')?.innerText == 'photos-only'")
	p.Eval("location.hash = '#/user/ann'", nil)
	p.Click("Add policy")
	p.SelectOption("Policy", "photos-only")
	p.Click("Add")
	p.WaitUntil("findByName('Remove photos-only', 'button')")
	p.Click("Create access key")
	p.Click("Create")
	p.WaitForText("It will not be shown again")
	var access, secret string
	p.Eval("findByName('Access key', 'input').value", &access)
	p.Eval("findByName('Secret key', 'input').value", &secret)
	s.secrets = append(s.secrets, secret)
	p.Click("Close")
	s.screenshot(p, "user")

	limited := s.openSignedIn(t, access, secret)
	limited.Click("photos") // the bucket that the policy allows
	limited.WaitForText("film.mov")
	limited.Click("film.mov")
	limited.WaitForText("You do not have permission to read this object")
	s.screenshot(limited, "denied")
	limited.Eval("location.hash = '#/cluster'", nil)
	limited.WaitForText("You do not have permission to see the cluster")
	limited.Eval("location.hash = '#/users'", nil)
	limited.WaitForText("You do not have permission to list users")
}

// testDrain starts draining a drive. The drain continues while the following subtests use the
// cluster.
func testDrain(t *testing.T, s *testEnv, p *browsertest.Page) {
	p.Click("Cluster")
	p.WaitForText("Every object has all of its shards.")
	s.screenshot(p, "cluster")
	drive := s.Config.Data[2]
	p.Click("Drain " + drive)
	s.screenshot(p, "cluster-drain-dialog")
	p.Click("Drain")
	p.WaitUntil("document.querySelector('progress[aria-label=Drained]') || document.body.innerText.includes('safe to unplug')")
	s.screenshot(p, "cluster-draining")
}

// testDrainProgress checks that the page shows the progress of the drain until the drive can be
// unplugged.
func testDrainProgress(_ *testing.T, s *testEnv, p *browsertest.Page) {
	p.Click("Cluster")
	row := "[...document.querySelectorAll('tr[data-drive]')].find((r) => r.innerText.includes('" + s.Config.Data[2] + "'))"
	p.WaitUntil(row + ".querySelector('progress[aria-label=Drained]')?.value > 0 || " + row + ".innerText.includes('safe to unplug')")
	s.screenshot(p, "cluster-drained")
}

// testBucketSettings checks that S3 clients see the settings saved through the bucket forms.
func testBucketSettings(t *testing.T, s *testEnv, p *browsertest.Page) {
	p.Click("Buckets")
	p.Click("Settings of photos")
	p.Click("Edit Versioning")
	p.WaitUntil("document.querySelector('dialog')?.matches(':modal')")
	p.Press("Escape", 27)
	p.WaitUntil("!document.querySelector('dialog') && document.activeElement.innerText.startsWith('Edit')")
	p.Press("Enter", 13) // the focus has returned to the Edit button
	p.Click("Keep earlier versions")
	p.Click("Save")
	p.WaitForText("On: replaced and deleted objects can be restored")
	p.Click("Add rule to Lifecycle")
	p.Fill("Object name prefix", "logs/")
	p.Fill("Days until objects expire", "30")
	s.screenshot(p, "lifecycle")
	p.Click("Save")
	p.WaitForText("Expires objects after 30 days")
	p.Click("Edit Encryption")
	p.SelectOption("New objects are encrypted with", "SSE-S3")
	p.Click("Save")
	p.WaitForText("SSE-S3: cluster-managed key")
	p.Click("Edit Size and quota")
	p.Fill("Maximum size in GiB", "5")
	p.Click("Save")
	p.WaitForText("Quota: 5.0 GiB")
	p.Click("Edit Policy")
	p.Click("Insert an example: anyone can read")
	p.WaitForText("No errors found")
	s.screenshot(p, "bucket-policy")
	p.Click("Save")
	p.WaitForText("Show the policy")
	s.screenshot(p, "settings")

	testRestoreAndShare(t, s, p)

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
func testActivity(_ *testing.T, s *testEnv, p *browsertest.Page) {
	p.Click("Activity")
	p.WaitUntil("document.querySelectorAll('.chart').length == 6")
	p.WaitUntil("[...document.querySelectorAll('.chart tbody tr')].some((r) => /^UploadPart\\s+[1-9]/.test(r.innerText))")
	p.WaitUntil("document.querySelector('.chart [role=img]').ariaLabel.match(/highest ([0-9.]+)/)[1] > 0")
	s.screenshot(p, "activity")
}

// testRestoreAndShare restores an earlier version and opens it through a link without credentials.
func testRestoreAndShare(t *testing.T, s *testEnv, p *browsertest.Page) {
	for _, text := range []string{"first", "second"} {
		if _, err := s.PutObject(t.Context(), "photos", "note.txt", strings.NewReader(text), -1, minio.PutObjectOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	p.Click("photos")
	p.Click("note.txt")
	p.WaitUntil("document.querySelectorAll('td.tools button').length == 1")
	s.screenshot(p, "versions")
	var restore string // the button's label includes the version's timestamp
	p.Eval("document.querySelector('[data-version=\""+s.oldestVersionID(t, "note.txt")+"\"] button').innerText.replace(/\\s+/g, ' ').trim()", &restore)
	p.Click(restore)
	p.Click("Restore")
	p.WaitUntil("document.querySelectorAll('td.tools button').length == 2")
	p.Click("Share")
	p.WaitUntil("findByName('Link', 'textarea').value.includes('X-Amz-Signature')")
	s.screenshot(p, "share")
	var link string
	p.Eval("findByName('Link', 'textarea').value", &link)
	if code, text := s.Fetch(t, link); code != 200 || text != "first" {
		t.Errorf("the link has %d %q", code, text)
	}
	p.Click("Close")
}

// oldestVersionID returns the ID of the first version of an object.
func (e *testEnv) oldestVersionID(t *testing.T, key string) (version string) {
	t.Helper()
	for o := range e.ListObjects(t.Context(), "photos", minio.ListObjectsOptions{Prefix: key, WithVersions: true}) {
		version = o.VersionID
	}
	return version
}

// testLargeFolder checks that a large folder is paginated and can be deleted with all its contents.
func testLargeFolder(t *testing.T, s *testEnv, p *browsertest.Page) {
	const objects = 201 // one more than the page size
	s.storeObjects(t, objects, func(n int) (string, string) { return fmt.Sprintf("many/%03d", n), "x" })
	p.Click("Buckets")
	p.Click("photos")
	p.Click("many/")
	p.WaitUntil("document.activeElement.innerText == 'many'") // screen readers announce the focused heading
	p.WaitForText("200 objects on this page")
	p.Click("Next")
	p.WaitForText("1 object on this page")
	p.Click("Previous")
	p.WaitForText("200 objects on this page")
	p.Fill("Find objects in this folder", "1")
	p.WaitForText("119 objects on this page")
	p.Press("9", '9') // the search field still has the focus
	p.WaitForText("12 objects on this page")
	s.screenshot(p, "search")
	p.Click("photos")
	p.Click("Select many/")
	p.Click("Delete")
	p.WaitForText("This deletes everything in the folder: 201 objects, 201 bytes.")
	p.WaitForText("Versioning is off, so the data will be permanently deleted.")
	p.Click("Delete")
	p.WaitForText("Deleted 201 objects")
	for o := range s.ListObjects(t.Context(), "photos", minio.ListObjectsOptions{Prefix: "many/"}) {
		t.Fatalf("%s is still there", o.Key)
	}
}

// testEvents checks that upload events reach the target configured in the console.
func testEvents(t *testing.T, s *testEnv, p *browsertest.Page) {
	received := make(chan string, 100)
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		received <- string(text)
	}))
	t.Cleanup(hook.Close)
	code, text := s.SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/targets/add?kind=webhook&target=orders", `{"url": "`+hook.URL+`"}`)
	if code != http.StatusOK {
		t.Fatalf("%d %s", code, text)
	}
	p.Click("Buckets")
	p.Click("Settings of photos")
	p.Click("Add rule to Events")
	p.Fill("Target", "orders")
	p.Fill("Name prefix", "new ") // the trailing space is significant
	s.screenshot(p, "events")
	p.Click("Save")
	p.WaitForText("uploads, deletions of new …")
	if _, err := s.PutObject(t.Context(), "photos", "new invoice.pdf", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	for {
		select {
		case text := <-received: // the first message is a test event
			if strings.Contains(text, "invoice.pdf") {
				return
			}
		case <-time.After(browsertest.Timeout):
			t.Fatal("timed out waiting for the event")
		}
	}
}

// testDownloadWithoutWorker checks that downloads work without a service worker, which browsers
// disable if they do not trust the server's certificate.
func testDownloadWithoutWorker(t *testing.T, s *testEnv, _ *browsertest.Page) {
	key, err := encrypt.NewSSEC(bytes.Repeat([]byte("k"), 32))
	if err != nil {
		t.Fatal(err)
	}
	for name, sse := range map[string]encrypt.ServerSide{"plain.txt": nil, "sealed.txt": key} {
		if _, err := s.PutObject(t.Context(), "photos", name, strings.NewReader(name), -1, minio.PutObjectOptions{ServerSideEncryption: sse}); err != nil {
			t.Fatal(err)
		}
	}
	other := s.openSignedIn(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	other.Eval("navigator.serviceWorker.register = () => Promise.reject(new Error('the certificate is not trusted')); showSaveFilePicker = undefined", nil)
	file := filepath.Join(t.TempDir(), "k.key")
	if err := os.WriteFile(file, []byte(base64.StdEncoding.EncodeToString(bytes.Repeat([]byte("k"), 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	other.Click("SSE-C keys")
	other.SetFiles("main input[type=file]", file)
	other.Click("Buckets")
	other.Click("photos")
	for _, name := range []string{"plain.txt", "sealed.txt"} {
		other.Click("Download " + name)
		if name == "plain.txt" {
			other.WaitForText("1 file sent to the browser")
			s.screenshot(other, "download-handed")
		}
		if got, err := io.ReadAll(s.browser.WaitForDownload(t, name)); err != nil || string(got) != name {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
}

// testReplication checks that uploads are replicated to the destination configured in the console,
// which here is another bucket of the same cluster.
func testReplication(t *testing.T, s *testEnv, p *browsertest.Page) {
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
	code, source := s.SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/replication/sources/add?source=here&buckets=copy", "")
	var keys admin.AddedSource
	if err := json.Unmarshal([]byte(source), &keys); err != nil {
		t.Fatalf("%d %s: %v", code, source, err)
	}
	body, err := json.Marshal(map[string]string{"url": "https://" + s.Address, "ca": string(ca), "user": keys.AccessKey, "password": keys.SecretKey})
	if err != nil {
		t.Fatal(err)
	}
	if code, text := s.SendRequest(t, servertest.Root, "s3", "POST", "/-/admin/v1/targets/add?kind=s3&target=dr", string(body)); code != http.StatusOK {
		t.Fatalf("%d %s", code, text)
	}
	p.Click("Buckets")
	p.Click("Settings of photos")
	p.Click("Add rule to Replication")
	p.Fill("Target", "dr")
	p.Fill("Destination bucket", "copy")
	p.Fill("Object name prefix", "new ") // the trailing space is significant
	s.screenshot(p, "replication")
	p.Click("Save")
	p.WaitForText("To dr: copy")
	p.WaitForText("with the prefix new , with deletions")
	if _, err := s.PutObject(t.Context(), "photos", "new plan.pdf", strings.NewReader("x"), 1, minio.PutObjectOptions{}); err != nil {
		t.Fatal(err)
	}
	servertest.Eventually(t, "the object is in the other bucket", func() bool {
		_, err := s.StatObject(t.Context(), "copy", "new plan.pdf", minio.StatObjectOptions{})
		return err == nil
	})
}
