// Package offlinecmd implements the commands that read a server's files without a running server:
// "holdfast rescue" and "holdfast audit".
package offlinecmd
