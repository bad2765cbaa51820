// Package steps sees each step that a program takes towards its disks, in one order over all its threads, before the
// kernel takes it, and can end the program there: before the n-th, whichever that is. It can also make
// one step fail with an error.
//
// A step is a system call that creates or writes to a file, makes something durable, or changes a directory. The
// kernel tells of them by seccomp's user notifications: a filter that the program is started with names the calls, and
// each waits until this process lets it go on. It needs Linux 5.19.
package steps
