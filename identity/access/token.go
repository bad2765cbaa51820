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

// A session's credentials are kept by nobody but who has them. The session token holds all of them:
//
//	base64url, without padding, of a box (see secrets.go) of claims as JSON, bound to the access key
//
// A user or role that is deleted ends its sessions; what they may do follows its policies. A session that somebody
// made of the own access key ends with that, or whoever had a key for a moment could keep it for a day and a half.

const (
	sessionKeyLen = len(prefixSession) + idLetters
	maxToken      = 8 << 10 // bytes as text: what package sigv4 takes
)

// claims are what a token says.
type claims struct {
	Key     string       `json:"key"`
	Secret  string       `json:"secret"`
	Account string       `json:"account"`
	Entity  string       `json:"entity,omitempty"` // unique ID of a user or role; "" is the account's root
	Of      string       `json:"of,omitempty"`     // the access key that a user's or root's session was made with
	Mark    []byte       `json:"mark,omitempty"`   // of that key's secret; a session without one has ended
	Name    string       `json:"name,omitempty"`   // of a role's session
	Policy  string       `json:"policy,omitempty"`
	Managed []Attachment `json:"managed,omitempty"`
	Tags    []Tag        `json:"tags,omitempty"`
	Issued  int64        `json:"issued"` // Unix seconds
	Expires int64        `json:"expires"`
	Ends    int64        `json:"ends,omitempty"` // as Identity.Ends, of a role's session
	Padding string       `json:"padding,omitempty"`
	Web     *web         `json:"web,omitempty"`    // of a session made with the token of an identity provider
	Lineage Lineage      `json:"lineage,omitzero"` // releases up to 0.3.0 ignore it

	outlivesKey bool // set for a Reference, which stays valid after the key in Of is rotated
}

// bound is what the claims are sealed for. A version that does not know Web cannot open the token: it would pass over denials that go by it, and
// take a session without a role for the root's.
func (c *claims) bound() string {
	if c.Web == nil {
		return c.Key
	}
	return c.Key + webBound
}

const webBound = "\nweb"

// maxRootSession is the longest life of a session of an account's root.
const maxRootSession = 36 * time.Hour

// limitRootSession shortens a session of a root to maxRootSession. It also applies to tokens that
// are read, because release 0.3.0 issues them for up to a week.
func (c *claims) limitRootSession() {
	if c.Entity == "" && c.Web == nil {
		c.Expires = min(c.Expires, c.Issued+int64(maxRootSession/time.Second))
	}
}

// Session is a session that was made, with its credentials.
type Session struct {
	sigv4.Credentials
	Expires time.Time
	Packed  int // percent of the space for policies and tags that is in use
	// ARN and ID of a session without a role; "" for others.
	ARN, ID string
}

// Terms are what a session is made with.
type Terms struct {
	Name       string // of a role's session
	Policy     string // a session policy, "" for none
	PolicyARNs []string
	Tags       []Tag
	Duration   time.Duration
	Ends       time.Time // of who makes the session, as Identity.Ends
	NotAfter   time.Time // expiry of the session that makes this one; zero for none
	MinToken   int       // bytes of the session token; it is padded to that
	// Bearer of a provider's token who assumes the role; nil: somebody with credentials.
	Bearer *Bearer
	// Lineage is where the session comes from. It is taken from Bearer if that is set.
	Lineage Lineage

	web *web
}

func isSession(accessKey string) bool {
	return len(accessKey) == sessionKeyLen && strings.HasPrefix(accessKey, prefixSession)
}

// maxSessionPolicies is how many managed policies may bound a session.
const maxSessionPolicies = 10

