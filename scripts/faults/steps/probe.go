package steps

import "os/exec"

// Probe returns an error if this machine cannot intercept a program's system calls.
func Probe() error {
	cmd := exec.Command("true")
	if _, err := Start(cmd, 0); err != nil {
		return err
	}
	return cmd.Wait()
}
