package object

import (
	"context"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"
	"testing"

	"holdfast/internal/kind"
)

// Every kind must be in exactly one of these lists.
const (
	// rejectedKinds prove that a command was not applied.
	rejectedKinds = `
		Conflict Full NoSuchBucket BucketExists BucketOwnedByYou BucketNotEmpty InvalidBucketName
		NoSuchKey NoSuchVersion NoSuchUpload KeyTooLong InvalidArgument InvalidRequest
		PreconditionFailed InvalidPart InvalidPartOrder EntityTooSmall EntityTooLarge AccessDenied
		MetadataTooLarge InvalidPartNumber TooManyBuckets MethodNotAllowed NoSuchKeyCondition
		InvalidBucketState QuotaExceeded`
	// inconclusiveKinds leave the outcome open, or are never the result of a commit.
	inconclusiveKinds = `
		Unknown Unavailable NotLeader NotImplemented Timeout Corrupt NotFound Canceled Exists NotModified
		InvalidRange IncompleteBody BadDigest InvalidDigest ContentSHA256 SignatureMismatch
		ConditionalConflict MalformedTrailer InvalidAccessKeyID TimeTooSkewed AuthHeaderMalformed
		AuthQueryMalformed InvalidToken SignatureNotImplemented ExpiredToken SSECAlgorithm
		SSECAlgorithmMissing SSECKeyMissing SSECMD5Missing SSECKeyInvalid SSECMD5Mismatch
		SSECWrongKey SSECRequired SSECNotApplicable SSECIncompatible SSECPartRequired
		SSECPartMismatch SSECInsecure SSECBlocked SSECMisspelledHeaders MalformedXML InvalidURI
		MissingContentLength InvalidLocation InvalidTag ACLNotSupported BucketACLNotAllowed
		RequestTimeout InvalidStorageClass PreflightForbidden HeadersTooLarge InvalidBucketOwner
		MalformedACL BadRequest InvalidRetentionPeriod UnresolvableGrant NoCORS NoTagSet NoLifecycle
		NoBucketLock NoObjectLock NoOwnershipControls NoPublicAccessBlock NoBucketEncryption
		NoReplication NoBucketPolicy IllegalVersioning UnexpectedContent MissingSecurityHeader
		MalformedPolicy NoWebsite Importing InvalidLogTarget InvalidPolicyDocument MalformedPost
		PostFileCount PostFieldsTooLarge PostNoForm`
)

// declaredKinds returns the constants of type Kind by name.
func declaredKinds(t *testing.T) map[string]kind.Kind {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "../internal/kind/kind.go", nil, 0)
	must(t, err)
	kinds := map[string]kind.Kind{}
	for node := range ast.Preorder(file) {
		spec, ok := node.(*ast.ValueSpec)
		if !ok {
			continue
		}
		if typ, ok := spec.Type.(*ast.Ident); ok && typ.Name == "Kind" {
			n, err := strconv.ParseUint(spec.Values[0].(*ast.BasicLit).Value, 10, 16)
			must(t, err)
			kinds[spec.Names[0].Name] = kind.Kind(n)
		}
	}
	return kinds
}

func TestDefinitelyFailedClassifiesEveryKind(t *testing.T) {
	rejected, inconclusive := strings.Fields(rejectedKinds), strings.Fields(inconclusiveKinds)
	kinds := declaredKinds(t)
	if want := len(rejected) + len(inconclusive); len(kinds) != want {
		t.Errorf("%d kinds are declared, but %d are classified", len(kinds), want)
	}
	for name, k := range kinds {
		want := slices.Contains(rejected, name)
		if want == slices.Contains(inconclusive, name) {
			t.Errorf("kind.%s must be in either rejectedKinds or inconclusiveKinds", name)
		}
		if got := definitelyFailed(kind.New(k, "failed")); got != want {
			t.Errorf("definitelyFailed(kind.%s) = %t, want %t", name, got, want)
		}
	}
}

func TestDefinitelyFailedIsFalseForUnrecognizedErrors(t *testing.T) {
	for _, err := range []error{
		nil,
		context.DeadlineExceeded,
		kind.New(999, "a kind from a later release"),
		kind.Wrap(kind.Timeout, kind.New(kind.Conflict, "first attempt"), "second attempt"),
	} {
		if definitelyFailed(err) {
			t.Errorf("definitelyFailed(%v) = true", err)
		}
	}
}
