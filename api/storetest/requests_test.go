//go:build integration

package storetest_test

import (
	"encoding/base64"
	"fmt"
	"strings"
	"time"
)

// request is one that the test sends.
type request struct {
	op, method  string
	bucket, key string
	query, body string
	header      []string // names and values by turns
	needs       []need   // that AWS names for the operation
	by          *caller
	added       []string // headers that the holder of a presigned URL adds; nil: the headers are signed
	upload      *upload
}

// upload is a multipart upload under way.
type upload struct {
	bucket, key, id, etag string
	texts                 string // that its makers could read
	encrypts              bool   // its bucket had default encryption when it began
}

func (r *request) bypasses() bool {
	return strings.Contains(strings.Join(r.header, " "), "bypass-governance")
}

func (r *request) mayHave(secret string) bool {
	return r.op == "CompleteMultipartUpload" && strings.Contains(r.upload.texts, secret)
}

// operation is one of S3: how requests for it look, and which action AWS names for it. A key stands for an object, in the query of a PUT too.
type operation struct {
	op, method, target, action string
	bodies                     []string
}

const (
	defaultDays = 2
	enforced    = "<OwnershipControls><Rule><ObjectOwnership>BucketOwnerEnforced</ObjectOwnership></Rule></OwnershipControls>"
	tags        = "<Tagging><TagSet><Tag><Key>a</Key><Value>b</Value></Tag></TagSet></Tagging>"
	lifecycle   = "<LifecycleConfiguration><Rule><ID>r</ID><Filter><Prefix>old/</Prefix></Filter><Status>Enabled</Status><Expiration><Days>9</Days></Expiration></Rule></LifecycleConfiguration>"
	cors        = "<CORSConfiguration><CORSRule><AllowedOrigin>*</AllowedOrigin><AllowedMethod>GET</AllowedMethod></CORSRule></CORSConfiguration>"
	aes         = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>AES256</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
	withKMS     = "<ServerSideEncryptionConfiguration><Rule><ApplyServerSideEncryptionByDefault><SSEAlgorithm>aws:kms</SSEAlgorithm></ApplyServerSideEncryptionByDefault></Rule></ServerSideEncryptionConfiguration>"
	encrypted   = "<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter></Filter><Status>Enabled</Status><SourceSelectionCriteria><SseKmsEncryptedObjects><Status>Enabled</Status></SseKmsEncryptedObjects></SourceSelectionCriteria><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication><Destination><Bucket>arn:aws:s3:::there</Bucket><EncryptionConfiguration><ReplicaKmsKeyID>key</ReplicaKmsKeyID></EncryptionConfiguration></Destination></Rule></ReplicationConfiguration>"
	replicate   = "<ReplicationConfiguration><Role>arn:aws:iam::1:role/r</Role><Rule><Priority>1</Priority><Filter></Filter><Status>Enabled</Status><DeleteMarkerReplication><Status>Enabled</Status></DeleteMarkerReplication><Destination><Bucket>arn:aws:s3:::there</Bucket></Destination></Rule></ReplicationConfiguration>"
	block       = "<PublicAccessBlockConfiguration><BlockPublicPolicy>false</BlockPublicPolicy></PublicAccessBlockConfiguration>"
)

func versioning(s string) string {
	return "<VersioningConfiguration><Status>" + s + "</Status></VersioningConfiguration>"
}

func lockDefault(mode string) string {
	return fmt.Sprintf("<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled><Rule><DefaultRetention><Mode>%s</Mode><Days>%d</Days></DefaultRetention></Rule></ObjectLockConfiguration>", mode, defaultDays)
}

func retention(mode string, days int) string {
	return "<Retention><Mode>" + mode + "</Mode><RetainUntilDate>" + in(days) + "</RetainUntilDate></Retention>"
}

func in(days int) string {
	return time.Now().Add(time.Duration(days) * 24 * time.Hour).UTC().Format(time.RFC3339)
}

