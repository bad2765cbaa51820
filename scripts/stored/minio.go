package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"holdfast/scripts/stored/set"
)

// recordMinIO provisions a server in MinIO mode, and records the permissions of each identity.
func recordMinIO(ctx context.Context, d *set.Deployment) {
	d.Set.Scenario = set.MinIO
	d.Fail(os.WriteFile(filepath.Join(d.Dir, set.DirectoryName), directoryEntries(), 0o600))
	d.Fail(os.MkdirAll(filepath.Join(d.Dir, d.Set.Nodes[0][0], set.WriteBucket), 0o700)) // becomes a bucket
	d.StartDirectory(ctx)
	d.Start(ctx)
	d.Write(ctx, "before", true)
	withFiller(ctx, d, func(f *filler) {
		p := provisioner{f, d.Dir}
		p.createLocalUsers()
		p.putBucketPolicies()
		p.createDirectoryUsers()
		p.mc("event", "add", "local/data", "arn:minio:sqs::HOOK:webhook", "--event", "put", "--prefix", "re*/")
		f.recordGet("/data?notification=")
		f.putObject("data", "reports/queued", 10, false)
	})
}

// provisioner is a filler that can also run mc.
type provisioner struct {
	*filler
	dir string
}

// mc runs mc as root. The server's alias is "local".
func (p provisioner) mc(args ...string) {
	if p.err != nil {
		return
	}
	cmd := exec.CommandContext(p.ctx, "mc", args...)
	endpoint := strings.Replace(p.c.URL(), "https://", "http://"+set.RootUser+":"+set.RootPassword+"@", 1)
	cmd.Env = []string{"HOME=" + p.dir, "MC_HOST_local=" + endpoint}
	if out, err := cmd.CombinedOutput(); err != nil {
		p.err = fmt.Errorf("mc %q: %w: %s", args, err, out)
	}
}

func statement(effect, action, resource string) string {
	return fmt.Sprintf(`{"Effect":%q,"Action":[%q],"Resource":["arn:aws:s3:::%s"]}`, effect, action, resource)
}

func policyDocument(statements ...string) string {
	return `{"Version":"2012-10-17","Statement":[` + strings.Join(statements, ",") + `]}`
}

// policyFile returns the path of a file that holds the policy until the next call.
func (p provisioner) policyFile(statements ...string) string {
	path := filepath.Join(p.dir, "policy.json")
	if p.err == nil {
		p.err = os.WriteFile(path, []byte(policyDocument(statements...)), 0o600)
	}
	return path
}

func (p provisioner) createPolicy(name string, statements ...string) {
	p.mc("admin", "policy", "create", "local", name, p.policyFile(statements...))
}

// newSecret adds an identity with the given access key to the set, and returns its secret key.
func (p provisioner) newSecret(name, accessKey string) string {
	p.s.Identities[name] = set.Identity{AccessKey: accessKey, SecretKey: rand.Text()}
	return p.s.Identities[name].SecretKey
}

// keyFlags adds an identity to the set, and returns the flags with which mc creates its key.
func (p provisioner) keyFlags(name string) []string {
	return []string{"--access-key", name + "-key", "--secret-key", p.newSecret(name, name+"-key")}
}

func (p provisioner) createBucket(name string, keys ...string) {
	p.put("/"+name, "")
	for _, key := range keys {
		p.put("/"+name+"/"+key, "content of "+key)
	}
}

func (p provisioner) createLocalUsers() {
	p.createBucket("data", "file", "private/file", "reports/file", "reports/draft")
	// IAM does not allow the names of this policy and of the groups.
	p.createPolicy("app:data", statement("Allow", "s3:GetObject", "data/*"), statement("Allow", "s3:PutObject", "data/*"),
		statement("Deny", "s3:GetObject", "data/private/*"))
	for _, user := range []string{"app", "reader", "former", "disabled"} {
		p.mc("admin", "user", "add", "local", user, p.newSecret(user, user))
	}
	p.mc("admin", "policy", "attach", "local", "app:data", "--user", "app")
	p.mc("admin", "group", "add", "local", "team:red", "reader", "disabled")
	p.mc("admin", "group", "add", "local", "team:old", "former")
	p.mc("admin", "policy", "attach", "local", "readonly", "--group", "team:red")
	p.mc("admin", "policy", "attach", "local", "readwrite", "--group", "team:old")
	p.mc("admin", "group", "disable", "local", "team:old")
	p.mc("admin", "user", "disable", "local", "disabled")
	limit := p.policyFile(statement("Allow", "s3:*", "data/reports/*"), statement("Allow", "s3:GetObject", "data/private/*"),
		statement("Deny", "s3:GetObject", "data/reports/draft"))
	p.mc(append([]string{"admin", "user", "svcacct", "add", "local", "app", "--policy", limit}, p.keyFlags("service")...)...)

	p.recordAccess("app", "GET /data/file", "GET /data/file?versionId=null", "PUT /data/new", "!DELETE /data/file", "!GET /data",
		"!GET /data/private/file", "!GET /data/private/file?versionId=null")
	p.recordAccess("service", "GET /data/reports/file", "GET /data/reports/file?versionId=null", "PUT /data/reports/new", "!GET /data/file",
		"!DELETE /data/reports/file", "!GET /data/private/file", "!GET /data/reports/draft", "!GET /data/reports/draft?versionId=null")
	p.recordAccess("reader", "GET /data/private/file", "GET /data/file?versionId=null", "!PUT /data/new")
	p.recordAccess("former", "!GET /data/file")
	p.recordAccess("disabled", "!GET /data/file")
}

// putBucketPolicies stores bucket policies through S3. In release 0.5.0, a version ID bypasses their
// Deny statements. That is a bug, so those responses are not recorded.
func (p provisioner) putBucketPolicies() {
	p.createBucket("public", "file", "private/file")
	document := policyDocument(statement("Allow", "s3:*", "public/*"),
		statement("Deny", "s3:GetObject", "public/private/*"), statement("Deny", "s3:DeleteObject", "public/*"))
	p.put("/public?policy=", strings.ReplaceAll(document, `{"Effect"`, `{"Principal":{"AWS":["*"]},"Effect"`))
	p.recordGet("/public?policy=")
	p.createBucket("downloads", "file")
	p.mc("anonymous", "set", "download", "local/downloads")
	p.put("/site/file", "content") // MINIO_DEFAULT_BUCKETS has created the bucket
	p.recordAccess(set.Anonymous, "GET /public/file", "PUT /public/new", "!GET /public/private/file", "!DELETE /public/file", "!GET /public",
		"GET /downloads/file", "!GET /downloads/file?versionId=null", "!PUT /downloads/new", "GET /site/file", "!PUT /site/new", "!GET /data/file")
	p.recordAccess("reader", "GET /public/file", "!GET /public/private/file")
}
