// Command dist builds the release artifacts: binaries, archives, packages, software bills of
// materials and checksums.
//
//	go run ./scripts/dist --nfpm PATH                        # everything, into ./dist
//	go run ./scripts/dist --nfpm PATH --only linux/amd64     # one platform
//
// The output is reproducible for a given commit and Go toolchain, which scripts/dist/reproduce
// verifies.
package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"
)

// platforms lists the platforms for which an archive is built. Packages are built only for Linux.
const platforms = "linux/amd64,linux/arm64,darwin/arm64,darwin/amd64"

// builder builds the artifacts of one version.
type builder struct {
	out            string // output directory
	work           string // temporary directory
	nfpm           string // path to the nfpm binary
	packageFormats string // comma-separated: deb, rpm
	build          buildVersion
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "dist:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) (err error) {
	fs := flag.NewFlagSet("dist", flag.ContinueOnError)
	out := fs.String("out", "dist", "output directory; artifacts from earlier runs are removed")
	nfpm := fs.String("nfpm", "", "path to nfpm; if unset, only archives are built")
	forms := fs.String("packages", "deb,rpm", "comma-separated package formats")
	only := fs.String("only", platforms, "comma-separated platforms to build")
	if err := fs.Parse(args); err != nil {
		return err
	}
	b := &builder{out: *out, nfpm: *nfpm, packageFormats: *forms}
	if b.build, err = currentVersion(ctx); err != nil {
		return err
	}
	if b.work, err = os.MkdirTemp("", "holdfast-dist-"); err != nil {
		return err
	}
	defer os.RemoveAll(b.work)
	if err := b.cleanOutputDir(); err != nil {
		return err
	}
	manual, err := b.generateDocs(ctx)
	if err != nil {
		return err
	}
	for p := range strings.SplitSeq(*only, ",") {
		system, arch, ok := strings.Cut(p, "/")
		if !ok {
			return fmt.Errorf("invalid --only value %s: must be OS/ARCH, such as linux/amd64", p)
		}
		if err := b.buildPlatform(ctx, system, arch, manual); err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
	}
	return b.writeChecksums()
}

// cleanOutputDir creates the output directory and removes the artifacts of earlier runs.
func (b *builder) cleanOutputDir() error {
	err := os.MkdirAll(b.out, 0o755)
	old, _ := filepath.Glob(filepath.Join(b.out, "holdfast_*")) // Glob fails only on a malformed pattern.
	for _, f := range append(old, filepath.Join(b.out, checksumsFile)) {
		if e := os.Remove(f); !errors.Is(e, os.ErrNotExist) {
			err = errors.Join(err, e)
		}
	}
	return err
}

// compile builds holdfast for a platform, unless it is already built, and returns the binary's
// path.
func (b *builder) compile(ctx context.Context, goos, arch string) (program string, err error) {
	program = filepath.Join(b.work, goos, arch, "holdfast")
	if _, err := os.Stat(program); err == nil {
		return program, nil
	}
	// Go embeds VCS information when it builds in a clone, but not in a linked worktree. Disable
	// the embedding and put the commit in the version string instead.
	flags := "-s -w -X main.version=" + b.build.program
	cmd := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", flags, "-o", program, "./cmd/holdfast")
	// Override local Go settings that would change the binary.
	cmd.Env = append(os.Environ(), "GOOS="+goos, "GOARCH="+arch, "CGO_ENABLED=0", "GOFLAGS=", "GOAMD64=v1", "GOARM64=v8.0", "GOEXPERIMENT=")
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return "", fmt.Errorf("go build: %w", err)
	}
	return program, nil
}

// generateDocs runs holdfast to generate its man pages and shell completions, which are the same
// for all platforms.
func (b *builder) generateDocs(ctx context.Context) (dir string, err error) {
	program, err := b.compile(ctx, runtime.GOOS, runtime.GOARCH)
	if err != nil {
		return "", err
	}
	dir = filepath.Join(b.work, "manual")
	pages, completions := filepath.Join(dir, "man"), filepath.Join(dir, "completions")
	if err := errors.Join(os.MkdirAll(pages, 0o755), os.MkdirAll(completions, 0o755)); err != nil {
		return "", err
	}
	if out, err := exec.CommandContext(ctx, program, "man", pages).CombinedOutput(); err != nil {
		return "", fmt.Errorf("generate man pages: %w: %s", err, out)
	}
	if err := compressAll(pages); err != nil {
		return "", err
	}
	for shell, file := range map[string]string{"bash": "holdfast.bash", "zsh": "_holdfast", "fish": "holdfast.fish"} {
		text, err := exec.CommandContext(ctx, program, "completion", shell).Output()
		if err == nil {
			err = os.WriteFile(filepath.Join(completions, file), text, 0o644)
		}
		if err != nil {
			return "", fmt.Errorf("generate %s completion: %w", shell, err)
		}
	}
	return dir, nil
}

