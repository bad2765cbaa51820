// Package servercmd implements "holdfast server" and "holdfast dev", which build a server.Config
// from flags, environment variables and the configuration file, and the commands that help to set
// up a server.
package servercmd
