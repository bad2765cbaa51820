// Package iam implements the AWS query APIs for managing users, groups, roles, policies and access
// keys (IAM, version 2010-05-08) and for obtaining temporary credentials (STS, version 2011-06-15).
// A request is a form posted to /, signed for the service iam or sts. Responses are XML.
//
// A request passes through four steps, any of which can reject it:
//
//  1. The signature, which covers the body, is verified.
//  2. The operation is looked up by its Action parameter.
//  3. The caller's policies are evaluated for iam:NAME or sts:NAME on the ARN of the resource.
//  4. The handler calls package access, which stores the data and enforces its constraints.
//
// A handler therefore never runs without authentication and authorization. Only
// AssumeRoleWithWebIdentity needs no signature, because it relies on an identity provider's token
// and the role's trust policy.
//
// Callers can manage only their own account, in which the root has all permissions. Sessions that a
// user or root creates for itself cannot call IAM, as on AWS without MFA.
package iam
