package policy

import "strconv"

// String formats the policy as one line of JSON, with the elements in the order of AWS's grammar.
// Compiling the result with the same rules yields an equivalent policy, whose String method returns
// the same text.
func (p *Policy) String() string {
	b := []byte{'{'}
	if p.version != "" {
		b = append(appendString(append(b, `"Version":`...), p.version), ',')
	}
	if p.id != "" {
		b = append(appendString(append(b, `"Id":`...), p.id), ',')
	}
	b = append(b, `"Statement":[`...)
	for i := range p.statements {
		if i > 0 {
			b = append(b, ',')
		}
		b = p.statements[i].appendJSON(b)
	}
	return string(append(b, "]}"...))
}

func (s *statement) appendJSON(b []byte) []byte {
	b = append(b, '{')
	if s.sid != "" {
		b = append(appendString(append(b, `"Sid":`...), s.sid), ',')
	}
	b = append(b, `"Effect":"Deny"`...)
	if s.allow {
		b = append(b[:len(b)-len(`"Deny"`)], `"Allow"`...)
	}
	if s.principals != nil {
		b = s.principals.appendJSON(b)
	}
	texts := make([]string, 0, len(s.actions))
	for i := range s.actions {
		texts = append(texts, s.actions[i].text)
	}
	b = appendList(appendName(b, "Action", s.notAction), texts)
	if !s.anyResource {
		texts = texts[:0]
		for i := range s.resources {
			texts = append(texts, s.resources[i].text)
		}
		b = appendList(appendName(b, "Resource", s.notResource), texts)
	}
	if s.hasCondition {
		b = s.appendConditions(append(b, `,"Condition":`...))
	}
	return append(b, '}')
}

// appendJSON appends the Principal or NotPrincipal element, grouping entries by principal type.
func (pr *principals) appendJSON(b []byte) []byte {
	b = appendName(b, "Principal", pr.negated)
	if pr.entries[0].provider == "" {
		return append(b, `"*"`...)
	}
	b = append(b, '{')
	for i := 0; i < len(pr.entries); {
		provider := pr.entries[i].provider
		if i > 0 {
			b = append(b, ',')
		}
		var names []string
		for ; i < len(pr.entries) && pr.entries[i].provider == provider; i++ {
			names = append(names, pr.entries[i].name)
		}
		b = appendList(append(appendString(b, provider), ':'), names)
	}
	return append(b, '}')
}

// appendConditions appends the conditions in their original order, grouped by operator.
func (s *statement) appendConditions(b []byte) []byte {
	b = append(b, '{')
	for i := 0; i < len(s.conditions); {
		operator := s.conditions[i].operatorText
		if i > 0 {
			b = append(b, ',')
		}
		b = append(appendString(b, operator), ":{"...)
		for first := i; i < len(s.conditions) && s.conditions[i].operatorText == operator; i++ {
			if i > first {
				b = append(b, ',')
			}
			c := &s.conditions[i]
			texts := make([]string, 0, len(c.values))
			for j := range c.values {
				texts = append(texts, c.values[j].text)
			}
			b = appendList(append(appendString(b, c.keyText), ':'), texts)
		}
		b = append(b, '}')
	}
	return append(b, '}')
}

func appendName(b []byte, name string, negated bool) []byte {
	b = append(b, `,"`...)
	if negated {
		b = append(b, "Not"...)
	}
	return append(append(b, name...), `":`...)
}

// appendList appends values to b as JSON. It writes a string if there is exactly one value, and an
// array otherwise.
func appendList(b []byte, values []string) []byte {
	if len(values) == 1 {
		return appendString(b, values[0])
	}
	b = append(b, '[')
	for i, t := range values {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendString(b, t)
	}
	return append(b, ']')
}

// appendString appends s as a JSON string, with minimal escaping.
func appendString(b []byte, s string) []byte {
	b = append(b, '"')
	for i := range len(s) {
		switch c := s[i]; {
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		case c < 0x20:
			b = append(b, `\u00`...)
			if c < 0x10 {
				b = append(b, '0')
			}
			b = strconv.AppendUint(b, uint64(c), 16)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
