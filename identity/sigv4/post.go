package sigv4

import (
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"time"
)

// Form holds the unparsed authentication fields of a browser upload (POST Object).
type Form struct {
	Algorithm, Credential, Date, Signature, Token string
	Policy                                        string // base64, exactly as signed
}

// VerifyPost authenticates a browser upload by verifying the signature of its policy. Only the
// policy is signed, so the caller must check every form field against it.
func (v *Verifier) VerifyPost(ctx context.Context, f Form) (Identity, error) {
	a := auth{method: authQuery, token: f.Token, expires: maxExpires * time.Second}
	switch {
	case f.Algorithm != algorithm:
		return Identity{}, invalidArgument("X-Amz-Algorithm only supports \"AWS4-HMAC-SHA256\"", "x-amz-algorithm")
	case !a.parseCredential(f.Credential):
		return Identity{}, queryMalformed("Error parsing the X-Amz-Credential parameter; "+msgCredential, argCredential)
	case !a.parseDate(f.Date):
		return Identity{}, queryMalformed(msgQueryDate, argDate)
	case !a.parseSignature(f.Signature):
		return Identity{}, signatureMismatch()
	case len(f.Token) > maxTokenLen:
		return Identity{}, invalidToken()
	}
	if err := cmp.Or(v.checkScope(&a), v.checkTime(&a)); err != nil {
		return Identity{}, err
	}
	return v.verifySignature(ctx, &a, func(c *Chain) {
		h := hmac.New(sha256.New, c.key[:])
		h.Write([]byte(f.Policy))
		hex.Encode(c.prev[:], h.Sum(nil))
	})
}

// VerifyPostV2 authenticates a browser upload with a Version 2 signature, which is
// base64(HMAC-SHA1(secret, policy)).
func (v *Verifier) VerifyPostV2(ctx context.Context, accessKey, signature, token, policy string) (Identity, error) {
	id, err := v.verifySignatureV2(ctx, accessKey, signature, token, []byte(policy))
	if err == nil {
		id.Signed = v.cfg.Now()
	}
	return id, err
}
