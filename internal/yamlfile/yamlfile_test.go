package yamlfile

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestValueConversion(t *testing.T) {
	for text, want := range map[string]string{
		"a: 1":                        `{"a":1}`,
		`{"a": 1, "b": [true, null]}`: `{"a":1,"b":[true,null]}`,
		"a: 2012-10-17":               `{"a":"2012-10-17"}`,
		"a: 012345670123":             `{"a":"012345670123"}`,
		"a: 1.50":                     `{"a":"1.50"}`,
		"a: 0x1F":                     `{"a":"0x1F"}`,
		"x: &x {b: 1, c: 2}\na: {<<: *x, c: 3}\n": `{"a":{"b":1,"c":3},"x":{"b":1,"c":2}}`,
		"x: &x [1]\na: *x\n":                      `{"a":[1],"x":[1]}`,
		"":                                        `null`,
		"# nothing\n":                             `null`,
		"a: 1\n---\n# nothing\n":                  `{"a":1}`,
		"a:\r\n  - b\r\n":                         `{"a":["b"]}`,
	} {
		v, err := Parse([]byte(text))
		if err != nil {
			t.Errorf("%q: %v", text, err)
			continue
		}
		if got, err := json.Marshal(v.Any()); string(got) != want || err != nil {
			t.Errorf("%q is %s, %v; want %s", text, got, err, want)
		}
	}
}

// Errors must include the line number.
func TestAmbiguousFilesRejected(t *testing.T) {
	bomb := "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n"
	for n := 1; n < 9; n++ {
		bomb += fmt.Sprintf("a%d: &a%d [%s]\n", n, n, strings.TrimSuffix(strings.Repeat(fmt.Sprintf("*a%d, ", n-1), 10), ", "))
	}
	for text, want := range map[string]string{
		"a: 1\nb: {a: 1, c: 2,\n  a: 3}\n": "line 3: duplicate key a (first defined on line 2",
		"a: 1\n---\nb: 2\n":                "multiple YAML documents",
		"a: &a\n  b: *a\n":                 "the anchor a contains itself",
		"a:\n\tb: 1\n":                     "use spaces",
		"a: {":                             "line 1",
		"a: \xff":                          "line 1, column 4: invalid UTF-8",
		bomb:                               "after expanding aliases",
	} {
		if _, err := Parse([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40q: %v, want %q", text, err, want)
		}
	}
}

func TestSingleValues(t *testing.T) {
	v, err := Parse([]byte("on: [true, 'yes', \"On\"]\noff: [false, no]\nbad: [1, maybe, {a: b}, secret-value]\nn: [3, '14', ' 0']\nnone: [1.5, -1, x, 99999999999999999999]\n"))
	if err != nil {
		t.Fatal(err)
	}
	entries, err := v.Entries()
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		for _, value := range e.List() {
			on, boolErr := value.Bool()
			n, countErr := value.NonNegativeInt()
			switch e.Name {
			case "on", "off":
				if boolErr != nil || on != (e.Name == "on") {
					t.Errorf("%s: %t, %v", e.Name, on, boolErr)
				}
			case "bad":
				if boolErr == nil || strings.Contains(boolErr.Error(), "secret") {
					t.Errorf("%v", boolErr)
				}
			case "n":
				if countErr != nil {
					t.Error(countErr)
				}
			case "none":
				if countErr == nil {
					t.Errorf("%d is a count", n)
				}
			}
		}
	}
}

// FuzzParse checks that no input causes a panic or a hang, and that every parsed value can be
// encoded as JSON.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"a: &a [*a]", "{<<: {a: 1}, b: 2}", "? [a]\n: b", "- - -", "a: !!binary x", "<<: 1"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		v, err := Parse(text)
		if err != nil {
			return
		}
		if _, err := json.Marshal(v.Any()); err != nil {
			t.Error(err)
		}
		_, _ = v.Entries()
		_, _ = v.Texts()
		_, _ = v.Bool()
	})
}
