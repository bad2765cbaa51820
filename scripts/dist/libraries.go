package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"
)

// libraries lists the modules linked into a binary, according to its embedded build information.
type libraries struct {
	checksum  [sha256.Size]byte // SHA-256 of the binary
	goVersion string
	modules   []*debug.Module
}

func readLibraries(binary string) (*libraries, error) {
	content, err := os.ReadFile(binary)
	if err != nil {
		return nil, err
	}
	info, err := buildinfo.Read(bytes.NewReader(content))
	if err != nil {
		return nil, err
	}
	l := &libraries{checksum: sha256.Sum256(content), goVersion: strings.TrimPrefix(info.GoVersion, "go")}
	for _, m := range info.Deps {
		if m.Replace != nil {
			m = m.Replace
		}
		l.modules = append(l.modules, m)
	}
	return l, nil
}

// component holds the fields of a CycloneDX 1.5 component that vulnerability scanners need.
type component struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	PURL    string `json:"purl,omitempty"`
	Hashes  []hash `json:"hashes,omitempty"`
}

type hash struct {
	Algorithm string `json:"alg"`
	Content   string `json:"content"`
}

// sbom returns the software bill of materials as CycloneDX 1.5 JSON.
func (l *libraries) sbom(version buildVersion, goos, arch string) ([]byte, error) {
	type metadata struct {
		Timestamp string    `json:"timestamp"`
		Component component `json:"component"`
	}
	doc := struct {
		Format     string      `json:"bomFormat"`
		Spec       string      `json:"specVersion"`
		Version    int         `json:"version"`
		Metadata   metadata    `json:"metadata"`
		Components []component `json:"components"`
	}{Format: "CycloneDX", Spec: "1.5", Version: 1}
	doc.Metadata = metadata{version.time.Format(time.RFC3339), component{
		Type: "application", Name: "holdfast", Version: version.file + " " + goos + "/" + arch,
		Hashes: []hash{{"SHA-256", fmt.Sprintf("%x", l.checksum)}},
	}}
	doc.Components = []component{{Type: "library", Name: "std", Version: l.goVersion, PURL: "pkg:golang/std@" + l.goVersion}}
	for _, m := range l.modules {
		purl := "pkg:golang/" + m.Path + "@" + strings.ReplaceAll(m.Version, "+", "%2B")
		doc.Components = append(doc.Components, component{Type: "library", Name: m.Path, Version: m.Version, PURL: purl})
	}
	text, err := json.MarshalIndent(doc, "", "  ")
	return append(text, '\n'), err
}

// licenseTexts returns the third-party licenses that must be distributed with the binary.
func (l *libraries) licenseTexts(ctx context.Context) ([]byte, error) {
	root, err := exec.CommandContext(ctx, "go", "env", "GOROOT").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	args := []string{"list", "-m", "-f", "{{.Path}} {{.Version}} {{.Dir}}"}
	for _, m := range l.modules {
		args = append(args, m.Path)
	}
	listed, err := exec.CommandContext(ctx, "go", args...).Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all bytes.Buffer
	all.WriteString("Holdfast includes the following Go modules. Their source code is available from the Go module proxy.\n")
	for line := range strings.Lines("Go " + l.goVersion + " " + string(root) + string(listed)) {
		parts := strings.SplitN(strings.TrimSpace(line), " ", 3)
		if len(parts) < 3 {
			return nil, fmt.Errorf("source of %s is not in the module cache; run go mod download", parts[0])
		}
		if err := appendLicense(&all, parts[0]+" "+parts[1], parts[2]); err != nil {
			return nil, err
		}
	}
	return all.Bytes(), nil
}

// appendLicense appends the license files of the module in dir to buf.
func appendLicense(buf *bytes.Buffer, name, dir string) error {
	files, err := os.ReadDir(dir)
	found := false
	for _, f := range files {
		title := strings.ToUpper(f.Name())
		if f.IsDir() || !strings.HasPrefix(title, "LICEN") && !strings.HasPrefix(title, "COPYING") && !strings.HasPrefix(title, "NOTICE") {
			continue
		}
		text, e := os.ReadFile(filepath.Join(dir, f.Name()))
		err = errors.Join(err, e)
		fmt.Fprintf(buf, "\n%s\n%s: %s\n\n%s\n", strings.Repeat("=", 80), name, f.Name(), bytes.TrimSpace(text))
		found = true
	}
	if err == nil && !found {
		return fmt.Errorf("%s has no license file", name)
	}
	return err
}