// SessionOf makes a session of a user or of an account's root, who signs with accessKey. Of the Terms it takes Duration and
// MinToken, and the policies: they bound it to less than its maker may do.
func (s *Store) SessionOf(ctx context.Context, who *Identity, accessKey string, t Terms) (Session, error) {
	if len(who.Session) > 0 && (t.Policy != "" || len(t.PolicyARNs) > 0) { // one would allow what the other does not
		return Session{}, refuse(CodeValidation, "The access key has a policy of its own, so its sessions cannot have another. Use a key without one.")
	}
	c := claims{Account: who.Account.ID, Of: accessKey, Mark: who.mark}
	if who.Type == policy.User {
		c.Entity = who.ID
	}
	return s.sessionFor(ctx, c, Terms{Policy: t.Policy, PolicyARNs: t.PolicyARNs, Duration: t.Duration, Ends: who.Ends, MinToken: t.MinToken})
}

// SessionFor makes a session of a role; that the caller may assume it is decided already.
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

// sessionFor makes a session of the account, and the role if there is one, that c has.
func (s *Store) sessionFor(ctx context.Context, c claims, t Terms) (Session, error) {
	c.Name, c.Tags, c.Web, c.Lineage = t.Name, t.Tags, t.web, t.Lineage
	if err := checkTags(t.Tags); err != nil {
		return Session{}, err
	}
	if t.Policy != "" {
		if _, err := policy.Compile([]byte(t.Policy), policy.Rules{Kind: policy.Session}); err != nil {
			return Session{}, err
		}
		c.Policy = string(policy.Compact([]byte(t.Policy))) // white space must not fill the token
	}
	if len(t.PolicyARNs) > maxSessionPolicies {
		return Session{}, refuse(CodePackedPolicyTooLarge, "At most %d managed policies may bound a session.", maxSessionPolicies)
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

// issue creates a session that lasts for d, or until the earliest deadline that is not zero.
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
		return out, fmt.Errorf("access: encode a session: %w", err)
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
		return out, refuse(CodePackedPolicyTooLarge, "The session's policies and tags take more than fits into its token.")
	}
	out.Credentials = sigv4.Credentials{AccessKey: c.Key, SecretKey: c.Secret, SessionToken: token}
	out.Expires, out.Packed = time.Unix(c.Expires, 0).UTC(), 100*len(token)/maxToken
	return out, nil
}

// readToken opens a token.
func (s *Store) readToken(accessKey, token string) (c claims, ok bool) {
	if len(token) > maxToken {
		return c, false
	}
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(token)
	if err != nil || strings.ContainsAny(token, "\r\n") { // which the decoder passes over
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

// purposeTokens separates the keys of tokens, and of the marks in them, from other keys.
const purposeTokens = "session-tokens"

// tokenBoxes are what tokens are sealed in: the first is for new ones.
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

// open finds the credentials and the identity that a token stands for. Without one the key is unknown.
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

// keyHolds reports whether the key that a session was made with still works, with the secret that it had.
func (s *Store) keyHolds(n *snapshot, c *claims) bool {
	if c.Of == s.cfg.Root.User {
		return c.Account == s.root.Account.ID && c.Entity == "" && bytes.Equal(c.Mark, s.root.mark)
	}
	k, ok := n.tables[tableKeys].docs[c.Of].value.(*Key)
	return ok && k.Account == c.Account && k.User == c.Entity && bytes.Equal(c.Mark, k.mark) && k.works(s.cfg.Now())
}

// sessionIdentity is who a session is of; nil if the account, user or role is gone, or the key that made it.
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
		if len(k.limits) > 0 && (c.Policy != "" || len(c.Managed) > 0) { // the key got its policy later: see SessionOf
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
	// A role's sessions are revoked by a denial of those that were made before. Only sessions have these keys, as on AWS.
	who.Tags["aws:tokenissuetime"] = []string{time.Unix(c.Issued, 0).UTC().Format(time.RFC3339)}
	who.Tags["aws:multifactorauthpresent"] = []string{"false"}
	if c.Policy != "" {
		who.Session = append(who.Session, compiled(s.cfg.Logger, c.Policy, policy.Rules{Kind: policy.Session, Name: "session"}))
	}
	for _, m := range c.Managed {
		bound := policy.DenyAll(policy.Session, m.ARN) // the policy is gone
		if p, err := n.managed(c.Account, m.ARN); err == nil && p.ID == m.ID {
			bound = p.compiled
		}
		who.Session = append(who.Session, bound)
	}
	return who
}
