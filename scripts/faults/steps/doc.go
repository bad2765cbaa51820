// Package steps intercepts a program's disk operations before the kernel executes them. Each such
// operation is called a step, and the steps of all threads form a single sequence. The package can
// kill the program before the n-th step, or make one step fail with an error.
//
// A step is a system call that creates or writes a file, syncs data, or modifies a directory. The
// program runs under a seccomp filter that reports these calls through user notifications. Each
// call blocks until this process allows it to continue. The package requires Linux 5.19.
package steps
