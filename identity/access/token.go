package access

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"time"

	"holdfast/identity/policy"
	"holdfast/identity/sigv4"
)

// Session credentials are not stored on the server. The session token contains all of them:
//
//	unpadded base64url of a box (see secrets.go) of the claims as JSON, bound to the access key
//
// A session's permissions follow the current policies of its user or role, and deleting the user or
// role invalidates the session. A session of a user or root is also invalidated with the access key
// that created it. Otherwise brief possession of a key would give access for 36 hours.

const (
	sessionKeyLen = len(prefixSession) + idLetters
	maxToken      = 8 << 10 // encoded length; the most that package sigv4 accepts
)

// claims is the content of a session token.
type claims struct {
	Key     string       `json:"key"`
	Secret  string       `json:"secret"`
	Account string       `json:"account"`
	Entity  string       `json:"entity,omitempty"` // unique ID of the user or role; empty for the account's root
	Of      string       `json:"of,omitempty"`     // access key that created the session of a user or root
	Mark    []byte       `json:"mark,omitempty"`   // MAC of that key's secret; such a session is invalid without it
	Name    string       `json:"name,omitempty"`   // role session name
	Policy  string       `json:"policy,omitempty"`
	Managed []Attachment `json:"managed,omitempty"`
	Tags    []Tag        `json:"tags,omitempty"`
	Issued  int64        `json:"issued"` // Unix seconds
	Expires int64        `json:"expires"`
	Ends    int64        `json:"ends,omitempty"` // Identity.Ends for a role session
	Padding string       `json:"padding,omitempty"`
	Web     *web         `json:"web,omitempty"`    // set if the session was created with an identity provider's token
	Lineage Lineage      `json:"lineage,omitzero"` // releases up to 0.3.0 ignore it

	outlivesKey bool // set for a Reference, which stays valid after the key in Of is rotated
}

// additionalData returns the authenticated data that the claims are sealed with. It differs when
// Web is set, so that a release without that field cannot open the token. Such a release would miss
// Deny statements that depend on Web, and would mistake a session without a role for a root
// session.
func (c *claims) bound() string {
	if c.Web == nil {
		return c.Key
	}
	return c.Key + webBound
}

const webBound = "\nweb"

// maxRootSession is the maximum duration of a session of an account's root.
const maxRootSession = 36 * time.Hour

// limitRootSession shortens a root session to maxRootSession. It is also applied when a token is
// decoded, because release 0.3.0 issues root sessions for up to a week.
func (c *claims) limitRootSession() {
	if c.Entity == "" && c.Web == nil {
		c.Expires = min(c.Expires, c.Issued+int64(maxRootSession/time.Second))
	}
}

// Session holds the credentials of a newly created session.
type Session struct {
	sigv4.Credentials
	Expires time.Time
	Packed  int // percentage of the maximum token size that is used
	// ARN and ID are set only for a federated session, which has no role.
	ARN, ID string
}

// SessionOptions holds the parameters of a new session.
type Terms struct {
	Name       string // role session name
	Policy     string // optional inline session policy
	PolicyARNs []string
	Tags       []Tag
	Duration   time.Duration
	Ends       time.Time // Identity.Ends of the caller
	NotAfter   time.Time // expiry of the caller's own session; zero if there is none
	MinToken   int       // the session token is padded to this many bytes
	// Bearer is the identity provider's user who assumes the role. It is nil if the caller signed
	// the request.
	Bearer *Bearer
	// Lineage records the origin of the session. It is taken from Bearer if that is set.
	Lineage Lineage

	web *web
}

func isSession(accessKey string) bool {
	return len(accessKey) == sessionKeyLen && strings.HasPrefix(accessKey, prefixSession)
}

// maxSessionPolicies is the maximum number of managed session policies.
const maxSessionPolicies = 10

// NewUserSession creates a session for the user or root who signed with accessKey. It uses only
// Duration, MinTokenLen and the policies in t, which restrict the session to a subset of the
// caller's permissions.
func (s *Store) SessionOf(ctx context.Context, who *Identity, accessKey string, t Terms) (Session, error) {
	// session policies are additive, so this could exceed the key's policy
	if len(who.Session) > 0 && (t.Policy != "" || len(t.PolicyARNs) > 0) {
		return Session{}, refuse(CodeValidation, "The access key has its own policy, so its sessions cannot have a session policy. Use a key without a policy.")
	}
	c := claims{Account: who.Account.ID, Of: accessKey, Mark: who.mark}
	if who.Type == policy.User {
		c.Entity = who.ID
	}
	return s.sessionFor(ctx, c, Terms{Policy: t.Policy, PolicyARNs: t.PolicyARNs, Duration: t.Duration, Ends: who.Ends, MinToken: t.MinToken})
}

