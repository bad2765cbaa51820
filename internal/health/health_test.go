package health

import (
	"slices"
	"strings"
	"testing"

	"holdfast/internal/testsupport/healthtest"
)

// outline returns the code and node of each problem, indented below its cause.
func outline(l List) string {
	indents, text := map[string]string{}, ""
	for _, p := range l {
		indents[p.ID] = indents[p.Cause] + " "
		text += "\n" + indents[p.ID] + strings.TrimSpace(string(p.Code)+" "+p.Subject.Node)
	}
	return text
}

func TestCausesPrecedeTheirSymptoms(t *testing.T) {
	var l List
	for _, text := range []string{
		"cleanup-needed", "job-failing", "clock-skew c", "redundancy-reduced", "quorum-lost", "drive-unreachable c", "drive-unreachable b", "drive-unreachable a",
		"node-unreachable a", "node-unreachable b",
	} {
		code, node, _ := strings.Cut(text, " ")
		l.Add(Code(code), Subject{Node: node}, "", "")
	}
	const want = `
 node-unreachable a
  drive-unreachable a
 node-unreachable b
  quorum-lost
   job-failing
  redundancy-reduced
  drive-unreachable b
 clock-skew c
 drive-unreachable c
 cleanup-needed`
	if got := outline(l.Linked()); got != want {
		t.Errorf("got%s\nwant%s", got, want)
	}
}

// Linked would drop the problems of a cycle.
func TestNoCodeCausesItself(t *testing.T) {
	var visit func(path []Code)
	visit = func(path []Code) {
		for _, cause := range path[len(path)-1].causes() {
			if slices.Contains(path, cause) {
				t.Fatalf("%v is caused by %s", path, cause)
			}
			visit(append(path, cause))
		}
	}
	for _, code := range healthtest.Codes(t) {
		visit([]Code{Code(code)})
	}
}