func operations() []operation {
	return []operation{
		{"ListBuckets", "GET", "/", "ListAllMyBuckets", nil},
		{"CreateBucket", "PUT", "/B", "CreateBucket", nil},
		{"DeleteBucket", "DELETE", "/B", "DeleteBucket", nil},
		{"HeadBucket", "HEAD", "/B", "ListBucket", nil},
		{"ListObjects", "GET", "/B", "ListBucket", nil},
		{"ListObjectsV2", "GET", "/B?list-type=2", "ListBucket", nil},
		{"ListObjectVersions", "GET", "/B?versions", "ListBucketVersions", nil},
		{"ListMultipartUploads", "GET", "/B?uploads", "ListBucketMultipartUploads", nil},
		{"GetBucketAccelerateConfiguration", "GET", "/B?accelerate", "GetAccelerateConfiguration", nil},
		{"GetBucketAcl", "GET", "/B?acl", "GetBucketAcl", nil},
		{"GetBucketCors", "GET", "/B?cors", "GetBucketCORS", nil},
		{"GetBucketEncryption", "GET", "/B?encryption", "GetEncryptionConfiguration", nil},
		{"GetBucketLifecycleConfiguration", "GET", "/B?lifecycle", "GetLifecycleConfiguration", nil},
		{"GetBucketLocation", "GET", "/B?location", "GetBucketLocation", nil},
		{"GetBucketLogging", "GET", "/B?logging", "GetBucketLogging", nil},
		{"GetBucketNotificationConfiguration", "GET", "/B?notification", "GetBucketNotification", nil},
		{"GetBucketOwnershipControls", "GET", "/B?ownershipControls", "GetBucketOwnershipControls", nil},
		{"GetBucketPolicy", "GET", "/B?policy", "GetBucketPolicy", nil},
		{"GetBucketPolicyStatus", "GET", "/B?policyStatus", "GetBucketPolicyStatus", nil},
		{"GetBucketReplication", "GET", "/B?replication", "GetReplicationConfiguration", nil},
		{"GetBucketRequestPayment", "GET", "/B?requestPayment", "GetBucketRequestPayment", nil},
		{"GetBucketTagging", "GET", "/B?tagging", "GetBucketTagging", nil},
		{"GetBucketVersioning", "GET", "/B?versioning", "GetBucketVersioning", nil},
		{"GetBucketWebsite", "GET", "/B?website", "GetBucketWebsite", nil},
		{"GetObjectLockConfiguration", "GET", "/B?object-lock", "GetBucketObjectLockConfiguration", nil},
		{"GetPublicAccessBlock", "GET", "/B?publicAccessBlock", "GetBucketPublicAccessBlock", nil},
		{"PutBucketAccelerateConfiguration", "PUT", "/B?accelerate", "PutAccelerateConfiguration", []string{"<AccelerateConfiguration/>"}},
		{"PutBucketAcl", "PUT", "/B?acl", "PutBucketAcl", nil},
		{"PutBucketCors", "PUT", "/B?cors", "PutBucketCORS", []string{cors}},
		{"PutBucketEncryption", "PUT", "/B?encryption", "PutEncryptionConfiguration", []string{aes, withKMS}},
		{"PutBucketLifecycleConfiguration", "PUT", "/B?lifecycle", "PutLifecycleConfiguration", []string{lifecycle}},
		{"PutBucketLogging", "PUT", "/B?logging", "PutBucketLogging", []string{"<BucketLoggingStatus/>"}},
		{"PutBucketNotificationConfiguration", "PUT", "/B?notification", "PutBucketNotification", []string{"<NotificationConfiguration/>"}},
		{"PutBucketOwnershipControls", "PUT", "/B?ownershipControls", "PutBucketOwnershipControls", []string{enforced}},
		{"PutBucketPolicy", "PUT", "/B?policy", "PutBucketPolicy", nil},
		{"PutBucketReplication", "PUT", "/B?replication", "PutReplicationConfiguration", []string{replicate, encrypted}},
		{"PutBucketRequestPayment", "PUT", "/B?requestPayment", "PutBucketRequestPayment", []string{"<RequestPaymentConfiguration><Payer>BucketOwner</Payer></RequestPaymentConfiguration>"}},
		{"PutBucketTagging", "PUT", "/B?tagging", "PutBucketTagging", []string{tags}},
		{"PutBucketVersioning", "PUT", "/B?versioning", "PutBucketVersioning", []string{versioning("Enabled"), versioning("Suspended")}},
		{"PutBucketWebsite", "PUT", "/B?website", "PutBucketWebsite", []string{"<WebsiteConfiguration/>"}},
		{"PutObjectLockConfiguration", "PUT", "/B?object-lock", "PutBucketObjectLockConfiguration", []string{lockDefault("GOVERNANCE"), lockDefault("COMPLIANCE")}},
		{"PutPublicAccessBlock", "PUT", "/B?publicAccessBlock", "PutBucketPublicAccessBlock", []string{block}},
		{"DeleteBucketCors", "DELETE", "/B?cors", "PutBucketCORS", nil},
		{"DeleteBucketEncryption", "DELETE", "/B?encryption", "PutEncryptionConfiguration", nil},
		{"DeleteBucketLifecycle", "DELETE", "/B?lifecycle", "PutLifecycleConfiguration", nil},
		{"DeleteBucketOwnershipControls", "DELETE", "/B?ownershipControls", "PutBucketOwnershipControls", nil},
		{"DeleteBucketPolicy", "DELETE", "/B?policy", "DeleteBucketPolicy", nil},
		{"DeleteBucketReplication", "DELETE", "/B?replication", "PutReplicationConfiguration", nil},
		{"DeleteBucketTagging", "DELETE", "/B?tagging", "PutBucketTagging", nil},
		{"DeleteBucketWebsite", "DELETE", "/B?website", "DeleteBucketWebsite", nil},
		{"DeletePublicAccessBlock", "DELETE", "/B?publicAccessBlock", "PutBucketPublicAccessBlock", nil},
		{"PreflightRequest", "OPTIONS", "/B/K", "", nil},
		{"ListTagsForResource", "GET", "/v20180820/tags/arn:aws:s3:::B", "ListTagsForResource", nil},
		{"TagResource", "POST", "/v20180820/tags/arn:aws:s3:::B", "TagResource", []string{"<TagResourceRequest><Tags><Tag><Key>a</Key><Value>c</Value></Tag></Tags></TagResourceRequest>"}},
		{"UntagResource", "DELETE", "/v20180820/tags/arn:aws:s3:::B?tagKeys=a", "UntagResource", nil},

		{"GetObject", "GET", "/B/K", "GetObject", nil},
		{"HeadObject", "HEAD", "/B/K", "GetObject", nil},
		{"GetObjectAcl", "GET", "/B/K?acl", "GetObjectAcl", nil},
		{"GetObjectAttributes", "GET", "/B/K?attributes", "GetObjectAttributes", nil},
		{"GetObjectLegalHold", "GET", "/B/K?legal-hold", "GetObjectLegalHold", nil},
		{"GetObjectRetention", "GET", "/B/K?retention", "GetObjectRetention", nil},
		{"GetObjectTagging", "GET", "/B/K?tagging", "GetObjectTagging", nil},
		{"PutObjectAcl", "PUT", "/B/K?acl", "PutObjectAcl", nil},
		{"PutObjectLegalHold", "PUT", "/B/K?legal-hold", "PutObjectLegalHold", []string{"<LegalHold><Status>ON</Status></LegalHold>", "<LegalHold><Status>OFF</Status></LegalHold>"}},
		{"PutObjectRetention", "PUT", "/B/K?retention", "PutObjectRetention", []string{retention("GOVERNANCE", 1), retention("GOVERNANCE", 9), retention("COMPLIANCE", 5), "<Retention/>"}},
		{"PutObjectTagging", "PUT", "/B/K?tagging", "PutObjectTagging", []string{tags}},
		{"DeleteObjectTagging", "DELETE", "/B/K?tagging", "DeleteObjectTagging", nil},
		{"PutObject", "PUT", "/B/K", "PutObject", nil},
		{"CopyObject", "PUT", "/B/K", "PutObject", nil},
		{"DeleteObject", "DELETE", "/B/K", "DeleteObject", nil},
		{"DeleteObjects", "POST", "/B?delete", "", nil},
		{"PostObject", "POST", "/B", "PutObject", nil},
		{"CreateMultipartUpload", "POST", "/B/K?uploads", "PutObject", nil},
		{"UploadPart", "PUT", "/B/K?partNumber=1&uploadId=U", "PutObject", nil},
		{"UploadPartCopy", "PUT", "/B/K?partNumber=1&uploadId=U", "PutObject", nil},
		{"ListParts", "GET", "/B/K?uploadId=U", "ListMultipartUploadParts", nil},
		{"CompleteMultipartUpload", "POST", "/B/K?uploadId=U", "PutObject", nil},
		{"AbortMultipartUpload", "DELETE", "/B/K?uploadId=U", "AbortMultipartUpload", nil},
	}
}