// buildPlatform builds all artifacts for one platform.
func (b *builder) buildPlatform(ctx context.Context, goos, arch, docsDir string) error {
	name := strings.Join([]string{"holdfast", b.build.file, goos, arch}, "_")
	stage := filepath.Join(b.work, name)
	program, err := b.compile(ctx, goos, arch)
	if err != nil {
		return err
	}
	if err := errors.Join(os.CopyFS(stage, os.DirFS(docsDir)), copyFile(program, stage)); err != nil {
		return err
	}
	libraries, err := readLibraries(program)
	if err != nil {
		return err
	}
	licenses, err := libraries.licenseTexts(ctx)
	if err == nil {
		err = os.WriteFile(filepath.Join(stage, "LICENSES-OF-LIBRARIES"), licenses, 0o644)
	}
	bill, errBill := libraries.sbom(b.build, goos, arch)
	err = errors.Join(err, errBill, copyFile("LICENSE", stage), os.WriteFile(filepath.Join(b.out, name+".cdx.json"), bill, 0o644))
	if goos == "linux" {
		for _, f := range []string{"package/holdfast.service", "package/holdfast.yaml", "package/00-holdfast.conf", "prometheus/alerts.yaml", "helm/files/dashboard.json"} {
			err = errors.Join(err, copyFile(filepath.Join("deploy", f), stage))
		}
	}
	if err != nil {
		return err
	}
	if err := writeArchive(filepath.Join(b.out, name+".tar.gz"), stage, b.build.time); err != nil {
		return err
	}
	if goos != "linux" || b.nfpm == "" {
		return nil
	}
	return b.buildPackages(ctx, stage, arch, filepath.Join(b.out, name))
}

// buildPackages builds a package in each requested format from the staging directory.
func (b *builder) buildPackages(ctx context.Context, stagingDir, arch, basePath string) error {
	scripts, err := filepath.Glob("deploy/package/*.sh")
	if err != nil || len(scripts) == 0 {
		return errors.Join(errors.New("no scripts found in deploy/package; run this command from the repository root"), err)
	}
	for _, f := range append(scripts, "deploy/package/nfpm.yaml") {
		if err := copyFile(f, stagingDir); err != nil {
			return err
		}
	}
	if err := setTimes(stagingDir, b.build.time); err != nil {
		return err
	}
	program, err := filepath.Abs(b.nfpm)
	if err != nil {
		return err
	}
	for format := range strings.SplitSeq(b.packageFormats, ",") {
		target, err := filepath.Abs(basePath + "." + format)
		if err != nil {
			return err
		}
		cmd := exec.CommandContext(ctx, program, "package", "--config", "nfpm.yaml", "--packager", format, "--target", target)
		cmd.Dir = stagingDir
		cmd.Env = append(os.Environ(), "DIST_ARCH="+arch, "DIST_VERSION="+b.build.packages, fmt.Sprintf("SOURCE_DATE_EPOCH=%d", b.build.time.Unix()))
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", format, err, out)
		}
	}
	return nil
}

// setTimes sets the timestamps of all files under dir, because packages record them.
func setTimes(dir string, modTime time.Time) error {
	return filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		return cmp.Or(err, os.Chtimes(path, modTime, modTime))
	})
}

// checksumsFile is the name of the file that lists the checksums of the artifacts, in the format
// that "sha256sum --check" reads.
const checksumsFile = "SHA256SUMS"

func (b *builder) writeChecksums() error {
	files, err := filepath.Glob(filepath.Join(b.out, "holdfast_*"))
	if err != nil {
		return err
	}
	slices.Sort(files)
	var sums strings.Builder
	for _, f := range files {
		content, err := os.ReadFile(f)
		if err != nil {
			return err
		}
		fmt.Fprintf(&sums, "%x  %s\n", sha256.Sum256(content), filepath.Base(f))
		fmt.Println(f)
	}
	return os.WriteFile(filepath.Join(b.out, checksumsFile), []byte(sums.String()), 0o644)
}
