// Package display formats the output of commands: tables, quantities, progress and prompts. Output
// may contain text from clients and servers, so it is written through a Screen, which escapes the
// characters that a terminal would interpret.
package display
