// Command awsmodel lists the request members of an AWS service. Each line contains the operation,
// the member's location in the request, and its wire name. The input is the service model that
// ships with botocore.
//
//	go run ./scripts/awsmodel BOTOCORE/data/s3/2006-03-01 > api/s3/testdata/members.txt
//
// The tests of api/s3 and api/iam check their handlers against these lists.
package main

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

type model struct {
	Metadata   struct{ Protocol, ServiceID, APIVersion string }
	Operations map[string]struct{ Input struct{ Shape string } }
	Shapes     map[string]shape
}

type shape struct {
	Type, Payload string
	Flattened     bool
	Members       map[string]member
	Member        member // element type of a list
}

type member struct {
	Shape, Location, LocationName string
	Flattened                     bool
}

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: awsmodel DIRECTORY, for example .../botocore/data/s3/2006-03-01")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "awsmodel:", err)
		os.Exit(1)
	}
}

func run(dir string, out io.Writer) error {
	m, err := readModel(filepath.Join(dir, "service-2.json"))
	if err != nil {
		return err
	}
	version, err := botocoreVersion(dir)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(out)
	fmt.Fprintf(w, "# The members of requests: operation, place, name. From botocore %s, %s.\n", version, filepath.Join(filepath.Base(filepath.Dir(dir)), filepath.Base(dir)))
	for _, line := range m.memberLines() {
		fmt.Fprintln(w, line)
	}
	return w.Flush()
}

// readModel reads the service model from path. It falls back to path.gz, because newer versions of
// botocore compress the file.
func readModel(path string) (m model, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = os.Open(path + ".gz")
	}
	if err != nil {
		return m, err
	}
	defer f.Close()
	in := io.Reader(f)
	if strings.HasSuffix(f.Name(), ".gz") {
		if in, err = gzip.NewReader(f); err != nil {
			return m, err
		}
	}
	return m, json.NewDecoder(in).Decode(&m)
}

// botocoreVersion returns the version of the botocore installation that contains the model
// directory dir.
func botocoreVersion(dir string) (string, error) {
	text, err := os.ReadFile(filepath.Join(dir, "../../../__init__.py"))
	if err != nil {
		return "", err
	}
	_, after, ok := strings.Cut(string(text), "__version__ = '")
	version, _, closed := strings.Cut(after, "'")
	if !ok || !closed {
		return "", errors.New("no version found in botocore/__init__.py")
	}
	return version, nil
}

func (m *model) memberLines() []string {
	var all []string
	for op, o := range m.Operations {
		in := m.Shapes[o.Input.Shape]
		for name, mem := range in.Members {
			wire := mem.LocationName
			if wire == "" {
				wire = name
			}
			switch {
			case mem.Location != "":
				all = append(all, op+" "+mem.Location+" "+wire)
			case m.Metadata.Protocol == "query":
				all = m.appendFormMembers(all, op, wire, mem, nil)
			case name == in.Payload && m.Shapes[mem.Shape].Type != "structure":
				all = append(all, op+" body *")
			default:
				all = m.appendBodyMembers(all, op, wire, mem, nil)
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// appendBodyMembers appends the path of each leaf element of an XML body to lines.
func (m *model) appendBodyMembers(lines []string, op, path string, mem member, ancestors []string) []string {
	s := m.Shapes[mem.Shape]
	if slices.Contains(ancestors, mem.Shape) {
		return lines
	}
	ancestors = append(ancestors, mem.Shape)
	switch s.Type {
	case "list":
		if !mem.Flattened && !s.Flattened {
			item := s.Member.LocationName
			if item == "" {
				item = "member"
			}
			path += "/" + item
		}
		return m.appendBodyMembers(lines, op, path, s.Member, ancestors)
	case "structure":
		for name, child := range s.Members {
			if child.LocationName != "" {
				name = child.LocationName
			}
			lines = m.appendBodyMembers(lines, op, path+"/"+name, child, ancestors)
		}
		return lines
	}
	return append(lines, op+" body "+path)
}

// appendFormMembers appends the name of each form field to lines. List indexes are omitted, so the
// names of list elements end in ".member".
func (m *model) appendFormMembers(lines []string, op, path string, mem member, ancestors []string) []string {
	s := m.Shapes[mem.Shape]
	if slices.Contains(ancestors, mem.Shape) {
		return lines
	}
	ancestors = append(ancestors, mem.Shape)
	switch s.Type {
	case "list":
		return m.appendFormMembers(lines, op, path+".member", s.Member, ancestors)
	case "structure":
		for name, child := range s.Members {
			lines = m.appendFormMembers(lines, op, path+"."+name, child, ancestors)
		}
		return lines
	}
	return append(lines, op+" form "+path)
}
