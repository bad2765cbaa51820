package main

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"net/url"
	"time"

	"holdfast/scripts/stored/set"
)

// crc32c returns the x-amz-checksum-crc32c header value for b.
func crc32c(b []byte) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))))
}

// unreachableAddr is the address of the event and replication targets. Nothing listens there, so
// all deliveries stay queued in the data set.
const unreachableAddr = "127.0.0.1:1"

// addTargets adds the webhook and replication targets that the bucket settings refer to.
func (f *filler) addTargets() {
	f.send(set.Request{Method: "POST", Target: adminPath("targets/add?target=hook&kind=webhook"), Body: `{"url":"http://` + unreachableAddr + `/"}`})
	f.send(set.Request{Method: "POST", Target: adminPath("targets/add?target=dr&kind=s3"), Body: `{"url":"https://` + unreachableAddr + `","user":"dr","password":"dr-password"}`})
	f.callAdmin("POST", "targets/allow?target=dr&account=research&buckets=elsewhere")
}

// configureBucket creates a bucket with every kind of setting and records the settings.
func (f *filler) configureBucket() {
	f.put("/settings", "", "X-Amz-Object-Ownership", "ObjectWriter")
	f.putObject("settings", "listed", 10, false, "X-Amz-Acl", "public-read")
	kinds := [][2]string{
		{"versioning", "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"},
		{"tagging", "<Tagging><TagSet><Tag><Key>team</Key><Value>red</Value></Tag></TagSet></Tagging>"},
		{"cors", "<CORSConfiguration><CORSRule><ID>c</ID><AllowedOrigin>https://example.org</AllowedOrigin><AllowedMethod>GET</AllowedMethod>" +
			"<AllowedHeader>*</AllowedHeader><ExposeHeader>ETag</ExposeHeader><MaxAgeSeconds>60</MaxAgeSeconds></CORSRule></CORSConfiguration>"},
		{"lifecycle", "<LifecycleConfiguration><Rule><ID>old</ID><Status>Enabled</Status><Filter><And><Prefix>logs/</Prefix><Tag><Key>a</Key><Value>b</Value></Tag>" +
			"</And></Filter><Expiration><Days>30</Days></Expiration></Rule><Rule><ID>rest</ID><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>" +
			"<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays><NewerNoncurrentVersions>2</NewerNoncurrentVersions></NoncurrentVersionExpiration>" +
			"<AbortIncompleteMultipartUpload><DaysAfterInitiation>3</DaysAfterInitiation></AbortIncompleteMultipartUpload></Rule></LifecycleConfiguration>"},
		{"encryption", "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm>" +
			"<KMSMasterKeyID>payroll</KMSMasterKeyID></ApplyServerSideEncryptionByDefault><BucketKeyEnabled>true</BucketKeyEnabled></Rule></ServerSideEncryptionConfiguration>"},
		{"publicAccessBlock", "<PublicAccessBlockConfiguration><BlockPublicAcls>false</BlockPublicAcls><IgnorePublicAcls>true</IgnorePublicAcls>" +
			"<BlockPublicPolicy>true</BlockPublicPolicy><RestrictPublicBuckets>true</RestrictPublicBuckets></PublicAccessBlockConfiguration>"},
		{"policy", `{"Version":"2012-10-17","Id":"p","Statement":[{"Sid":"s","Effect":"Allow","Principal":{"AWS":["arn:aws:iam::` + f.account + `:user/staff/alice"]},` +
			`"Action":"s3:GetObject","Resource":"arn:aws:s3:::settings/*","Condition":{"Bool":{"aws:SecureTransport":"true"}}}]}`},
		{"replication", "<ReplicationConfiguration><Role>arn:aws:iam::123456789012:role/r</Role><Rule><Status>Enabled</Status><Priority>1</Priority><Filter/>" +
			"<DeleteMarkerReplication><Status>Disabled</Status></DeleteMarkerReplication><Destination><Bucket>arn:aws:s3:::elsewhere</Bucket></Destination></Rule></ReplicationConfiguration>"},
		{"notification", "<NotificationConfiguration><QueueConfiguration><Id>q</Id><Queue>arn:aws:sqs:us-east-1::hook</Queue><Event>s3:ObjectCreated:*</Event>" +
			"</QueueConfiguration></NotificationConfiguration>"},
		{"requestPayment", "<RequestPaymentConfiguration><Payer>Requester</Payer></RequestPaymentConfiguration>"},
	}
	for _, k := range kinds {
		f.put("/settings?"+k[0]+"=", k[1], "X-Amz-Skip-Destination-Validation", "true")
	}
	for _, k := range kinds {
		f.recordGet("/settings?" + k[0] + "=")
	}
	// The replication rule excludes SSE-KMS, so this version is PENDING only until it is examined.
	sealed := set.ObjectTarget("settings", "sealed by default", "")
	version := f.put(sealed, string(set.Content(1000))).Header.Get("X-Amz-Version-Id")
	f.awaitReplication(set.Request{Method: "HEAD", Target: sealed}, "")
	f.recordObject("settings", "sealed by default", version, 1000, false)
	f.recordGet("/settings?acl=")
	f.recordGet("/settings?ownershipControls=")
	f.recordGet("/settings?location=")
	f.recordGet("/settings?policyStatus=")
	f.recordGet("/settings/listed?acl=")
	f.recordResponse(set.Request{As: "alice", Target: "/settings/listed"})
	f.recordRejection(set.Request{As: "alice", Target: "/settings/listed?tagging="})
}