// NewRoleSession creates a session for a role. The caller must already have authorized the request
// to assume it.
func (s *Store) SessionFor(ctx context.Context, role *Entity, t Terms) (Session, error) {
	if t.Bearer != nil {
		t.Lineage = t.Bearer.Lineage()
		var err error
		if t.web, err = t.Bearer.kept(keptClaims); err != nil {
			return Session{}, err
		}
	}
	return s.sessionFor(ctx, claims{Account: role.Account, Entity: role.ID}, t)
}

// newSession validates t and creates a session for the account and entity in c.
func (s *Store) sessionFor(ctx context.Context, c claims, t Terms) (Session, error) {
	c.Name, c.Tags, c.Web, c.Lineage = t.Name, t.Tags, t.web, t.Lineage
	if err := checkTags(t.Tags); err != nil {
		return Session{}, err
	}
	if t.Policy != "" {
		if _, err := policy.Compile([]byte(t.Policy), policy.Rules{Kind: policy.Session}); err != nil {
			return Session{}, err
		}
		c.Policy = string(policy.Compact([]byte(t.Policy))) // strip white space to keep the token small
	}
	if len(t.PolicyARNs) > maxSessionPolicies {
		return Session{}, refuse(CodePackedPolicyTooLarge, "A session can have at most %d managed policies.", maxSessionPolicies)
	}
	n, err := s.current(ctx)
	if err != nil {
		return Session{}, err
	}
	for _, arn := range t.PolicyARNs {
		m, err := n.managed(c.Account, arn)
		if err != nil {
			return Session{}, err
		}
		c.Managed = append(c.Managed, Attachment{arn, m.ID})
	}
	if !t.Ends.IsZero() {
		c.Ends = t.Ends.Unix()
	}
	return s.issue(c, t.Duration, t.MinToken, t.Ends, t.NotAfter)
}

// issueSession generates credentials and a token for c. The session expires after d or at the
// earliest nonzero deadline, whichever comes first.
func (s *Store) issue(c claims, d time.Duration, least int, deadlines ...time.Time) (out Session, err error) {
	if c.Key, err = draw(s.cfg.Rand, prefixSession, capitals, idLetters); err != nil {
		return out, err
	}
	if c.Secret, err = draw(s.cfg.Rand, "", letters, secretLetters); err != nil {
		return out, err
	}
	now := s.cfg.Now()
	c.Issued, c.Expires = now.Unix(), now.Add(d).Unix()
	for _, deadline := range deadlines {
		if !deadline.IsZero() {
			c.Expires = min(c.Expires, deadline.Unix())
		}
	}
	c.limitRootSession()
	plain, err := json.Marshal(c)
	if missing := base64.RawURLEncoding.DecodedLen(least) + 1 - boxOverhead - len(plain); missing > 0 && err == nil {
		c.Padding = strings.Repeat("-", missing)
		plain, err = json.Marshal(c)
	}
	if err != nil {
		return out, fmt.Errorf("access: encode session: %w", err)
	}
	boxes, err := s.tokenBoxes()
	if err != nil {
		return out, err
	}
	sealed, err := boxes[0].seal(plain, c.bound())
	if err != nil {
		return out, err
	}
	token := base64.RawURLEncoding.EncodeToString(sealed)
	if len(token) > maxToken {
		return out, refuse(CodePackedPolicyTooLarge, "The session policies and tags are too large for the session token.")
	}
	out.Credentials = sigv4.Credentials{AccessKey: c.Key, SecretKey: c.Secret, SessionToken: token}
	out.Expires, out.Packed = time.Unix(c.Expires, 0).UTC(), 100*len(token)/maxToken
	return out, nil
}

// decodeToken decrypts a session token and reports whether it is authentic for accessKey.
func (s *Store) readToken(accessKey, token string) (c claims, ok bool) {
	if len(token) > maxToken {
		return c, false
	}
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || strings.ContainsAny(token, "\r\n") { // the decoder ignores newlines
		return c, false
	}
	boxes, err := s.tokenBoxes()
	if err != nil {
		return c, false
	}
	for _, b := range boxes {
		for _, suffix := range []string{"", webBound} {
			if plain, err := b.open(sealed, accessKey+suffix); err == nil {
				err = json.Unmarshal(plain, &c)
				c.limitRootSession()
				return c, err == nil && c.Key == accessKey && c.Secret != "" && c.bound() == accessKey+suffix
			}
		}
	}
	return c, false
}

// purposeTokens is the key derivation label for session tokens and the secret MACs in them.
const purposeTokens = "session-tokens"

// tokenBoxes returns the boxes that can open session tokens. New tokens are sealed with the first.
func (s *Store) tokenBoxes() (boxes []box, err error) {
	for _, of := range s.cfg.Sessions() {
		key, err := of.Derive(purposeTokens, 32)
		if err != nil {
			return nil, fmt.Errorf("access: %w", err)
		}
		boxes = append(boxes, box{key: key, rand: s.cfg.Rand})
	}
	if len(boxes) == 0 {
		return nil, errSealed
	}
	return boxes, nil
}

