// Package local finds the credentials, secrets and keys that commands read from the local
// environment and files, and the test server of the current directory.
package local
