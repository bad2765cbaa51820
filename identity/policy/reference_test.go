package policy

import (
	"encoding/json"
	"fmt"
	"math/big"
	"net"
	"slices"
	"strings"
	"time"
)

// This file is an independent, slow implementation of the rules in the IAM User Guide. It parses
// the JSON on every request, matches wildcards with dynamic programming, and compares numbers as
// big rationals.

// rawPolicies holds the source documents of a Policies value.
type rawPolicies struct {
	identity, session                []string
	bucket                           string
	acl, restrict, rootAccessRemoved bool
	public                           bool
}

func referenceEvaluate(r *Request, w *rawPolicies) Effect {
	var identity, session []refStatement
	for _, d := range w.identity {
		identity = append(identity, refParse(d)...)
	}
	for _, d := range w.session {
		session = append(session, refParse(d)...)
	}
	bucket := refParse(w.bucket)
	c := refContext(r)

	// Step 1: check for explicit denies.
	for _, s := range append(append([]refStatement{}, identity...), session...) {
		if s.Effect == "Deny" && s.applies(r, c) {
			return ExplicitDeny
		}
	}
	ownRoot := r.Principal.Type == Root && r.Principal.Account == r.Resource.BucketOwner
	repairs := ownRoot && !w.rootAccessRemoved && strings.Contains(" s3:getbucketpolicy s3:putbucketpolicy s3:deletebucketpolicy ", " "+strings.ToLower(r.Action)+" ")
	for _, s := range bucket {
		if s.Effect == "Deny" && !repairs && s.matchPrincipal(r) != "" && s.applies(r, c) {
			return ExplicitDeny
		}
	}

	// Step 2: check for allows.
	owner := r.Resource.BucketOwner
	if r.Resource.ObjectOwner != "" {
		owner = r.Resource.ObjectOwner
	}
	allowedAs := map[string]bool{} // how the bucket policy's Allow statements match the principal
	for _, s := range bucket {
		if s.Effect == "Allow" && s.applies(r, c) {
			allowedAs[s.matchPrincipal(r)] = true
		}
	}
	delete(allowedAs, "")
	crossAccount := r.Principal.Type == Anonymous || r.Principal.Account != r.Resource.BucketOwner
	if r.Resource.BucketOwner == "" || owner != r.Resource.BucketOwner || w.restrict && w.public && crossAccount {
		allowedAs = nil
	}
	identityAllows := r.Principal.Type == Root
	for _, s := range identity {
		identityAllows = identityAllows || s.Effect == "Allow" && s.applies(r, c)
	}
	sessionAllows := len(w.session) == 0
	for _, s := range session {
		sessionAllows = sessionAllows || s.Effect == "Allow" && s.applies(r, c)
	}
	allowed := false
	switch {
	case r.Principal.Type == Anonymous:
		allowed = len(allowedAs) > 0 || w.acl
	case owner == "" || owner == r.Principal.Account:
		allowed = sessionAllows && (identityAllows || allowedAs["entity"]) || allowedAs["session"]
	default:
		allowed = sessionAllows && identityAllows && (len(allowedAs) > 0 || w.acl)
	}
	if allowed {
		return Allow
	}
	return ImplicitDeny
}

type refStatement struct {
	Effect                  string
	Principal, NotPrincipal any
	Action, NotAction       any
	Resource, NotResource   any
	Condition               map[string]map[string]any
	variables               bool
}

func refParse(doc string) []refStatement {
	if doc == "" {
		return nil
	}
	var d struct {
		Version   string
		Statement json.RawMessage
	}
	var many []refStatement
	err := json.Unmarshal([]byte(doc), &d)
	if err == nil && d.Statement[0] == '{' {
		d.Statement = []byte("[" + string(d.Statement) + "]")
	}
	if err == nil {
		err = json.Unmarshal(d.Statement, &many)
	}
	if err != nil {
		panic(err)
	}
	for i := range many {
		many[i].variables = d.Version == "2012-10-17"
	}
	return many
}

func refList(v any) []string {
	switch v := v.(type) {
	case nil:
		return nil
	case []any:
		var all []string
		for _, i := range v {
			all = append(all, refList(i)...)
		}
		return all
	case float64:
		return []string{strings.TrimSuffix(strings.TrimRight(fmt.Sprintf("%.6f", v), "0"), ".")}
	}
	return []string{fmt.Sprint(v)}
}

