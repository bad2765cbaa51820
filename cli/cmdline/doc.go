// Package cmdline provides what all commands need to read their arguments: flag types, flags from
// environment variables, suggestions for mistyped names, and exit statuses.
package cmdline
