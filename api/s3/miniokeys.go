package s3

import (
	"cmp"
	"strings"

	"holdfast/api/s3/authz"
	"holdfast/api/s3/params"
	"holdfast/bucket/tagging"
	"holdfast/identity/policy"
)

// minioConditionKey returns the values that a condition key has in MinIO. It returns an empty slice
// if MinIO has no value, and nil to select the value that the key has on AWS.
func (c *call) minioConditionKey(key string, input authz.ConditionInput) []string {
	if values, ok := c.recordedKeys[strings.ToLower(key)]; ok {
		return values
	}
	if strings.HasPrefix(key, "jwt:") {
		return c.principal.Tags[policy.MinIOKeyPrefix+key]
	}
	switch name, tag, _ := strings.Cut(key, "/"); name {
	case "s3:existingobjecttag", "s3:requestobjecttag":
		set, _ := tagging.ParseHeader(c.minioTags(input))
		for _, t := range set {
			if t.Key == tag {
				return []string{t.Value}
			}
		}
		return []string{}
	case "s3:requestobjecttagkeys":
		return append([]string{}, tagNames(c.minioTags(input))...)
	case "s3:x-amz-copy-source":
		return c.r.Header[params.HeaderCopySource]
	case "s3:object-lock-legal-hold":
		return append([]string{}, c.r.Header[authz.HeaderLockHold]...)
	case "s3:object-lock-remaining-retention-days":
		if c.route.op != "PutObjectRetention" {
			return []string{}
		}
	case "s3:versionid":
		src, _ := params.ParseCopySource(c.header(params.HeaderCopySource))
		if c.route.op != "CopyObject" && c.route.op != "UploadPartCopy" {
			src.VersionID = ""
		}
		return sliceIfNotEmpty(cmp.Or(input.Version, c.query.Get("versionId"), src.VersionID))
	case "s3:prefix", "s3:delimiter", "s3:max-keys":
		// MinIO takes these from any request, so a client could add a prefix to a GET.
		if c.route.op != "ListMultipartUploads" {
			return nil
		}
	}
	return c.conditionKey(key, input)
}

// minioTags returns the tags from which MinIO takes both the existing and the requested tags, in
// their stored encoding.
func (c *call) minioTags(input authz.ConditionInput) string {
	switch c.route.op {
	case "PutObject", "PostObject", "CreateMultipartUpload", "PutObjectTagging":
		return c.requestTags()
	case "CopyObject", "UploadPartCopy", "GetObjectAttributes", "GetObjectAcl", "PutObjectAcl":
		tags, _ := params.ParseTaggingHeader(c.r.Header)
		return tags
	}
	if input.Object == nil {
		return ""
	}
	return input.Object.Tags
}
