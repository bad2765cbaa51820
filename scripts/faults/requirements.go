package main

import (
	"errors"
	"os"
	"os/exec"
	"strings"

	"holdfast/scripts/faults/disk"
	"holdfast/scripts/faults/netns"
	"holdfast/scripts/faults/report"
	"holdfast/scripts/faults/steps"
)

// A requirement is a capability that some tests need and that not every machine has.
type requirement string

const (
	needNamespaces  requirement = "namespaces"
	needPowerCuts   requirement = "power cuts"
	needSteps       requirement = "crash points"
	needStrace      requirement = "strace"
	needDocker      requirement = "docker"
	needBtrfs       requirement = "btrfs"
	needFaultyDisks requirement = "faulty disks"
	needBackupTools requirement = "backup tools"
)

// allRequirements returns every requirement, in display order.
func allRequirements() []requirement {
	return []requirement{needNamespaces, needPowerCuts, needSteps, needStrace, needDocker, needBtrfs, needFaultyDisks, needBackupTools}
}

// probe returns an error if this machine does not meet the requirement.
func (r requirement) probe() error {
	switch r {
	case needNamespaces:
		return netns.Probe()
	case needPowerCuts:
		return disk.Probe()
	case needBtrfs:
		return disk.ProbeBtrfs()
	case needFaultyDisks:
		return disk.ProbeArray()
	case needBackupTools:
		_, rsync := exec.LookPath("rsync")
		_, restic := exec.LookPath("restic")
		return errors.Join(rsync, restic)
	case needSteps:
		return steps.Probe()
	case needStrace:
		out, err := exec.Command("strace", "-f", "--seccomp-bpf", "-o", os.DevNull, "-e", "inject=fsync:error=EIO", "true").CombinedOutput()
		if err != nil {
			return errors.Join(err, errors.New(strings.TrimSpace(string(out))))
		}
		return nil
	}
	cmd := exec.Command("scripts/able", "docker", "true")
	cmd.Env = append(os.Environ(), report.EnvMustRun+"=")
	out, err := cmd.CombinedOutput()
	if why, skipped := strings.CutPrefix(string(out), "SKIPPED: true: "); skipped {
		return errors.New(strings.TrimSpace(why))
	}
	return err
}

// checkRequirements reports whether this machine meets all of the given requirements. It records
// each unmet requirement in the report as a skipped test.
func checkRequirements(rep *report.Report, testName string, required ...requirement) bool {
	ok := true
	for _, n := range required {
		if err := n.probe(); err != nil {
			rep.Skip(testName, string(n)+": "+err.Error())
			ok = false
		}
	}
	return ok
}
