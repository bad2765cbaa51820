// Package minioadmin implements the subset of MinIO's admin API that mc scripts and Terraform use:
// users, groups, service accounts, policies, quotas, usage and server status, under
// /minio/admin/v3/. These calls operate on the same users and buckets as holdfast admin.
//
// In MinIO, a remote target is a bucket in another store. In Holdfast, that store is a target of
// kind s3 (see exchange/targets), and a replication rule identifies the store and the bucket with
// the ARN arn:minio:replication::TARGET:BUCKET.
//
// Some bodies are encrypted with the caller's secret key (see encryption.go). Key derivation takes
// 64 MiB and tens of milliseconds, so it runs only after signature verification and for one request
// at a time.
package minioadmin