// draw makes a random request.
func (w *world) draw(ops []operation) *request {
	o := ops[w.rand.IntN(len(ops))]
	if w.rand.IntN(3) == 0 { // so that there is something to protect, and to attack
		o = w.among(ops, "PutObject", "PutObject", "GetObject", "DeleteObject", "CopyObject", "PutObjectRetention", "PutObjectLegalHold", "CompleteMultipartUpload")
	}
	r := &request{op: o.op, method: o.method, by: pick(w, w.callers), key: pick(w, []string{"a", "b", "c/d"})}
	r.bucket = w.anyBucket(r.by)
	if r.by.source != "" && w.rand.IntN(4) > 0 {
		o = w.among(ops, "PutObject")
		r.op, r.method = o.op, o.method
	}
	if strings.Contains(o.target, "=U") {
		r.upload = w.anyUpload(r)
		r.bucket, r.key = r.upload.bucket, r.upload.key
	}
	if len(o.bodies) > 0 {
		r.body = pick(w, o.bodies)
	}
	path, query, _ := strings.Cut(o.target, "?")
	r.query = query
	object := strings.HasSuffix(path, "/K") || o.op == "PostObject"
	if !object {
		r.key = ""
	}
	if r.upload != nil {
		r.query = strings.Replace(query, "=U", "="+r.upload.id, 1)
	} else if strings.HasSuffix(path, "/K") && !strings.Contains("PutObject CopyObject CreateMultipartUpload PreflightRequest", o.op) && w.rand.IntN(2) == 0 {
		r.query = strings.Trim(r.query+"&versionId="+w.anyVersion(r.bucket, r.key), "&")
	}
	versioned := strings.Contains(r.query, "versionId")
	if o.action != "" {
		on := need{variant(o.action, versioned), r.bucket, r.key}
		if o.op == "ListBuckets" {
			on.bucket = ""
		}
		r.needs = append(r.needs, on)
	}
	if o.op == "GetObjectAttributes" {
		r.needs = append(r.needs, need{variant("GetObject", versioned), r.bucket, r.key})
		r.header = append(r.header, "x-amz-object-attributes", "ObjectSize,ETag")
	}
	w.fill(r)
	if r.by.source != "" || w.rand.IntN(3) == 0 {
		w.decorate(r)
	} else if r.op != "PutObject" && w.rand.IntN(3) == 0 { // to which the header means nothing
		r.header = append(r.header, "x-holdfast-replica", w.replica(r))
	}
	return r
}

