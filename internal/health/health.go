// Package health defines the problems that a cluster reports. The status command, its JSON output
// and exit status, the console and the metric holdfast_problems all derive from one List.
//
// Programs act on the code and the subject of a problem. The message and the remedy are for people,
// and can change in any release.
package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Subject identifies what a problem is about. It is zero for a problem of the whole cluster.
type Subject struct {
	Node   string `json:"node,omitempty"`  // ID
	Drive  string `json:"drive,omitempty"` // ID
	Bucket string `json:"bucket,omitempty"`
	Target string `json:"target,omitempty"`
	Job    string `json:"job,omitempty"`
}

// Problem is something that an operator should know about. Its JSON encoding is a stable interface.
type Problem struct {
	// ID is unique within one list. Cause is the ID of the problem that caused this one, if any.
	ID       string   `json:"id,omitempty"`
	Cause    string   `json:"cause,omitempty"`
	Code     Code     `json:"code"`
	Severity Severity `json:"severity"`
	Subject  Subject  `json:"subject"`
	Message  string   `json:"message"`
	Remedy   string   `json:"remedy,omitempty"`
}

// String returns the message, followed by the remedy.
func (p Problem) String() string {
	if p.Remedy == "" {
		return p.Message
	}
	return strings.TrimSuffix(p.Message, ".") + ". " + p.Remedy
}

// List is a list of problems.
type List []Problem

// Add appends a problem whose message is formatted as by fmt.Sprintf.
func (l *List) Add(code Code, subject Subject, remedy, format string, args ...any) {
	*l = append(*l, Problem{Code: code, Severity: code.Severity(), Subject: subject, Message: fmt.Sprintf(format, args...), Remedy: remedy})
}

// Has reports whether the list has a problem with the code. If node is not empty, the problem must
// be about that node.
func (l List) Has(code Code, node string) bool {
	return slices.ContainsFunc(l, func(p Problem) bool { return p.Code == code && (node == "" || p.Subject.Node == node) })
}

// Texts returns the message and remedy of each problem that keep accepts.
func (l List) Texts(keep func(Problem) bool) (texts []string) {
	for _, p := range l {
		if keep(p) {
			texts = append(texts, p.String())
		}
	}
	return texts
}

// Linked returns the problems with their IDs and causes. Each problem is followed by its symptoms.
// If several problems with one code contribute to a symptom, its cause is the last of them, so that
// it follows them all. Codes are ordered by the worst severity among their problems and symptoms.
func (l List) Linked() List {
	// A problem of one node can only be caused by a problem of the same node.
	type scope struct {
		code Code
		node string
	}
	last := map[scope]int{}
	for i, p := range l {
		last[scope{p.Code, p.Subject.Node}], last[scope{p.Code, ""}] = i, i
	}
	const none = -1
	symptoms := map[int][]int{}
	for i, p := range l {
		cause := none
		for _, code := range slices.Backward(p.Code.causes()) {
			if j, ok := last[scope{code, p.Subject.Node}]; ok {
				cause = j
			}
		}
		symptoms[cause] = append(symptoms[cause], i)
	}
	var arrange func(cause int, causeID string) List
	arrange = func(cause int, causeID string) List {
		var trees []List
		byCode := map[Code]List{}
		for _, i := range symptoms[cause] {
			p := l[i]
			p.ID, p.Cause = strconv.Itoa(i+1), causeID
			tree := append(List{p}, arrange(i, p.ID)...)
			trees, byCode[p.Code] = append(trees, tree), append(byCode[p.Code], tree...)
		}
		ranks := map[Code]int{}
		for code, all := range byCode {
			ranks[code] = all.rank()
		}
		slices.SortStableFunc(trees, func(a, b List) int { return cmp.Compare(ranks[a[0].Code], ranks[b[0].Code]) })
		return slices.Concat(trees...)
	}
	return append(List{}, arrange(none, "")...)
}

// rank returns a number that is lower the worse the worst problem is.
func (l List) rank() int {
	return slices.IndexFunc([]Severity{Critical, Warning, Notice}, func(s Severity) bool {
		return slices.ContainsFunc(l, func(p Problem) bool { return p.Severity == s })
	})
}
