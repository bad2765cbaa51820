package policy

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"
)

var errVariable = errors.New("malformed policy variable")

// token is a literal, wildcard or variable in a pattern.
type token struct {
	kind tokenKind
	text string // the literal text, or a variable's default
	key  string // a variable's condition key, in lower case
	// hasDefault reports whether the variable has a default value, which may be the empty string.
	hasDefault bool
}

type tokenKind uint8

const (
	literal  tokenKind = iota
	anyRun             // * matches any number of characters, including / and :
	anyOne             // ? matches one character
	variable           // ${…}
)

// pattern is a compiled string that may contain wildcards and variables.
type pattern struct {
	tokens  []token
	dynamic bool // whether the pattern has variables
}

// parsePattern compiles text into a pattern. If allowWildcards is false, "*" and "?" are literal
// characters. If allowVariables is false, as in policy version 2008-10-17, "${" is literal text.
func parsePattern(text string, allowWildcards, allowVariables bool) (pattern, error) {
	var p pattern
	for text != "" {
		if allowVariables && strings.HasPrefix(text, "${") {
			t, rest, err := parseVariable(text)
			if err != nil {
				return pattern{}, err
			}
			p.appendToken(t)
			text = rest
			continue
		}
		if allowWildcards && (text[0] == '*' || text[0] == '?') {
			kind := anyOne
			if text[0] == '*' {
				kind = anyRun
			}
			p.appendToken(token{kind: kind})
			text = text[1:]
			continue
		}
		n := 1
		for n < len(text) && !(allowWildcards && (text[n] == '*' || text[n] == '?')) && !(allowVariables && strings.HasPrefix(text[n:], "${")) {
			n++
		}
		p.appendToken(token{kind: literal, text: text[:n]})
		text = text[n:]
	}
	return p, nil
}

// appendToken appends t to the pattern, merging adjacent literals and adjacent stars.
func (p *pattern) appendToken(t token) {
	n := len(p.tokens)
	switch {
	case t.kind == literal && n > 0 && p.tokens[n-1].kind == literal:
		p.tokens[n-1].text += t.text
		return
	case t.kind == anyRun && n > 0 && p.tokens[n-1].kind == anyRun:
		return
	case t.kind == variable:
		p.dynamic = true
	}
	p.tokens = append(p.tokens, t)
}

// parseVariable parses ${key}, ${key, 'default'}, ${*}, ${?} or ${$} at the start of text, and
// returns the remaining text.
func parseVariable(text string) (token, string, error) {
	end := strings.IndexByte(text, '}')
	if end < 0 {
		return token{}, "", errVariable
	}
	body, rest := text[2:end], text[end+1:]
	if body == "*" || body == "?" || body == "$" {
		return token{kind: literal, text: body}, rest, nil
	}
	name, fallback, hasDefault := strings.Cut(body, ",")
	name = strings.TrimSpace(name)
	if name == "" || strings.ContainsAny(name, "${'*?") || !strings.Contains(name, ":") {
		return token{}, "", errVariable
	}
	if hasDefault {
		fallback = strings.TrimSpace(fallback)
		if len(fallback) < 2 || fallback[0] != '\'' || fallback[len(fallback)-1] != '\'' {
			return token{}, "", errVariable
		}
		if fallback = fallback[1 : len(fallback)-1]; strings.ContainsAny(fallback, "'${") {
			return token{}, "", errVariable
		}
	}
	return token{kind: variable, key: strings.ToLower(name), text: fallback, hasDefault: hasDefault}, rest, nil
}

// variableKeys returns the condition keys that the patterns use as variables.
func variableKeys(patterns ...pattern) (keys []string) {
	for _, p := range patterns {
		for _, t := range p.tokens {
			if t.kind == variable {
				keys = append(keys, t.key)
			}
		}
	}
	return keys
}

// isLiteral reports whether the pattern has no wildcards or variables.
func (p pattern) isLiteral() bool {
	return !slices.ContainsFunc(p.tokens, func(t token) bool { return t.kind != literal })
}

// matches reports whether the pattern matches the entire text, using the variable values in e. If a
// variable has no value, both match and resolved are false.
func (p pattern) matches(e *env, text string) (match, resolved bool) {
	if !p.dynamic {
		return matchTokens(p.tokens, text), true
	}
	var buf [16]token
	tokens, ok := e.expandVariables(p.tokens, buf[:0])
	return ok && matchTokens(tokens, text), ok
}

