# Configuration for golangci-lint version 2, run by `make lint`. Import layering is checked
# separately, in internal/repolint.
version: "2"

run:
  build-tags: [integration]

linters:
  default: none
  enable:
    - bodyclose        # an unclosed response body leaks its connection
    - depguard         # bans the packages listed below
    - errcheck
    - errorlint        # wrapped errors are compared with errors.Is and errors.As
    - gochecknoinits
    - govet
    - ineffassign
    - makezero
    - misspell
    - staticcheck
    - unconvert
    - unused
  settings:
    errorlint:
      comparison: false # io.Reader returns io.EOF unwrapped, and hot paths compare it on every read
    errcheck:
      exclude-functions:
        # Errors from read-only files and from cleanup after a failure are not actionable.
        - (io.Closer).Close
        - (*os.File).Close
        - (io.ReadCloser).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - os.Remove
        - os.RemoveAll
        - (*math/rand/v2.ChaCha8).Read
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    staticcheck:
      checks:
        - all
        - -ST1016 # methods defined in test files may use a different receiver name
        - -ST1003 # initialisms follow the surrounding code
        - -QF*
    depguard:
      rules:
        main:
          list-mode: lax
          files: ["$all"]
          deny:
            - pkg: io/ioutil
              desc: use io and os
            - pkg: math/rand$
              desc: use math/rand/v2, or crypto/rand for values that must be unpredictable
            - pkg: log$
              desc: use the log/slog logger passed in Config
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf
  exclusions:
    generated: strict
    presets: [comments, std-error-handling]
    rules:
      - path: internal/vfs/os
        linters: [unconvert] # the types of these fields differ between platforms
      - path: (_test\.go|test/[a-z]+\.go)$
        linters: [bodyclose, errcheck, unconvert]
      - path: ^scripts/
        linters: [errcheck, errorlint]

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
