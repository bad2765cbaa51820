package bucketconfig

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"strings"

	"holdfast/api/s3/params"
	"holdfast/api/s3/s3err"
	"holdfast/api/s3/s3xml"
	"holdfast/identity/miniopolicy"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/internal/release"
	"holdfast/internal/xmlio"
	"holdfast/object"
)

// headerConfirmSelf makes the bucket policy also apply to the owner's root user. This can lock the
// root user out permanently, so the header is honored only if the root user sends it.
const headerConfirmSelf = "X-Amz-Confirm-Remove-Self-Bucket-Access"

// SettingPolicyIDs is the name of the bucket document that stores the JSON encoding of policyIDs.
// If the document is missing, the policy identifies users and roles by ARN.
const SettingPolicyIDs = "policy-ids"

// policyIDs maps the ARNs of a policy's principals to their unique IDs, and records its dialect.
type policyIDs struct {
	// PolicyDigest is the SHA-256 of the policy. It detects stale IDs, because older releases
	// replace the policy without updating them.
	PolicyDigest string            `json:"of"`
	IDs          map[string]string `json:"ids"`
	Dialect      policy.Dialect    `json:"dialect,omitempty"` // releases before 0.6.0 ignore it
}

func sha256Hex(doc []byte) string {
	sum := sha256.Sum256(doc)
	return hex.EncodeToString(sum[:])
}

// bucketPolicyRules returns the rules for compiling a bucket policy. Principals that specify no
// account are assumed to belong to the owner's account.
func bucketPolicyRules(bucket, account string) policy.Rules {
	return policy.Rules{Kind: policy.Bucket, Name: bucket, Bucket: bucket, Account: account}
}

// storedPolicyIDs returns the record that was stored with the bucket's policy. It returns a zero
// record if there is none, or if it was stored for a different policy.
func storedPolicyIDs(b *object.BucketInfo) (p policyIDs, err error) {
	doc := b.Documents[SettingPolicyIDs]
	if len(doc) == 0 {
		return p, nil
	}
	if err := json.Unmarshal(doc, &p); err != nil || p.PolicyDigest != sha256Hex(b.Documents[SettingPolicy]) {
		return policyIDs{}, err
	}
	return p, nil
}

// maxVerbatimPolicy is the maximum size in bytes of a policy that is stored with its white space
// intact. Some programs compare the returned policy with the text they sent. Longer policies are
// compacted, because every node keeps all policies in memory. AWS always compacts policies.
const maxVerbatimPolicy = 2 * policy.MaxBucket

// maxPolicyBody is the maximum size of a PutBucketPolicy body in bytes. It allows for UTF-16, which
// uses two bytes per character.
const maxPolicyBody = 2 * policy.MaxRaw

// toMalformedPolicyError converts a validation error from package policy to kind.MalformedPolicy.
func toMalformedPolicyError(err error) error {
	if e, ok := policy.AsError(err); ok {
		return kind.New(kind.MalformedPolicy, "%s", e.ClientMessage())
	}
	return err
}

// getPolicy returns the stored policy with the current names of its principals. If a
// lookup fails, it returns the policy unchanged.
func (s *Service) getPolicy(ctx context.Context, r *Request) ([]byte, error) {
	b := r.Bucket
	doc, err := r.stored(nil, kind.NoBucketPolicy)
	if err != nil {
		return nil, err
	}
	r.ResponseHeader.Set(policy.DialectHeader, string(s.Rules(b).Policy.Dialect()))
	rules := bucketPolicyRules(b.Name, s.AccountID(b.Owner))
	stored, err := storedPolicyIDs(b)
	if rules.IDs = stored.IDs; err != nil || len(rules.IDs) == 0 {
		return doc, nil
	}
	shown := policy.WithCurrentNames(string(doc), rules, func(id string) (string, bool) {
		name, known, failed := s.cfg.Directory.PrincipalName(ctx, id)
		err = errors.Join(err, failed)
		return name, known
	})
	if err != nil {
		return doc, nil
	}
	return []byte(shown), nil
}

