package policy

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Compile parses and validates a policy document. If the document is invalid, it returns an *Error
// with AWS's code and message.
func Compile(doc []byte, rules Rules) (*Policy, error) {
	switch rules.Dialect = cmp.Or(rules.Dialect, AWS); rules.Dialect {
	case AWS, MinIO:
		return compileMeaning(doc, rules)
	case Both:
		return compileBoth(doc, rules)
	}
	return nil, rules.newError(faultSyntax, "", "the dialect must be aws, minio or both, but is "+quoted(string(rules.Dialect)))
}

// compileMeaning compiles one meaning of a document: MinIO's in the dialect MinIO, or else AWS's.
func compileMeaning(doc []byte, rules Rules) (*Policy, error) {
	if len(doc) > MaxRaw {
		return nil, rules.errTooLong(int64(len(doc)))
	}
	trimmed := bytes.TrimLeft(doc, " \t\r\n")
	if len(trimmed) == 0 || trimmed[0] != '{' {
		return nil, rules.newError(faultNotJSON, "", describeStart(trimmed))
	}
	n, offset, err := parseJSON(trimmed)
	if err != nil {
		return nil, rules.newError(faultJSON, "", describeSyntaxError(doc, len(doc)-len(trimmed)+offset, err))
	}
	var compact bytes.Buffer
	if err := json.Compact(&compact, trimmed); err != nil {
		return nil, rules.newError(faultJSON, "", err.Error())
	}
	if compact.Len() > rules.sizeLimit() {
		return nil, rules.errTooLarge(rules.sizeLimit(), fmt.Sprintf("the document has %d bytes, excluding white space", compact.Len()))
	}
	p := &Policy{kind: rules.Kind, name: rules.Name, dialect: rules.Dialect, size: compact.Len()}
	statements, err := rules.parseDocument(p, n)
	if err != nil {
		return nil, err
	}
	if err := rules.parseStatements(p, statements); err != nil {
		return nil, err
	}
	p.public = p.isPublic()
	if n := p.countQuestionMarks(); n > maxQuestionMarks {
		return nil, rules.newError(faultTooMany, "", fmt.Sprintf("the document has %d ? wildcards, but the maximum is %d", n, maxQuestionMarks))
	}
	if rules.Dialect == MinIO {
		p.minio = p.statements
		p.anonymousOnly = p.kind == Bucket && !slices.ContainsFunc(p.statements, func(s statement) bool { return s.exceedsMinIO() })
	}
	p.keys = p.collectConditionKeys()
	for _, key := range p.keys {
		if hint := rules.unusableKeyHint(key); rules.Strict && hint != "" {
			return nil, rules.newError(faultSyntax, "", "the condition key "+quoted(findMinIOKey(baseKey(key)).spelling)+" is not supported: "+hint)
		}
	}
	return p, nil
}

// parseDocument parses the top-level elements of a policy and returns its statements as raw JSON
// nodes. The statements must be parsed afterward, because their meaning depends on the Version
// element, which may come last in the document.
func (r Rules) parseDocument(p *Policy, n node) ([]node, error) {
	var statements *node
	for i := range n.members {
		switch m := &n.members[i]; m.name {
		case "Version":
			if p.version = m.value.text; m.value.typ != jsonString || p.version != version2008 && p.version != version2012 {
				return nil, r.newError(faultVersion, m.value.text, "Version must be "+quoted(version2012)+" or "+quoted(version2008)+", but is "+m.value.describe())
			}
		case "Id":
			if p.id = m.value.text; m.value.typ != jsonString {
				return nil, r.newError(faultSyntax, m.name, "Id must be a string")
			}
		case "Statement":
			statements = &m.value
		default:
			return nil, r.newError(faultUnknown, m.name, "the allowed elements are Version, Id and Statement (case-sensitive), but the policy has "+quoted(m.name))
		}
	}
	switch {
	case statements == nil:
		return nil, r.newError(faultMissing, "Statement", r.missingStatementHint())
	case statements.typ == jsonObject:
		return []node{*statements}, nil
	case statements.typ != jsonArray:
		return nil, r.newError(faultSyntax, "Statement", "Statement must be an object or a list of objects")
	case len(statements.items) == 0 && r.Kind == Bucket:
		return nil, &Error{CodeMalformedPolicy, "Could not parse the policy: Statement is empty!", ""}
	case len(statements.items) == 0:
		return nil, r.newError(faultEmpty, "Statement", "Statement is empty")
	case len(statements.items) > MaxStatements:
		return nil, r.newError(faultTooMany, "", fmt.Sprintf("the document has %d statements, but the maximum is %d", len(statements.items), MaxStatements))
	}
	return statements.items, nil
}