// refContext returns all condition keys of the request, including derived ones.
func refContext(r *Request) map[string][]string {
	c := map[string][]string{}
	for k, v := range r.Keys {
		c[k] = v
	}
	for _, k := range []string{"aws:currenttime", "aws:epochtime", "aws:principalaccount", "aws:principalarn", "aws:principaltype",
		"aws:resourceaccount", "aws:userid", "aws:username", "s3:resourceaccount"} {
		delete(c, k)
	}
	p := r.Principal
	c["aws:principaltype"] = []string{[]string{"Anonymous", "Account", "User", "AssumedRole"}[p.Type]}
	c["aws:userid"] = []string{"anonymous"}
	if p.Type != Anonymous {
		c["aws:userid"] = []string{p.ID}
		c["aws:principalaccount"] = []string{p.Account}
		c["aws:principalarn"] = []string{p.ARN}
	}
	if p.Type == User {
		c["aws:username"] = []string{p.Name}
	}
	if r.Resource.BucketOwner != "" {
		c["aws:resourceaccount"], c["s3:resourceaccount"] = []string{r.Resource.BucketOwner}, []string{r.Resource.BucketOwner}
	}
	c["aws:currenttime"] = []string{r.Time.Format(time.RFC3339)}
	c["aws:epochtime"] = []string{fmt.Sprint(r.Time.Unix())}
	return c
}

// matchPrincipal returns how a bucket policy statement matches the principal: "session", "entity",
// "account" or "".
func (s refStatement) matchPrincipal(r *Request) string {
	p := r.Principal
	if s.NotPrincipal != nil {
		for _, n := range refPrincipals(s.NotPrincipal) {
			if n == "*" || p.Type != Anonymous && (n == p.ARN || n == p.SessionARN) || p.Type == Root && (n == p.Account || n == "canonical:"+p.CanonicalID) {
				return ""
			}
		}
		return "entity"
	}
	found := map[string]bool{}
	for _, n := range refPrincipals(s.Principal) {
		found["entity"] = found["entity"] || n == "*"
		if p.Type != Anonymous {
			found["entity"] = found["entity"] || n == p.ARN || p.Type == Root && (n == p.Account || n == "canonical:"+p.CanonicalID)
			found["session"] = found["session"] || n == p.SessionARN
			found["account"] = found["account"] || n == p.Account || n == "arn:aws:iam::"+p.Account+":root" || n == "canonical:"+p.CanonicalID
		}
	}
	if found["entity"] && refPrincipals(s.Principal)[0] == "*" {
		return "entity"
	}
	for _, how := range []string{"session", "entity", "account"} {
		if found[how] {
			return how
		}
	}
	return ""
}

func refPrincipals(v any) []string {
	if m, ok := v.(map[string]any); ok {
		all := refList(m["AWS"])
		for _, c := range refList(m["CanonicalUser"]) {
			all = append(all, "canonical:"+c)
		}
		for _, n := range all { // "*" takes precedence over other principals
			if n == "*" {
				return []string{"*"}
			}
		}
		return all
	}
	return []string{"*"}
}

// applies reports whether the action, the resource and all conditions match.
func (s refStatement) applies(r *Request, c map[string][]string) bool {
	listed := func(list any) bool {
		for _, a := range refList(list) {
			if refGlob(refPattern(strings.ToLower(a), true), strings.ToLower(r.Action)) {
				return true
			}
		}
		return false
	}
	if s.NotAction != nil && listed(s.NotAction) || s.NotAction == nil && !listed(s.Action) {
		return false
	}
	if !s.matchesResource(r, c) {
		return false
	}
	for operator, keys := range s.Condition {
		for key, values := range keys {
			if key == "aws:SourceIp" && slices.Contains(c["aws:sourceip"], "x") { // not an address
				if s.Effect == "Allow" {
					return false
				}
				continue
			}
			if !refCondition(operator, c[strings.ToLower(key)], refList(values), s.variables, c) {
				return false
			}
		}
	}
	return true
}

func (s refStatement) matchesResource(r *Request, c map[string][]string) bool {
	arn := r.Resource.ARN
	if arn == "" {
		arn = "arn:aws:s3:::*"
		if r.Resource.Bucket != "" {
			arn = "arn:aws:s3:::" + r.Resource.Bucket
		}
		if r.Resource.Key != "" {
			arn += "/" + r.Resource.Key
		}
	}
	list := s.Resource
	if s.NotResource != nil {
		list = s.NotResource
	}
	named, lost := false, false
	for _, text := range refList(list) {
		if text == "*" {
			named = true
			continue
		}
		pattern, have := strings.SplitN(text, ":", 6), strings.SplitN(arn, ":", 6)
		all := true
		for i := range 5 {
			all = all && refGlob(refPattern(pattern[i], true), have[i])
		}
		last, ok := refExpand(pattern[5], true, s.variables, c)
		lost = lost || !ok
		named = named || all && ok && refGlob(last, have[5])
	}
	if s.NotResource != nil {
		return !named && !(lost && s.Effect == "Allow")
	}
	return named
}

