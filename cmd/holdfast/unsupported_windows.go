package main

import _ "embed"

// The pattern below matches no file, so the go command prints it as an error and stops before it
// compiles any package. Compiling would produce dozens of errors about missing system calls.

//go:embed "Holdfast does not run on Windows. Use WSL 2 or Docker"
var _ string