// onPutPolicy implements PutBucketPolicy.
func (s *Service) onPutPolicy(ctx context.Context, r *Request, _ xmlio.Writable, change *object.BucketChange) error {
	text, err := policy.DecodeText([]byte(r.Body), policy.Bucket)
	if err != nil {
		return toMalformedPolicyError(err)
	}
	rules := bucketPolicyRules(r.Bucket.Name, s.AccountID(r.Bucket.Owner))
	if rules.Dialect, err = s.newPolicyDialect(r); err != nil {
		return err
	}
	if rules.Dialect == policy.MinIO {
		text = []byte(miniopolicy.Translate(text, miniopolicy.BucketPolicy).Text)
	}
	p, err := miniopolicy.CompileBucketPolicy(text, rules)
	if err != nil {
		return toMalformedPolicyError(err)
	}
	if len(text) > maxVerbatimPolicy {
		text = policy.Compact(text)
	}
	ids, err := s.resolvePrincipalIDs(ctx, p, text)
	if err != nil {
		return toMalformedPolicyError(err)
	}
	if err := s.Rules(r.Bucket).Block.CheckPolicy(p.IsPublic()); err != nil {
		return err
	}
	change.Documents = map[string][]byte{SettingPolicy: text, SettingPolicyIDs: ids, settingPolicyBindsRoot: nil}
	if params.IsTrue(r.Header, headerConfirmSelf) && r.Principal.IsRoot() {
		change.Documents[settingPolicyBindsRoot] = []byte("true")
	}
	if p.IsAnonymousOnly() && p.HasDeny() {
		s.cfg.Logger.Warn("as in MinIO, the Deny statements of this bucket policy apply only to anonymous requests; restrict users with their own policies",
			"bucket", r.Bucket.Name)
	}
	return nil
}

// newPolicyDialect returns the dialect of the policy in a PutBucketPolicy request.
func (s *Service) newPolicyDialect(r *Request) (policy.Dialect, error) {
	given := policy.Dialect(strings.ToLower(r.Header.Get(policy.DialectHeader)))
	switch {
	case (given == policy.MinIO || given == policy.Both) && s.cfg.Level != nil && s.cfg.Level() < release.PolicyDialects:
		return "", s3err.BadRequest(`Older nodes would ignore the policy's dialect. Upgrade all nodes, and run "holdfast admin upgrade finish".`)
	case given != "" && given != policy.UnknownDialect:
		return given, nil
	case given != "", params.IsTrue(r.Header, headerConfirmSelf): // the policy must restrict signed requests
		return s.cfg.MinIOMode.Dialect(miniopolicy.FromIAM), nil
	}
	return s.cfg.MinIOMode.BucketDialect(s.Rules(r.Bucket).Policy), nil
}

// resolvePrincipalIDs looks up the principals of a new policy and returns their IDs as a
// JSON-encoded policyIDs value. It rejects unknown principals for two reasons: a Deny statement for
// them would never match, and a user created later with the same name must not inherit their
// permissions.
func (s *Service) resolvePrincipalIDs(ctx context.Context, p *policy.Policy, text []byte) ([]byte, error) {
	ids := map[string]string{}
	for _, who := range p.Principals() {
		id, known, err := s.cfg.Directory.PrincipalID(ctx, who)
		switch {
		case err != nil:
			return nil, err
		case !known:
			return nil, policy.UnknownPrincipalError(policy.Bucket, who)
		case id != "":
			ids[who.Name] = id
		}
	}
	return json.Marshal(policyIDs{sha256Hex(text), ids, p.Dialect()})
}

// getPolicyStatus reports whether the bucket's policy or ACL makes it public. As on AWS, a
// bucket without a policy has no status. The exception is a bucket with a public ACL, which must
// not appear to be private.
func (s *Service) getPolicyStatus(_ context.Context, req *Request) ([]byte, error) {
	r := s.Rules(req.Bucket)
	publicByACL := r.ACLsEnabled() && r.ACL.IsPublic() && !r.Block.IgnorePublicACLs
	if r.Policy == nil && !publicByACL {
		return nil, s3err.Standard(kind.NoBucketPolicy)
	}
	public := publicByACL || r.Policy != nil && r.Policy.IsPublic() && !r.Block.RestrictPublicBuckets
	return s3xml.PolicyStatus(public).B, nil
}
