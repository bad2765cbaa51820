// Package acl implements S3 access control lists: the AccessControlPolicy document, canned ACLs and
// x-amz-grant headers. It also implements object ownership (OwnershipControls) and public access
// blocks (PublicAccessBlockConfiguration).
//
// ACLs identify users by canonical ID only. A Directory resolves email addresses during parsing.
package acl