func refCondition(operator string, have, values []string, variables bool, c map[string][]string) bool {
	set := ""
	if i := strings.Index(operator, ":"); i > 0 {
		set, operator = operator[:i], operator[i+1:]
	}
	missing := len(have) == 0
	if operator == "Null" {
		for _, v := range values {
			if strings.EqualFold(v, "true") == missing {
				return true
			}
		}
		return false
	}
	optional := strings.HasSuffix(operator, "IfExists")
	operator = strings.TrimSuffix(operator, "IfExists")
	negated := strings.Contains(operator, "Not")
	operator = strings.Replace(operator, "Not", "", 1)
	if missing && optional && set != "ForAnyValue" {
		return true
	}
	fulfilled := 0 // number of request values that satisfy the operator, including its negation
	for _, h := range have {
		match := false
		for _, v := range values {
			match = match || refCompare(operator, h, v, variables, c)
		}
		if match != negated {
			fulfilled++
		}
	}
	switch {
	case set == "ForAllValues":
		return fulfilled == len(have)
	case set == "ForAnyValue":
		return fulfilled > 0
	case negated:
		return fulfilled == len(have)
	}
	return fulfilled > 0
}

func refCompare(operator, have, want string, variables bool, c map[string][]string) bool {
	switch operator {
	case "StringEquals", "StringLike":
		p, ok := refExpand(want, operator == "StringLike", variables, c)
		return ok && refGlob(p, have)
	case "StringEqualsIgnoreCase":
		p, ok := refExpand(want, false, variables, c)
		text := ""
		for _, r := range p {
			text += string(r.char)
		}
		return ok && strings.EqualFold(text, have)
	case "Bool":
		return strings.EqualFold(have, want)
	case "BinaryEquals":
		return have == want
	case "IpAddress":
		ip := net.ParseIP(have)
		if _, network, err := net.ParseCIDR(want); err == nil {
			return ip != nil && network.Contains(ip)
		}
		return ip != nil && ip.Equal(net.ParseIP(want))
	case "ArnEquals", "ArnLike":
		h, w := strings.SplitN(have, ":", 6), strings.SplitN(strings.ReplaceAll(want, "${aws:", "${aws;"), ":", 6)
		if len(h) < 6 || h[0] != "arn" {
			return false
		}
		for i := 0; want != "*" && i < 6; i++ {
			p, ok := refExpand(strings.ReplaceAll(w[i], "${aws;", "${aws:"), true, variables, c)
			if !ok || !refGlob(p, h[i]) {
				return false
			}
		}
		return true
	}
	a, okA := refNumber(have, strings.HasPrefix(operator, "Date"))
	b, okB := refNumber(want, strings.HasPrefix(operator, "Date"))
	if !okA || !okB {
		return false
	}
	switch d := a.Cmp(b); strings.TrimPrefix(strings.TrimPrefix(operator, "Numeric"), "Date") {
	case "Equals":
		return d == 0
	case "LessThan":
		return d < 0
	case "LessThanEquals":
		return d <= 0
	case "GreaterThan":
		return d > 0
	case "GreaterThanEquals":
		return d >= 0
	}
	panic(operator)
}

func refNumber(s string, date bool) (*big.Rat, bool) {
	if date {
		for _, form := range []string{time.RFC3339Nano, "2006-01-02T15:04Z07:00", time.DateOnly, "2006-01", "2006"} {
			if t, err := time.Parse(form, s); err == nil {
				return big.NewRat(t.UnixNano(), 1e9), true
			}
		}
	}
	if s == "" || strings.Trim(s, "+-.0123456789") != "" {
		return nil, false
	}
	return new(big.Rat).SetString(s)
}

// refRune is a character of a pattern. wild is set for the wildcards * and ?.
type refRune struct {
	char rune
	wild bool
}

func refPattern(text string, wildcards bool) []refRune {
	var all []refRune
	for _, c := range text {
		all = append(all, refRune{c, wildcards && (c == '*' || c == '?')})
	}
	return all
}

// refExpand replaces variables with their values.
func refExpand(text string, wildcards, variables bool, c map[string][]string) ([]refRune, bool) {
	front, rest, found := strings.Cut(text, "${")
	if !variables || !found {
		return refPattern(text, wildcards), true
	}
	name, rest, _ := strings.Cut(rest, "}")
	value := name
	if name != "*" && name != "?" && name != "$" {
		key, fallback, hasFallback := strings.Cut(name, ",")
		switch values := c[strings.ToLower(strings.TrimSpace(key))]; {
		case len(values) == 1:
			value = values[0]
		case len(values) == 0 && hasFallback:
			value = strings.Trim(strings.TrimSpace(fallback), "'")
		default:
			return nil, false
		}
	}
	after, ok := refExpand(rest, wildcards, variables, c)
	return append(append(refPattern(front, wildcards), refPattern(value, false)...), after...), ok
}

// refGlob matches by dynamic programming. fits[i] reports whether the pattern so far matches the
// first i characters.
func refGlob(pattern []refRune, text string) bool {
	t := []rune(text)
	fits := make([]bool, len(t)+1)
	fits[0] = true
	for _, p := range pattern {
		next := make([]bool, len(t)+1)
		for i := range next {
			switch {
			case p.wild && p.char == '*':
				next[i] = fits[i] || i > 0 && next[i-1]
			case i > 0:
				next[i] = fits[i-1] && (p.wild || p.char == t[i-1])
			}
		}
		fits = next
	}
	return fits[len(t)]
}