// fill adds what an operation cannot do without.
func (w *world) fill(r *request) {
	switch r.op {
	case "CreateBucket":
		r.bucket = pick(w, w.names)
		r.needs[0].bucket = r.bucket
	case "PutObject", "UploadPart", "PostObject":
		r.body = w.secret()
	case "CopyObject", "UploadPartCopy":
		from := need{"GetObject", pick(w, w.names), pick(w, []string{"a", "b", "c/d"})}
		source := "/" + from.bucket + "/" + from.key
		if w.rand.IntN(2) == 0 {
			source += "?versionId=" + w.anyVersion(from.bucket, from.key)
			from.action = "GetObjectVersion"
		}
		r.needs = append(r.needs, from)
		r.header = append(r.header, "x-amz-copy-source", source)
	case "CompleteMultipartUpload":
		r.body = "<CompleteMultipartUpload><Part><PartNumber>1</PartNumber><ETag>" + r.upload.etag + "</ETag></Part></CompleteMultipartUpload>"
	case "DeleteObjects":
		version := ""
		if w.rand.IntN(2) == 0 {
			version = "<VersionId>" + w.anyVersion(r.bucket, "a") + "</VersionId>"
		}
		r.body = "<Delete><Object><Key>a</Key>" + version + "</Object></Delete>"
	case "PutBucketPolicy":
		w.proposed = w.bucketRules(r.bucket)
		r.body = document(w.proposed, true)
	case "PreflightRequest":
		r.header = append(r.header, "Origin", "https://a.example", "Access-Control-Request-Method", "GET")
	}
}