// missingStatementHint returns the Error.Cause for a document without a Statement element. It
// returns "" for bucket policies, because S3's message already names the element.
func (r Rules) missingStatementHint() string {
	if r.Kind == Bucket {
		return ""
	}
	return "the document has no Statement"
}

func (r Rules) parseStatements(p *Policy, nodes []node) error {
	sids := map[string]bool{}
	for i, n := range nodes {
		s, err := r.parseStatement(n, p.version == version2012 || r.Dialect == MinIO)
		if err != nil {
			return withStatementLocation(err, i, s.sid)
		}
		// S3 accepts duplicate Sids and Sids with spaces, but IAM does not.
		if r.Kind != Bucket && s.sid != "" {
			if !isAlphanumeric(s.sid) {
				return withStatementLocation(r.newError(faultSid, s.sid, ""), i, s.sid)
			}
			if sids[s.sid] {
				return withStatementLocation(r.newError(faultDuplicateSid, s.sid, ""), i, s.sid)
			}
			sids[s.sid] = true
		}
		p.statements = append(p.statements, s)
	}
	return nil
}

// elements holds the elements of a statement. Missing elements are nil.
type elements struct {
	sid, effect, principal, notPrincipal, action, notAction, resource, notResource, condition *node
}

func (r Rules) parseElements(n node) (e elements, err error) {
	if n.typ != jsonObject {
		return e, r.newError(faultSyntax, "Statement", "a statement must be an object")
	}
	fields := map[string]**node{
		"Sid": &e.sid, "Effect": &e.effect, "Condition": &e.condition,
		"Principal": &e.principal, "NotPrincipal": &e.notPrincipal,
		"Action": &e.action, "NotAction": &e.notAction,
		"Resource": &e.resource, "NotResource": &e.notResource,
	}
	for i := range n.members {
		m := &n.members[i]
		if fields[m.name] == nil {
			return e, r.newError(faultUnknown, m.name, "unknown element "+quoted(m.name)+"; the allowed elements (case-sensitive) are Sid, Effect, "+
				"Principal, NotPrincipal, Action, NotAction, Resource, NotResource and Condition")
		}
		*fields[m.name] = &m.value
	}
	for name, both := range map[string]bool{"Principal": e.principal != nil && e.notPrincipal != nil, "Action": e.action != nil && e.notAction != nil,
		"Resource": e.resource != nil && e.notResource != nil} {
		if both {
			return e, r.newError(faultSyntax, "", "a statement cannot have both "+name+" and Not"+name)
		}
	}
	return e, nil
}

func (r Rules) parseStatement(n node, allowVariables bool) (s statement, err error) {
	e, err := r.parseElements(n)
	if err != nil {
		return s, err
	}
	s.minio = r.Dialect == MinIO
	if e.sid != nil {
		if s.sid = e.sid.text; e.sid.typ != jsonString {
			return s, r.newError(faultSyntax, "Sid", "Sid must be a string")
		}
	}
	if err := r.parseEffect(&s, e.effect); err != nil {
		return s, err
	}
	if err := r.parsePrincipalElement(&s, e.principal, e.notPrincipal); err != nil {
		return s, err
	}
	if err := r.parseActions(&s, e.action, e.notAction); err != nil {
		return s, err
	}
	if err := r.parseResources(&s, e.resource, e.notResource, allowVariables); err != nil {
		return s, err
	}
	if e.condition != nil {
		s.hasCondition = true
		if s.conditions, err = r.parseConditions(*e.condition, allowVariables); err != nil {
			return s, err
		}
	}
	switch {
	case r.Strict && r.Kind == Bucket:
		return s, r.validateApplicability(&s)
	case r.Strict && r.Kind == Trust:
		return s, r.validateFederated(&s)
	}
	return s, nil
}

