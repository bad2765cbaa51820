package s3

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/http"

	"holdfast/api/s3/s3xml"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
)

// headerConfirmSelf makes the bucket policy also apply to the owner's root user. This can lock the
// root user out permanently, so the header is honored only if the root user sends it.
const headerConfirmSelf = "X-Amz-Confirm-Remove-Self-Bucket-Access"

// settingPolicyIDs is the name of the bucket document that stores the JSON encoding of policyIDs.
// If the document is missing, the policy identifies users and roles by ARN.
const settingPolicyIDs = "policy-ids"

// policyIDs maps the ARNs of a policy's principals to their unique IDs.
type policyIDs struct {
	// PolicyDigest is the SHA-256 of the policy. It detects stale IDs, because older releases
	// replace the policy without updating them.
	PolicyDigest string            `json:"of"`
	IDs          map[string]string `json:"ids"`
}

func sha256Hex(doc []byte) string {
	sum := sha256.Sum256(doc)
	return hex.EncodeToString(sum[:])
}

// bucketPolicyRules returns the rules for compiling a bucket policy. Principals that specify no
// account are assumed to belong to the owner's account. Callers set strict when they compile a new
// policy.
func bucketPolicyRules(bucket, account string, strict bool) policy.Rules {
	return policy.Rules{Kind: policy.Bucket, Name: bucket, Bucket: bucket, Account: account, Strict: strict}
}

// storedPrincipalIDs returns the principal IDs stored with the bucket's policy. It returns nil if
// there are none, or if they were stored for a different policy.
func storedPrincipalIDs(b *object.BucketInfo) (map[string]string, error) {
	doc := b.Documents[settingPolicyIDs]
	if len(doc) == 0 {
		return nil, nil
	}
	var p policyIDs
	if err := json.Unmarshal(doc, &p); err != nil || p.PolicyDigest != sha256Hex(b.Documents[settingPolicy]) {
		return nil, err
	}
	return p.IDs, nil
}

// getBucketPolicy implements GetBucketPolicy.
func (c *call) getBucketPolicy() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	doc := b.Documents[settingPolicy]
	if len(doc) == 0 {
		return standardError(kind.NoBucketPolicy)
	}
	doc = c.policyWithCurrentNames(b, doc)
	h := newHeaders(c.w.Header())
	h.set("Content-Type", "application/json")
	h.set("Content-Length", itoa(int64(len(doc))))
	c.w.WriteHeader(http.StatusOK)
	_, err = c.w.Write(doc)
	return err
}

// policyWithCurrentNames returns the stored policy with the current names of its principals. If a
// lookup fails, it returns doc unchanged.
func (c *call) policyWithCurrentNames(b *object.BucketInfo, doc []byte) []byte {
	rules := bucketPolicyRules(b.Name, c.s.accountID(b.Owner), false)
	var err error
	if rules.IDs, err = storedPrincipalIDs(b); err != nil || len(rules.IDs) == 0 {
		return doc
	}
	shown := policy.WithCurrentNames(string(doc), rules, func(id string) (string, bool) {
		name, known, failed := c.s.cfg.Directory.PrincipalName(c.ctx, id)
		err = errors.Join(err, failed)
		return name, known
	})
	if err != nil {
		return doc
	}
	return []byte(shown)
}

// maxVerbatimPolicy is the maximum size in bytes of a policy that is stored with its white space
// intact. Some programs compare the returned policy with the text they sent. Longer policies are
// compacted, because every node keeps all policies in memory. AWS always compacts policies.
const maxVerbatimPolicy = 2 * policy.MaxBucket

// maxPolicyBody is the maximum size of a PutBucketPolicy body in bytes. It allows for UTF-16, which
// uses two bytes per character.
const maxPolicyBody = 2 * policy.MaxRaw

// putBucketPolicy implements PutBucketPolicy.
func (c *call) putBucketPolicy() error {
	if c.payload.DecodedLength > maxPolicyBody {
		return toMalformedPolicyError(policy.TooLongError(policy.Bucket, c.payload.DecodedLength))
	}
	body, err := c.readBody(maxPolicyBody, checksumOptional)
	if err != nil {
		return err
	}
	text, err := policy.DecodeText([]byte(body), policy.Bucket)
	if err != nil {
		return toMalformedPolicyError(err)
	}
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	p, err := policy.Compile(text, bucketPolicyRules(c.bucket, c.s.accountID(b.Owner), true))
	if err != nil {
		return toMalformedPolicyError(err)
	}
	if len(text) > maxVerbatimPolicy {
		text = policy.Compact(text)
	}
	ids, err := c.resolvePrincipalIDs(p, text)
	if err != nil {
		return toMalformedPolicyError(err)
	}
	if err := c.s.rulesFor(b).block.CheckPolicy(p.IsPublic()); err != nil {
		return err
	}
	documents := map[string][]byte{settingPolicy: text, settingPolicyIDs: ids, settingPolicyBindsRoot: nil}
	if c.isHeaderTrue(headerConfirmSelf) && c.principal.IsRoot() {
		documents[settingPolicyBindsRoot] = []byte("true")
	}
	if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: documents}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}

// resolvePrincipalIDs looks up the principals of a new policy and returns their IDs as a
// JSON-encoded policyIDs value. It rejects unknown principals for two reasons: a Deny statement for
// them would never match, and a user created later with the same name must not inherit their
// permissions.
func (c *call) resolvePrincipalIDs(p *policy.Policy, text []byte) ([]byte, error) {
	ids := map[string]string{}
	for _, who := range p.Principals() {
		id, known, err := c.s.cfg.Directory.PrincipalID(c.ctx, who)
		switch {
		case err != nil:
			return nil, err
		case !known:
			return nil, policy.UnknownPrincipalError(policy.Bucket, who)
		case id != "":
			ids[who.Name] = id
		}
	}
	if len(ids) == 0 {
		return nil, nil
	}
	return json.Marshal(policyIDs{sha256Hex(text), ids})
}

// toMalformedPolicyError converts a validation error from package policy to kind.MalformedPolicy.
func toMalformedPolicyError(err error) error {
	if e, ok := policy.AsError(err); ok {
		return kind.New(kind.MalformedPolicy, "%s", e.ClientMessage())
	}
	return err
}

// deleteBucketPolicy implements DeleteBucketPolicy.
func (c *call) deleteBucketPolicy() error {
	documents := map[string][]byte{settingPolicy: nil, settingPolicyIDs: nil, settingPolicyBindsRoot: nil}
	if _, err := c.s.cfg.Engine.UpdateBucket(c.ctx, c.bucket, object.BucketChange{Documents: documents}); err != nil {
		return err
	}
	c.sendEmpty(http.StatusNoContent)
	return nil
}

// getBucketPolicyStatus reports whether the bucket's policy or ACL makes it public. As on AWS, a
// bucket without a policy has no status. The exception is a bucket with a public ACL, which must
// not appear to be private.
func (c *call) getBucketPolicyStatus() error {
	b, err := c.bucketInfo()
	if err != nil {
		return err
	}
	r := c.s.rulesFor(b)
	publicByACL := r.aclsEnabled() && r.acl.IsPublic() && !r.block.IgnorePublicACLs
	if r.policy == nil && !publicByACL {
		return standardError(kind.NoBucketPolicy)
	}
	doc := s3xml.PolicyStatus{Public: publicByACL || r.policy != nil && r.policy.IsPublic() && !r.block.RestrictPublicBuckets}
	c.sendEncoded(http.StatusOK, doc.Encode())
	return nil
}