// lookupSession returns the credentials and identity for a session token. If token is empty, it
// returns empty credentials, which means that the access key is unknown.
func (s *Store) open(ctx context.Context, accessKey, token string) (sigv4.Credentials, error) {
	if token == "" {
		return sigv4.Credentials{}, nil
	}
	c, ok := s.readToken(accessKey, token)
	if !ok {
		return sigv4.Credentials{}, sigv4.InvalidToken()
	}
	n, err := s.current(ctx)
	if err != nil {
		return sigv4.Credentials{}, err
	}
	who := s.sessionIdentity(n, &c)
	if who == nil {
		return sigv4.Credentials{}, sigv4.InvalidToken()
	}
	return sigv4.Credentials{AccessKey: accessKey, SecretKey: c.Secret, SessionToken: token, Expires: who.Expires, Who: who}, nil
}

// isParentKeyValid reports whether the access key that created a session is still usable and has
// the same secret.
func (s *Store) keyHolds(n *snapshot, c *claims) bool {
	if c.Of == s.cfg.Root.User {
		return c.Account == s.root.Account.ID && c.Entity == "" && bytes.Equal(c.Mark, s.root.mark)
	}
	k, ok := n.tables[tableKeys].docs[c.Of].value.(*Key)
	return ok && k.Account == c.Account && k.User == c.Entity && bytes.Equal(c.Mark, k.mark) && k.works(s.cfg.Now())
}

// sessionIdentity returns the identity of a session. It returns nil if the account, user, role or
// parent key is no longer valid.
func (s *Store) sessionIdentity(n *snapshot, c *claims) *Identity {
	a, ok := n.account(c.Account)
	if !ok {
		return nil
	}
	e := n.byID[c.Entity]
	if c.Web == nil && (e == nil || e.Kind != Role) && !c.outlivesKey && !s.keyHolds(n, c) {
		return nil
	}
	var who *Identity
	switch {
	case c.Entity == "" && c.Web != nil:
		if who = s.federated(n, a, c); who == nil {
			return nil
		}
	case c.Entity == "":
		who = rootOf(a, nil)
	case e == nil || e.Account != c.Account || c.Web != nil && e.Kind != Role:
		return nil
	case e.Kind == User:
		who = n.userOf(a, e, nil)
	case e.Kind == Role:
		who = &Identity{Principal: policy.Principal{
			Type: policy.AssumedRole, Account: a.ID, CanonicalID: a.Canonical, ARN: e.ARN(), ID: e.ID + ":" + c.Name,
			SessionARN: sessionARN(e, c.Name),
		}, Account: *a, Policies: n.policies(e), Tags: tagKeys(principalTag, e.Tags)}
	default:
		return nil
	}
	if c.Ends > 0 {
		who.Ends = time.Unix(c.Ends, 0).UTC()
	}
	if k, ok := n.tables[tableKeys].docs[c.Of].value.(*Key); ok && c.Of != "" && who.Type != policy.AssumedRole {
		// the key's policy was added later; see NewUserSession
		if len(k.limits) > 0 && (c.Policy != "" || len(c.Managed) > 0) {
			return nil
		}
		who.Session, who.Ends = append(who.Session, k.limits...), k.Expires
		who.key = k
	}
	who.claims = c
	who.Temporary, who.Expires = true, time.Unix(c.Expires, 0).UTC()
	who.Lineage = c.lineage()
	if who.Tags == nil {
		who.Tags = map[string][]string{}
	}
	who.brought = map[string][]string{}
	maps.Copy(who.brought, tagKeys(principalTag, c.Tags))
	if c.Web != nil {
		maps.Copy(who.brought, c.Web.keys())
	}
	maps.Copy(who.Tags, who.brought)
	// Role sessions are revoked with a Deny statement on their issue time. As on AWS, only sessions
	// have these condition keys.
	who.Tags["aws:tokenissuetime"] = []string{time.Unix(c.Issued, 0).UTC().Format(time.RFC3339)}
	who.Tags["aws:multifactorauthpresent"] = []string{"false"}
	if c.Policy != "" {
		who.Session = append(who.Session, compiled(s.cfg.Logger, c.Policy, policy.Rules{Kind: policy.Session, Name: "session"}))
	}
	for _, m := range c.Managed {
		bound := policy.DenyAll(policy.Session, m.ARN) // applies if the policy was deleted
		if p, err := n.managed(c.Account, m.ARN); err == nil && p.ID == m.ID {
			bound = p.compiled
		}
		who.Session = append(who.Session, bound)
	}
	return who
}