func (r Rules) parseEffect(s *statement, n *node) error {
	switch {
	case n == nil:
		return r.newError(faultMissing, "Effect", "Effect is missing")
	case n.typ != jsonString:
		return r.newError(faultSyntax, "Effect", `Effect must be "Allow" or "Deny"`)
	case n.text != "Allow" && n.text != "Deny":
		return r.newError(faultEffect, n.text, `Effect must be "Allow" or "Deny" (case-sensitive), but is `+quoted(n.text))
	}
	s.allow = n.text == "Allow"
	return nil
}

// parsePrincipalElement parses Principal or NotPrincipal. Bucket and trust policies must have one
// of these elements, and other policies must have neither. NotPrincipal is valid only in a Deny
// statement. In an Allow statement it would grant access to everyone who is not listed.
func (r Rules) parsePrincipalElement(s *statement, principal, notPrincipal *node) (err error) {
	named := r.Kind == Bucket || r.Kind == Trust
	switch {
	case !named && (principal != nil || notPrincipal != nil):
		return &Error{CodeMalformedPolicyDocument, "Policy document should not specify a principal.", "Principal is only allowed in bucket policies and trust policies"}
	case !named:
		return nil
	case principal == nil && notPrincipal == nil:
		return r.newError(faultMissing, "Principal", "Principal is missing")
	case notPrincipal != nil && s.allow:
		return r.newError(faultPrincipal, quoted("NotPrincipal"), "NotPrincipal can only be used with Deny")
	case notPrincipal != nil:
		s.principals, err = r.parsePrincipals(*notPrincipal, true)
		return err
	}
	s.principals, err = r.parsePrincipals(*principal, false)
	return err
}

func (r Rules) parseActions(s *statement, actionNode, notActionNode *node) error {
	s.notAction = notActionNode != nil
	texts, err := r.parseList("Action", actionNode, notActionNode)
	if err != nil {
		return err
	}
	for _, text := range texts {
		a := action{text: text}
		a.pattern, _ = parsePattern(strings.ToLower(text), true, false) // cannot fail, because variables are disabled
		if err := r.validateAction(a); err != nil {
			return err
		}
		s.actions = append(s.actions, a)
	}
	return nil
}

func (r Rules) parseResources(s *statement, resourceNode, notResourceNode *node, allowVariables bool) error {
	if r.Kind == Trust {
		if resourceNode != nil || notResourceNode != nil {
			return &Error{CodeMalformedPolicyDocument, "Has prohibited field Resource", "a trust policy always applies to its own role"}
		}
		s.anyResource = true
		return nil
	}
	s.notResource = notResourceNode != nil
	texts, err := r.parseList("Resource", resourceNode, notResourceNode)
	if err != nil {
		return err
	}
	for _, text := range texts {
		one, err := r.parseResource(text, allowVariables)
		if err != nil {
			return err
		}
		s.resources = append(s.resources, one)
	}
	return nil
}

// parseList returns the strings of a required element, such as Action, or of its negated form.
func (r Rules) parseList(element string, n, negated *node) ([]string, error) {
	name := element
	if negated != nil {
		n, name = negated, "Not"+element
	}
	if n == nil {
		return nil, r.newError(faultMissing, element, element+" is missing")
	}
	texts, ok := n.texts(jsonString)
	switch {
	case !ok:
		return nil, r.newError(faultSyntax, name, name+" must be a string or a list of strings")
	case len(texts) == 0:
		return nil, r.newError(faultEmpty, element, name+" is empty")
	}
	return texts, nil
}
