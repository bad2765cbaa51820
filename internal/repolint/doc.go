// Package repolint holds tests that enforce the repository's conventions: import layering,
// package-level state, file length, and up-to-date generated code.
//
// The rules and their exceptions are tables at the top of each test file. Every exception must have
// a reason.
package repolint