// expandVariables appends tokens to buf, replacing variables with their values. Wildcard characters
// in a value are treated as literals.
func (e *env) expandVariables(tokens, buf []token) ([]token, bool) {
	for _, t := range tokens {
		if t.kind == variable {
			switch values := e.lookupKey(t.key); {
			case takesValueFrom(t.key, e.hiddenVariables...):
				return nil, false
			case len(values) == 1:
				t = token{kind: literal, text: values[0]}
			case len(values) == 0 && t.hasDefault:
				t = token{kind: literal, text: t.text}
			default:
				return nil, false
			}
		}
		buf = append(buf, t)
	}
	return buf, true
}

// matchTokens reports whether the tokens match the entire text. The tokens before the first "*"
// must match a prefix of text, and the tokens after the last "*" must match a suffix. Each sequence
// of tokens between two stars is matched as early as possible. This leaves the most text for the
// remaining tokens, so no backtracking is needed.
func matchTokens(tokens []token, text string) bool {
	first := indexStar(tokens)
	if first < 0 {
		n, ok := matchPrefix(tokens, text)
		return ok && n == len(text)
	}
	n, ok := matchPrefix(tokens[:first], text)
	if !ok {
		return false
	}
	text, tokens = text[n:], tokens[first+1:]
	for {
		next := indexStar(tokens)
		if next < 0 {
			return matchSuffix(tokens, text)
		}
		if n, ok = findRun(tokens[:next], text); !ok {
			return false
		}
		text, tokens = text[n:], tokens[next+1:]
	}
}

func indexStar(tokens []token) int {
	for i := range tokens {
		if tokens[i].kind == anyRun {
			return i
		}
	}
	return -1
}

// matchPrefix matches a sequence of tokens against the start of text, and returns the number of
// bytes matched. The sequence must not contain a "*" wildcard.
func matchPrefix(run []token, text string) (n int, ok bool) {
	for i := range run {
		if run[i].kind == literal {
			if !strings.HasPrefix(text[n:], run[i].text) {
				return 0, false
			}
			n += len(run[i].text)
			continue
		}
		_, w := utf8.DecodeRuneInString(text[n:])
		if w == 0 {
			return 0, false
		}
		n += w
	}
	return n, true
}

// matchSuffix reports whether a sequence of tokens matches the end of text. The sequence must not
// contain a "*" wildcard.
func matchSuffix(run []token, text string) bool {
	for i := len(run) - 1; i >= 0; i-- {
		if run[i].kind == literal {
			var ok bool
			if text, ok = strings.CutSuffix(text, run[i].text); !ok {
				return false
			}
			continue
		}
		_, w := utf8.DecodeLastRuneInString(text)
		if w == 0 {
			return false
		}
		text = text[:len(text)-w]
	}
	return true
}

// findRun finds the first match of a run of tokens in text, and returns the offset at which the
// match ends.
func findRun(run []token, text string) (n int, ok bool) {
	if len(run) == 0 {
		return 0, true
	}
	for at := 0; at <= len(text); {
		if run[0].kind == literal {
			i := strings.Index(text[at:], run[0].text)
			if i < 0 {
				return 0, false
			}
			at += i
		}
		if n, ok := matchPrefix(run, text[at:]); ok {
			return at + n, true
		}
		_, w := utf8.DecodeRuneInString(text[at:])
		at += max(w, 1)
	}
	return 0, false
}

// canMatchPrefix reports whether the pattern can match a string that starts with prefix, assuming
// that its variables can have any value.
func (p pattern) canMatchPrefix(prefix string) bool {
	for _, t := range p.tokens {
		switch t.kind {
		case anyRun, variable:
			return true
		case anyOne:
			_, w := utf8.DecodeRuneInString(prefix)
			prefix = prefix[w:]
		case literal:
			if len(t.text) >= len(prefix) {
				return strings.HasPrefix(t.text, prefix)
			}
			var ok bool
			if prefix, ok = strings.CutPrefix(prefix, t.text); !ok {
				return false
			}
		}
		if prefix == "" {
			return true
		}
	}
	return prefix == ""
}

// canMatch reports whether the pattern can match text, assuming that its variables can have any
// value.
func (p pattern) canMatch(text string) bool {
	if !p.dynamic {
		return matchTokens(p.tokens, text)
	}
	tokens := make([]token, 0, len(p.tokens))
	for _, t := range p.tokens {
		if t.kind == variable {
			t = token{kind: anyRun}
		}
		tokens = append(tokens, t)
	}
	return matchTokens(tokens, text)
}
