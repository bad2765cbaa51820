package exchangecmd

import (
	"strings"
	"testing"

	"holdfast/cli/display"
	"holdfast/exchange/targets"
)

func TestTargetTableShowsSSECReplication(t *testing.T) {
	for want, target := range map[string]targets.Target{
		"replicated": {Kind: targets.S3, ReplicateSSEC: true},
		"skipped":    {Kind: targets.S3},
		"-":          {Kind: targets.Webhook},
	} {
		var out strings.Builder
		targetTable([]targets.Status{{Target: target}}).Print(display.NewScreen(&out))
		if !strings.HasSuffix(out.String(), " "+want+"\n") {
			t.Errorf("the last column is not %q:\n%s", want, &out)
		}
	}
}
