package policy

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Error describes why a policy document was rejected. Code and Message match AWS.
type Error struct {
	Code    string // one of the Code constants
	Message string // AWS's message, which is often too generic to locate the problem
	Cause   string // location of the problem and how to fix it; based only on the document's own content
}

func (e *Error) Error() string { return "policy: " + e.Code + ": " + e.ClientMessage() }

// ClientMessage returns the error message to send to the client. It consists of the standard AWS
// message followed by the cause. The standard message comes first because client programs look for
// it.
func (e *Error) ClientMessage() string {
	if e.Cause == "" {
		return e.Message
	}
	return e.Message + " (" + e.Cause + ")"
}

// Error codes for rejected documents. LimitExceeded has HTTP status 409, and the others have 400.
const (
	CodeMalformedPolicy         = "MalformedPolicy"         // S3
	CodeMalformedPolicyDocument = "MalformedPolicyDocument" // IAM and STS
	CodeLimitExceeded           = "LimitExceeded"           // IAM: too large
	CodePackedPolicyTooLarge    = "PackedPolicyTooLarge"    // STS: too large
)

// AsError returns the Error in err's chain.
func AsError(err error) (*Error, bool) {
	return errors.AsType[*Error](err)
}

// fault classifies a problem in a document. S3 and IAM use different messages for the same fault.
type fault uint8

const (
	faultNotJSON fault = iota // does not start with a JSON object
	faultJSON                 // invalid JSON, excessive nesting or a duplicate key
	faultSyntax               // an element has the wrong JSON type
	faultUnknown              // %s is the unknown element
	faultVersion
	faultMissing // %s is the missing element
	faultEmpty   // %s is the empty element
	faultEffect  // %s is the effect
	faultDuplicateSid
	faultSid
	faultPrincipal // %s is the principal
	faultAction    // %s is the action
	faultResource  // %s is the resource
	faultOperator  // %s is the condition's operator
	faultKey       // %s is the condition's key
	faultAddress   // %s is the invalid address
	faultValue     // %s is a value that is invalid for its operator
	faultActionApplies
	faultKeyApplies
	faultTooMany // too many statements or ? wildcards
)

// s3Messages holds the error messages that S3 returns for bucket policies.
var s3Messages = [...]string{
	faultNotJSON:       "Policies must be valid JSON and the first byte must be '{'",
	faultJSON:          "This policy contains invalid Json",
	faultSyntax:        "Invalid policy syntax.",
	faultUnknown:       "Unknown field %s",
	faultVersion:       "The policy must contain a valid version string",
	faultMissing:       "Missing required field %s",
	faultEmpty:         "Missing required field %s cannot be empty!",
	faultEffect:        "Invalid effect: %s",
	faultDuplicateSid:  "Invalid policy syntax.",
	faultSid:           "Invalid policy syntax.",
	faultPrincipal:     "Invalid principal in policy",
	faultAction:        "Policy has invalid action",
	faultResource:      "Policy has invalid resource",
	faultOperator:      "Invalid Condition type : %s",
	faultKey:           "Policy has an invalid condition key",
	faultAddress:       "Invalid IP address in Conditions",
	faultValue:         "Invalid value in Conditions",
	faultActionApplies: "Action does not apply to any resource(s) in statement",
	faultKeyApplies:    "Conditions do not apply to combination of actions and resources in statement",
	faultTooMany:       "Invalid policy syntax.",
}

const iamSyntaxError = "Syntax errors in policy."

// iamMessages holds the error messages that IAM returns. For other faults, it returns iamSyntaxError.
var iamMessages = map[fault]string{
	faultDuplicateSid: "Statement IDs (SID) in a single policy must be unique.",
	faultSid:          "Statement IDs (SID) must be alpha-numeric. Check that your input satisfies the regular expression [0-9A-Za-z]*",
	faultPrincipal:    "Invalid principal in policy: %s",
	faultAction:       "Actions/Conditions must be prefaced by a vendor, e.g., iam, sdb, ec2, etc.",
	faultResource:     "Resource %s must be in ARN format or \"*\".",
	faultKey:          "Actions/Conditions must be prefaced by a vendor, e.g., iam, sdb, ec2, etc.",
}

// maxQuotedLen is the maximum length in bytes of a document excerpt in an error message.
const maxQuotedLen = 200

// truncate shortens text to maxQuotedLen bytes for use in an error message.
func truncate(text string) string {
	if len(text) > maxQuotedLen {
		text = strings.ToValidUTF8(text[:maxQuotedLen], "") + "…"
	}
	return text
}

func quoted(text string) string { return `"` + truncate(text) + `"` }

// newError returns the Error for a fault. The subject is the offending name or value, which some
// messages quote. The cause explains what is wrong and how to fix it.
func (r Rules) newError(f fault, subject, cause string) error {
	subject = truncate(subject)
	code, message := CodeMalformedPolicyDocument, cmp.Or(iamMessages[f], iamSyntaxError)
	switch {
	case r.Kind == Bucket:
		code, message = CodeMalformedPolicy, s3Messages[f]
	case f == faultMissing || f == faultEmpty:
		message = missingElementMessage(r.Kind, subject)
	case r.Kind == Trust && f == faultJSON:
		message = s3Messages[f]
	}
	return &Error{Code: code, Message: strings.Replace(message, "%s", subject, 1), Cause: cause}
}

// withStatementLocation prefixes the error's Cause with the statement's 1-based number and its Sid.
func withStatementLocation(err error, index int, sid string) error {
	if e, ok := AsError(err); ok {
		location := "statement " + strconv.Itoa(index+1)
		if sid != "" {
			location += " " + quoted(sid)
		}
		if e.Cause != "" {
			location += ": "
		}
		e.Cause = location + e.Cause
	}
	return err
}

func missingElementMessage(k Kind, element string) string {
	switch {
	case element == "Action":
		return "Policy statement must contain actions."
	case element == "Resource":
		return "Policy statement must contain resources."
	case element == "Principal" && k == Trust:
		return "Missing required field Principal"
	}
	return iamSyntaxError
}

// errTooLarge returns the error for a document that exceeds limit bytes, excluding white space.
func (r Rules) errTooLarge(limit int, cause string) error {
	switch r.Kind {
	case Bucket:
		return &Error{CodeMalformedPolicy, fmt.Sprintf("Normalized policy document exceeds the maximum allowed size of %d bytes", limit), cause}
	case Session:
		return &Error{CodePackedPolicyTooLarge, fmt.Sprintf("Packed size of session policy exceeds the limit of %d bytes", limit), cause}
	}
	return &Error{CodeLimitExceeded, fmt.Sprintf("Cannot exceed quota for PolicySize: %d", limit), cause}
}
