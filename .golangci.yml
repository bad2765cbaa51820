# golangci-lint, version 2. `make lint` runs it. Which package may import which is in internal/tidy.
version: "2"

run:
  build-tags: [integration]

linters:
  default: none
  enable:
    - bodyclose        # a response body left open keeps its connection
    - depguard         # packages that nobody uses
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
      comparison: false # io.Reader's contract is a bare io.EOF, and hot paths ask for it at each read
    errcheck:
      exclude-functions:
        # Closing or removing what was only read, or what failed already, has nobody to tell.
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
        - -ST1016 # a method that only tests add may name its receiver as they do
        - -ST1003 # names: initialisms are as the neighbouring code has them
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
              desc: use math/rand/v2, or crypto/rand for what must not be guessed
            - pkg: log$
              desc: use log/slog, by Config
            - pkg: github.com/pkg/errors
              desc: use errors and fmt.Errorf
  exclusions:
    generated: strict
    presets: [comments, std-error-handling]
    rules:
      - path: internal/vfs/os
        linters: [unconvert] # these fields have other sizes on other systems
      - path: (_test\.go|test/[a-z]+\.go)$
        linters: [bodyclose, errcheck, unconvert]
      - path: ^scripts/
        linters: [errcheck, errorlint]

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
