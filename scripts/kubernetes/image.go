package main

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
)

const (
	pauseImage = "registry.example.com/pause:1"
	// The images of the working tree and of the previous release.
	currentImage  = "registry.example.com/holdfast:dev"
	previousImage = "registry.example.com/holdfast:0.5.0"
	// previousRelease is the commit of release 0.5.0.
	previousRelease = "8094b8c7"
	// imageUser is the user and group in the Dockerfile.
	imageUser     = 65532
	serverPackage = "./cmd/holdfast"
)

// loadImages loads the images of the working tree and of the previous release. It leaves the source
// of that release in the directory "previous".
func (c cluster) loadImages(ctx context.Context) error {
	const script = `set -o pipefail; mkdir -p "$1" && git archive "$2" | tar -x -C "$1"`
	if _, err := output(exec.CommandContext(ctx, "bash", "-c", script, "bash", c.path("previous"), previousRelease)); err != nil {
		return err
	}
	if err := c.loadImage(ctx, currentImage, ".", serverPackage); err != nil {
		return err
	}
	return c.loadImage(ctx, previousImage, c.path("previous"), serverPackage)
}

// loadImage builds the program pkg of the module in source, and imports it into every node. It
// leaves the program in images/NAME:TAG.
func (c cluster) loadImage(ctx context.Context, image, source, pkg string) error {
	progress("building and loading %s", image)
	binary := c.path("images", path.Base(image), path.Base(pkg))
	archive := binary + ".tar"
	defer os.Remove(archive)
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", binary, pkg)
	build.Dir, build.Env = source, append(os.Environ(), "CGO_ENABLED=0")
	if _, err := output(build); err != nil {
		return err
	}
	if err := writeImage(archive, image, binary); err != nil {
		return err
	}
	for n := 1; n <= nodeCount; n++ {
		socket := c.path(fmt.Sprint("node", n), "lib", "containerd.sock")
		if _, err := output(exec.CommandContext(ctx, "ctr", "--address", socket, "--namespace", "k8s.io", "images", "import", archive)); err != nil {
			return err
		}
	}
	return nil
}

// writeImage writes the equivalent of the Dockerfile's last stage, in the format of "docker save".
// It omits the health check, which Kubernetes ignores.
func writeImage(archive, image, binary string) error {
	const roots = "etc/ssl/certs/ca-certificates.crt"
	program, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	certificates, err := os.ReadFile("/" + roots)
	if err != nil {
		return fmt.Errorf("the image needs root certificates (Debian: ca-certificates): %w", err)
	}
	name := filepath.Base(binary)
	layer, err := tarFiles(tarFile{name: name, content: program}, tarFile{name: roots, content: certificates}, tarFile{name: "data/", owner: imageUser})
	if err != nil {
		return err
	}
	config := fmt.Appendf(nil, `{"architecture": %q, "os": "linux", "rootfs": {"type": "layers", "diff_ids": ["sha256:%x"]},
		"config": {"User": "%d:%[3]d", "Env": ["HOLDFAST_CERTS_DIR=/data/certs"], "Volumes": {"/data": {}}, "Entrypoint": [%q], "Cmd": ["server"]}}`,
		runtime.GOARCH, sha256.Sum256(layer), imageUser, "/"+name)
	manifest := fmt.Appendf(nil, `[{"Config": "config.json", "RepoTags": [%q], "Layers": ["layer.tar"]}]`, image)
	content, err := tarFiles(tarFile{name: "layer.tar", content: layer}, tarFile{name: "config.json", content: config}, tarFile{name: "manifest.json", content: manifest})
	if err != nil {
		return err
	}
	return os.WriteFile(archive, content, 0o600)
}

// A tarFile is a file, or a directory if its name ends with a slash.
type tarFile struct {
	name    string
	content []byte
	owner   int
}

func tarFiles(files ...tarFile) ([]byte, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, f := range files {
		header := tar.Header{Name: f.name, Size: int64(len(f.content)), Mode: 0o755, Uid: f.owner, Gid: f.owner}
		if strings.HasSuffix(f.name, "/") {
			header.Typeflag = tar.TypeDir
		}
		err := w.WriteHeader(&header)
		if _, failed := w.Write(f.content); err != nil || failed != nil {
			return nil, errors.Join(err, failed)
		}
	}
	err := w.Close()
	return archive.Bytes(), err
}
