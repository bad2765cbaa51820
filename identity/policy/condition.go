package policy

import (
	"encoding/base64"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// condition applies one operator to one condition key.
type condition struct {
	comparison
	set      setQualifier
	ifExists bool
	minio    bool   // whether the condition has MinIO's meaning
	key      string // in lower case
	values   []conditionValue
	reads    []string // condition keys that affect the result: the key field and any variables in the values

	operatorText, keyText string // as written in the document
}

// comparison describes a base condition operator, without the ForAllValues: or ForAnyValue: prefix
// and the IfExists suffix.
type comparison struct {
	class  valueClass
	order  ordering // for numbers and dates
	negate bool
}

type valueClass uint8

const (
	classString valueClass = iota
	classFold
	classLike
	classNumeric
	classDate
	classBool
	classBinary
	classAddress
	classARN
	classNull
)

// describe returns a description of the class's valid values, for error messages.
func (c valueClass) describe() string {
	switch c {
	case classNumeric:
		return "number"
	case classDate:
		return "date such as 2026-12-31T23:59:59Z"
	case classBool, classNull:
		return "Boolean (true or false)"
	case classBinary:
		return "base64 string"
	case classAddress:
		return "IP address or network such as 203.0.113.0/24"
	case classARN:
		return "ARN with six parts"
	}
	return "string with well-formed variables such as ${aws:username}"
}

type ordering uint8

const (
	equal ordering = iota
	less
	lessEqual
	greater
	greaterEqual
)

type setQualifier uint8

const (
	setNone setQualifier = iota
	setAll               // ForAllValues:
	setAny               // ForAnyValue:
)

// operators lists all condition operators, without the ForAllValues: and ForAnyValue: prefixes and
// the IfExists suffix.
var operators = map[string]comparison{
	"StringEquals":              {class: classString},
	"StringNotEquals":           {class: classString, negate: true},
	"StringEqualsIgnoreCase":    {class: classFold},
	"StringNotEqualsIgnoreCase": {class: classFold, negate: true},
	"StringLike":                {class: classLike},
	"StringNotLike":             {class: classLike, negate: true},
	"NumericEquals":             {class: classNumeric},
	"NumericNotEquals":          {class: classNumeric, negate: true},
	"NumericLessThan":           {class: classNumeric, order: less},
	"NumericLessThanEquals":     {class: classNumeric, order: lessEqual},
	"NumericGreaterThan":        {class: classNumeric, order: greater},
	"NumericGreaterThanEquals":  {class: classNumeric, order: greaterEqual},
	"DateEquals":                {class: classDate},
	"DateNotEquals":             {class: classDate, negate: true},
	"DateLessThan":              {class: classDate, order: less},
	"DateLessThanEquals":        {class: classDate, order: lessEqual},
	"DateGreaterThan":           {class: classDate, order: greater},
	"DateGreaterThanEquals":     {class: classDate, order: greaterEqual},
	"Bool":                      {class: classBool},
	"BinaryEquals":              {class: classBinary},
	"IpAddress":                 {class: classAddress},
	"NotIpAddress":              {class: classAddress, negate: true},
	"ArnEquals":                 {class: classARN},
	"ArnLike":                   {class: classARN},
	"ArnNotEquals":              {class: classARN, negate: true},
	"ArnNotLike":                {class: classARN, negate: true},
	"Null":                      {class: classNull},
}

// conditionValue is one value of a condition. Only one of its fields is set, depending on the type
// of value that the operator compares.
type conditionValue struct {
	text    string // as written in the document
	pattern pattern
	arn     []pattern // the six parts of an ARN; nil matches any ARN
	number  number
	time    time.Time
	boolean bool
	binary  []byte
	network netip.Prefix
}

// parseConditions compiles a Condition element.
func (r Rules) parseConditions(n node, allowVariables bool) ([]condition, error) {
	if n.typ != jsonObject {
		return nil, r.newError(faultSyntax, "Condition", "Condition must be an object whose keys are operators")
	}
	var all []condition
	for _, m := range n.members {
		c, ok := parseOperator(m.name)
		if !ok {
			return nil, r.newError(faultOperator, m.name, "Condition contains "+quoted(m.name)+", which is not a valid operator; names are case-sensitive, as in StringEquals")
		}
		if m.value.typ != jsonObject {
			return nil, r.newError(faultSyntax, m.name, "Condition, "+truncate(m.name)+": the value must be an object whose keys are condition keys")
		}
		seen := map[string]bool{}
		for _, k := range m.value.members {
			c := c
			c.key, c.keyText = strings.ToLower(k.name), k.name
			if seen[c.key] {
				return nil, r.newError(faultJSON, k.name, "Condition, "+m.name+": the key "+quoted(k.name)+" appears twice; condition keys are case-insensitive")
			}
			seen[c.key] = true
			if err := r.parseKey(&c, k.value); err != nil {
				return nil, err
			}
			if err := r.parseValues(&c, k.value, allowVariables); err != nil {
				return nil, err
			}
			all = append(all, c)
		}
	}
	return all, nil
}

// parseKey validates the key of a condition, and gives it the meaning of the dialect.
func (r Rules) parseKey(c *condition, values node) error {
	if r.Dialect == MinIO {
		if r.Strict && isMisspelledKey(c.key) {
			return r.newError(faultSyntax, "", "Condition, "+c.operatorText+": the key "+quoted(c.keyText)+" is unknown; check its spelling")
		}
		c.useMinIOKey(values)
	}
	if !c.minio && !r.isValidConditionKey(c.key) {
		return r.newError(faultKey, c.keyText, "Condition, "+c.operatorText+": "+r.conditionKeyHint(c.keyText))
	}
	return nil
}

func parseOperator(name string) (c condition, ok bool) {
	c.operatorText = name
	if rest, ok := strings.CutPrefix(name, "ForAllValues:"); ok {
		name, c.set = rest, setAll
	} else if rest, ok := strings.CutPrefix(name, "ForAnyValue:"); ok {
		name, c.set = rest, setAny
	}
	name, c.ifExists = strings.CutSuffix(name, "IfExists")
	c.comparison, ok = operators[name]
	return c, ok && (c.class != classNull || c.set == setNone && !c.ifExists)
}

func (r Rules) parseValues(c *condition, n node, allowVariables bool) error {
	texts, ok := n.texts(jsonString, jsonScalar)
	if !ok {
		return r.newError(faultSyntax, c.keyText, "Condition, "+c.operatorText+", "+truncate(c.keyText)+": the value must be a string, a number, a Boolean, or a list of these")
	}
	c.values = make([]conditionValue, 0, len(texts))
	for _, text := range texts {
		rewritten, err := r.rewriteVariables(text)
		if err != nil {
			return err
		}
		v, ok := c.parseValue(rewritten, allowVariables)
		v.text = text
		if !ok && c.class == classAddress {
			return r.newError(faultAddress, text, "Condition, "+c.operatorText+", "+truncate(c.keyText)+": "+quoted(text)+" is not a valid "+c.class.describe())
		}
		if !ok {
			return r.newError(faultValue, text, "Condition, "+c.operatorText+", "+truncate(c.keyText)+": "+quoted(text)+" is not a valid "+c.class.describe())
		}
		c.values = append(c.values, v)
		c.reads = append(c.reads, variableKeys(v.pattern)...)
		c.reads = append(c.reads, variableKeys(v.arn...)...)
	}
	c.reads = slices.Compact(sortInPlace(append(c.reads, c.key)))
	return nil
}

func (c *condition) parseValue(text string, allowVariables bool) (v conditionValue, ok bool) {
	var err error
	switch c.class {
	case classString, classFold:
		v.pattern, err = parsePattern(text, false, allowVariables)
	case classLike:
		v.pattern, err = parsePattern(text, true, allowVariables)
	case classNumeric:
		v.number, ok = parseNumber(text)
		return v, ok
	case classDate:
		v.time, ok = parseDate(text)
		return v, ok
	case classBool, classNull:
		v.boolean = strings.EqualFold(text, "true")
		return v, v.boolean || strings.EqualFold(text, "false")
	case classBinary:
		v.binary, err = base64.StdEncoding.DecodeString(text)
	case classAddress:
		v.network, ok = parseNetwork(text)
		return v, ok
	case classARN:
		v.arn, ok = parseARNPattern(text, allowVariables)
		return v, ok
	}
	return v, err == nil
}

// parseARNPattern compiles the six parts of an ARN. It returns nil for "*", which matches any ARN.
func parseARNPattern(text string, allowVariables bool) ([]pattern, bool) {
	if text == "*" {
		return nil, true
	}
	parts, ok := splitARN(text, allowVariables)
	if !ok {
		return nil, false
	}
	all := make([]pattern, 6)
	for i, part := range parts {
		var err error
		if all[i], err = parsePattern(part, true, allowVariables); err != nil {
			return nil, false
		}
	}
	return all, true
}

// splitARN splits text into the six parts of an ARN. Colons inside policy variables are not treated
// as separators.
func splitARN(text string, allowVariables bool) (parts [6]string, ok bool) {
	n, from, inside := 0, 0, false
	for i := 0; i < len(text) && n < 5; i++ {
		switch {
		case allowVariables && strings.HasPrefix(text[i:], "${"):
			inside = true
		case inside && text[i] == '}':
			inside = false
		case !inside && text[i] == ':':
			parts[n], from = text[from:i], i+1
			n++
		}
	}
	parts[n] = text[from:]
	return parts, n == 5
}