// enableAccessLog enables access logging for a bucket. The contents of the target bucket are not
// recorded, because they change with every request to the logged bucket.
func (f *filler) enableAccessLog() {
	f.put("/logged", "")
	f.put("/logs", "")
	f.put("/logs?policy=", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"Service":"logging.s3.amazonaws.com"},`+
		`"Action":"s3:PutObject","Resource":"arn:aws:s3:::logs/*"}]}`)
	f.put("/logged?logging=", "<BucketLoggingStatus><LoggingEnabled><TargetBucket>logs</TargetBucket><TargetPrefix>logged/</TargetPrefix>"+
		"</LoggingEnabled></BucketLoggingStatus>")
	f.recordGet("/logged?logging=", "BucketLoggingStatus/LoggingEnabled/")
	f.s.AccessLog = &set.AccessLog{Bucket: "logged", Target: "logs", Prefix: "logged/"}
}

// recordUsageByWriter stores an object as an IAM user and then records the report of usage per
// user. The report requires protocol level 3.
func (f *filler) recordUsageByWriter() {
	f.send(set.Request{As: "bob", Method: "PUT", Target: "/plain/bob", Body: string(set.Content(77))})
	f.recordObject("plain", "bob", "", 77, false)
	f.recordGet(adminPath("usage?prefix=plain&users=true"), "buckets/users/")
}

// recordAuditSearches records the results of several audit log searches. Each search covers a
// period that ends at the current time, so that later entries do not change its result.
func (f *filler) recordAuditSearches() {
	until := "&until=" + url.QueryEscape(time.Now().UTC().Format(time.RFC3339Nano))
	for _, filter := range []string{"bucket=versions&key=deleted&changes=true", "user=bob", "operation=iam:PutUserPolicy"} {
		f.recordGet(adminPath("audit?"+filter+until), "lines/")
	}
}

// applyAdminSettings changes settings through the admin API and records the resulting state.
func (f *filler) applyAdminSettings() {
	f.callAdmin("POST", "buckets/quota?name=plain&bytes=1000000000")
	f.callAdmin("POST", "rebalance/rate?bytes_per_second=12345678")
	f.callAdmin("POST", "rebalance/pause")
	f.callAdmin("POST", "repair/after?seconds=4321")
	f.callAdmin("POST", "repair/rate?bytes_per_second=23456789")
	f.callAdmin("POST", "scrub/pause")
	f.startSchemeChange()
	f.recordGet(adminPath("status"), "cluster=", "scheme=", "drives/id=", "drives/metadata=", "metadata/drives=", "nodes/id=", "scrub/paused=", "repair/limit",
		"rebalance/paused=", "rebalance/limit_bytes_per_second=", "repair/repair_after_seconds=")
	f.recordGet(adminPath("master-keys"))
	f.recordGet(adminPath("accounts"))
	f.recordGet(adminPath("targets"), "name=", "kind=", "url=", "arn=", "added=", "allow/")
	f.recordGet(adminPath("secret"), "changing=", "current=")
	f.recordGet(adminPath("buckets"))
	for _, bucket := range []string{"plain", "sealed", "versions", "suspended", "locked", "settings", "theirs"} {
		f.recordGet(adminPath("buckets/usage?name=" + bucket))
	}
}

func adminPath(endpoint string) string { return "/-/admin/v1/" + endpoint }

func (f *filler) callAdmin(method, endpoint string) *set.Response {
	return f.send(set.Request{Method: method, Target: adminPath(endpoint)})
}

// createMasterKeys creates the KMS master keys that later requests use.
func (f *filler) createMasterKeys() {
	for _, name := range []string{"payroll", "rotated", "disabled"} {
		f.callAdmin("POST", "master-keys/create?name="+name)
	}
	f.callAdmin("POST", "master-keys/disable?name=disabled")
}

// recordListings records the bucket, object and version listings.
func (f *filler) recordListings() {
	f.recordGet("/")
	for _, bucket := range []string{"plain", "sealed", "versions", "suspended", "locked", "settings"} {
		f.recordGet("/" + bucket + "?list-type=2&fetch-owner=true")
		f.recordGet("/" + bucket + "?versions=")
	}
	f.recordGet("/plain?delimiter=" + url.QueryEscape("/"))
}