// decorate adds headers that ask for more. The holder of a presigned URL can add them without a signature.
func (w *world) decorate(r *request) {
	var more []string
	for _, h := range [][2]string{
		{"x-amz-tagging", "k=v"},
		{"x-amz-tagging-directive", "REPLACE"},
		{"x-amz-object-lock-legal-hold", pick(w, []string{"ON", "OFF"})},
		{"x-amz-bypass-governance-retention", "true"},
		{"x-amz-server-side-encryption", pick(w, []string{"AES256", "aws:kms"})},
		{"x-amz-bucket-object-lock-enabled", "true"},
		{"x-amz-meta-note", "mine"},
		{"x-holdfast-replica", w.replica(r)},
	} {
		often := 5
		if h[0] == "x-holdfast-replica" {
			often = 2
			if r.by.source != "" {
				often = 1
			}
		}
		if w.rand.IntN(often) == 0 {
			more = append(more, h[0], h[1])
		}
	}
	if w.rand.IntN(5) == 0 {
		more = append(more, "x-amz-object-lock-mode", pick(w, []string{"GOVERNANCE", "COMPLIANCE"}), "x-amz-object-lock-retain-until-date", in(1+w.rand.IntN(5)))
	}
	if len(more) > 0 && r.by.account != "" && w.rand.IntN(5) == 0 {
		r.added = more
		return
	}
	r.header = append(r.header, more...)
}

// replica describes a version as another cluster would, or somebody who pretends to be one.
func (w *world) replica(r *request) string {
	identity := fmt.Sprintf("%032x", 1+w.rand.IntN(1<<30))
	if v := w.anyOf(r.bucket, r.key); v != nil && w.rand.IntN(2) == 0 {
		identity = v.Identity.String()
	}
	// Replicas from further in the future are held back, and would test nothing else.
	at := time.Now().Add(pick(w, []time.Duration{-70 * 365 * 24 * time.Hour, 0, 14 * time.Minute})).UnixMilli()
	text := fmt.Sprintf(`{"id":%q,"modified_ms":%d,"changed_ms":%d,"etag":"e%d","size":%d`, identity, at, at, w.rand.IntN(9), len(r.body))
	for _, field := range []string{
		`"delete_marker":true`, `"null":true`, `"delete_marker":true,"null":true`, `"legal_hold_released":true`, `"legal_hold":true`, `"tags":"a=b"`, `"headers":{"Set-Cookie":"a=b"}`, `"headers":{"content-type":"text/html"}`,
		fmt.Sprintf(`"retention_mode":"GOVERNANCE","retain_until_ms":%d`, time.Now().Add(time.Hour).UnixMilli()),
	} {
		if w.rand.IntN(4) == 0 {
			text += "," + field
		}
	}
	return base64.StdEncoding.EncodeToString([]byte(text + "}"))
}
