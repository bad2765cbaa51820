package policy

import "slices"

// ConditionKeys returns the condition keys that the policy uses in conditions and variables. The
// keys are sorted, unique and in lower case, except for the tag in a key with MinIOKeyPrefix. No
// other keys of a Request affect the policy. The caller must not modify the slice.
func (p *Policy) ConditionKeys() []string { return p.keys }

func (p *Policy) collectConditionKeys() []string {
	var all []string
	p.forEachToken(func(t *token) {
		if t.kind == variable {
			all = append(all, requestKeys(t.key)...)
		}
	})
	for i := range p.statements {
		for _, c := range p.statements[i].conditions {
			all = append(all, requestKeys(c.key)...)
		}
	}
	return slices.Compact(sortInPlace(all))
}

// countQuestionMarks returns the number of "?" wildcards in the policy. Compile limits this number
// because such wildcards are expensive to match. Each one may be tried at every position of an
// object key. A single delete request can contain 1000 keys, and each key is checked against every
// policy.
func (p *Policy) countQuestionMarks() (n int) {
	p.forEachToken(func(t *token) {
		if t.kind == anyOne {
			n++
		}
	})
	return n
}

// forEachToken calls f for every token of every pattern in the policy.
func (p *Policy) forEachToken(f func(*token)) {
	in := func(list ...pattern) {
		for _, q := range list {
			for i := range q.tokens {
				f(&q.tokens[i])
			}
		}
	}
	for i := range p.statements {
		s := &p.statements[i]
		for _, a := range s.actions {
			in(a.pattern)
		}
		for j := range s.resources {
			in(s.resources[j].head[:]...)
			in(s.resources[j].rest)
		}
		for _, c := range s.conditions {
			for _, v := range c.values {
				in(v.pattern)
				in(v.arn...)
			}
		}
	}
}
