package sysinfo

import (
	"testing"
	"testing/fstest"
)

func TestCPUMeterKeepsTimeOfExitedThreads(t *testing.T) {
	var m CPUMeter
	for i, step := range []struct {
		threads map[string]string
		want    CPUTime
	}{
		{nil, CPUTime{}},
		{map[string]string{"1": "100 10 3\n", "2": "200 20 4\n"}, CPUTime{300, 30}},
		{map[string]string{"1": "150 15 5\n", "3": "1 2 1\n", "4": ""}, CPUTime{351, 37}},
	} {
		root := fstest.MapFS{}
		for thread, text := range step.threads {
			root["proc/self/task/"+thread+"/schedstat"] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := m.Read(root); got != step.want {
			t.Errorf("step %d: got %+v, want %+v", i, got, step.want)
		}
	}
}
