package main

import _ "embed"

// The pattern below matches no file, so the go command prints it and stops. This happens before
// any package is compiled, which would produce dozens of errors about missing system calls.

//go:embed "Holdfast does not run on Windows. Use WSL 2 or Docker"
var _ string
