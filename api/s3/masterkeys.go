package s3

import (
	"maps"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/object"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// authorizeMasterKey checks that the caller may perform action (kms:GenerateDataKey or kms:Decrypt)
// with an SSE-KMS master key. As on AWS, bucket policies do not apply, anonymous callers are
// denied, and the default key is usable unless a policy denies it. The built-in default key keeps
// this status after a migration to Vault.
func (c *call) authorizeMasterKey(action string, sse seal.SSE) error {
	if sse.Method != seal.SSEKMS {
		return nil
	}
	p := policy.Policies{Identity: c.principal.Policies, Session: c.principal.Session}
	req := policy.Request{Action: action, Resource: policy.Resource{ARN: c.s.cfg.KMSNames.ARN(sse.KeyID)}, Principal: c.principal.Principal, Time: c.s.cfg.Now()}
	req.Keys = c.conditionKeys(&req, &p, nil)
	d := policy.Evaluate(&req, &p)
	if canUseMasterKey(&c.s.cfg.KMSNames, c.principal, sse.KeyID, &d) {
		return nil
	}
	return kind.New(kind.AccessDenied, "User: %s is not authorized to perform: %s on the resource associated with this ciphertext or key %s", c.principal.ARN, action, d.Reason(action))
}

// canUseMasterKey reports whether principal may use a master key, given the policy decision d.
func canUseMasterKey(names *kms.Names, principal *access.Identity, key string, d *policy.Decision) bool {
	defaultKey, _ := names.ParseKeyID("")
	isDefault := key == defaultKey || key == kms.KeyDefault
	return d.Allowed() || d.Effect == policy.ImplicitDeny && isDefault && principal.Type != policy.Anonymous
}

// CanDecrypt reports whether principal has kms:Decrypt on a master key at the given time. It is for
// background work, such as replication, that has no request.
func CanDecrypt(names kms.Names, principal *access.Identity, key string, now time.Time) bool {
	p := policy.Policies{Identity: principal.Policies, Session: principal.Session}
	req := policy.Request{Action: policy.KMSDecrypt, Resource: policy.Resource{ARN: names.ARN(key)}, Principal: principal.Principal, Time: now}
	req.Keys = map[string][]string{"kms:viaservice": {"s3." + names.Region + ".amazonaws.com"}, "aws:requestedregion": sliceIfNotEmpty(names.Region)}
	maps.Copy(req.Keys, principal.Tags)
	d := policy.Evaluate(&req, &p)
	return canUseMasterKey(&names, principal, key, &d)
}

// authorizeSourceMasterKey checks kms:Decrypt for the source of a copy.
func (c *call) authorizeSourceMasterKey() error {
	if c.principal.IsRoot() && len(c.principal.Session) == 0 {
		return nil // always allowed, so skip the lookup
	}
	return c.authorizeMasterKey(policy.KMSDecrypt, c.statCopySource().SSE)
}

// statCopySource returns the cached metadata of the copy source, looking it up if necessary. It
// returns a zero Info if the source does not exist.
func (c *call) statCopySource() *object.Info {
	at := &c.sourceLookup
	if src, err := parseCopySource(c.header(headerCopySource)); !at.done && err == nil {
		at.done = true
		at.info, at.err = c.s.cfg.Engine.Stat(c.ctx, src.Bucket, src.Key, src.VersionID)
	}
	return &at.info
}
