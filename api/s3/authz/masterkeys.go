package authz

import (
	"maps"
	"time"

	"holdfast/identity/access"
	"holdfast/identity/policy"
	"holdfast/internal/kind"
	"holdfast/seal"
	"holdfast/seal/kms"
)

// AuthorizeMasterKey checks that the caller may perform an action (kms:GenerateDataKey or
// kms:Decrypt) with an SSE-KMS master key. As on AWS, bucket policies do not apply, anonymous
// callers are denied, and the default key is usable unless a policy denies it. The built-in default
// key is still treated as a default key after a migration to Vault.
func (a *Authorizer) AuthorizeMasterKey(r Request, action string, sse seal.SSE) Decision {
	if sse.Method != seal.SSEKMS {
		return Decision{}
	}
	p := policy.Policies{Identity: r.Principal.Policies, Session: r.Principal.Session}
	req := policy.Request{Action: action, Resource: policy.Resource{ARN: a.keyNames.ARN(sse.KeyID)}, Principal: r.Principal.Principal, Time: a.now()}
	req.Keys = collectConditionKeys(r.Resolver, action, &p, ConditionInput{})
	d := policy.Evaluate(&req, &p)
	if r.Observe != nil {
		r.Observe(req, p, d)
	}
	if canUseMasterKey(&a.keyNames, r.Principal, sse.KeyID, &d) {
		return Decision{}
	}
	err := kind.New(kind.AccessDenied, "User: %s is not authorized to perform: %s on the resource associated with this ciphertext or key %s", r.Principal.ARN, action, d.Reason(action))
	return Decision{Err: WithMissingAction(err, action)}
}

// canUseMasterKey reports whether principal may use a master key, given the policy decision d.
func canUseMasterKey(names *kms.Names, principal *access.Identity, key string, d *policy.Decision) bool {
	defaultKey, _ := names.ParseKeyID("")
	isDefault := key == defaultKey || key == kms.KeyDefault
	return d.Allowed() || d.Effect == policy.ImplicitDeny && isDefault && principal.Type != policy.Anonymous
}

// CanDecrypt reports whether principal has kms:Decrypt permission on a master key at the given
// time. It is intended for background work, such as replication, that runs outside of a request.
func CanDecrypt(names kms.Names, principal *access.Identity, key string, now time.Time) bool {
	p := policy.Policies{Identity: principal.Policies, Session: principal.Session}
	req := policy.Request{Action: policy.KMSDecrypt, Resource: policy.Resource{ARN: names.ARN(key)}, Principal: principal.Principal, Time: now}
	req.Keys = map[string][]string{"kms:viaservice": {"s3." + names.Region + ".amazonaws.com"}}
	if names.Region != "" {
		req.Keys["aws:requestedregion"] = []string{names.Region}
	}
	maps.Copy(req.Keys, principal.Tags)
	d := policy.Evaluate(&req, &p)
	return canUseMasterKey(&names, principal, key, &d)
}

// checkSourceMasterKey checks kms:Decrypt for the source of a copy.
func (e *evaluation) checkSourceMasterKey(src *CopySource) error {
	if e.Principal.IsRoot() && len(e.Principal.Session) == 0 {
		return nil // always allowed, so skip the lookup
	}
	return e.AuthorizeMasterKey(e.Request, policy.KMSDecrypt, e.statSource(src).SSE).Err
}
