//go:build integration

package console_test

import (
	"fmt"
	"testing"

	"holdfast/erasure"
	"holdfast/internal/testsupport/healthtest"
	"holdfast/internal/testsupport/servertest"
)

// Every problem gets a message that would suggest all actions, if the page read it.
func TestProblemActionsDependOnlyOnCodes(t *testing.T) {
	t.Parallel()
	p := newTestEnv(t, 1, erasure.Scheme{K: 1}).openSignedIn(t, servertest.Root.AccessKey, servertest.Root.SecretKey)
	p.Click("Cluster")
	p.WaitUntil("[...document.querySelectorAll('.jobs tbody tr')].some((row) => row.innerText.includes('lifecycle'))")
	const outage = "Add drive, Mark as lost"
	actions := map[string]string{
		"node-unreachable": "Mark as lost", "drive-offline": outage, "drive-unreachable": outage, "rebalance-paused": "Resume", "scrub-paused": "Resume",
		"drive-full": "Add drive", "writes-failing": "Add drive", "space-low": "Add drive", "shards-unplaceable": "Add drive",
	}
	var codes, want string
	for _, code := range healthtest.Codes(t) {
		codes, want = codes+code+" ", want+actions[code]+";"
	}
	p.Eval(fmt.Sprintf(`(() => {
		const real = fetch;
		globalThis.fetch = async (url, how) => {
			const status = await (await real(url, how)).json();
			const [{ id: drive, node }] = status.drives;
			const message = 'drive ' + drive.slice(0, 8) + ' (a:b) is unreachable: add drives, or run holdfast admin scrub resume';
			const problems = %q.trim().split(' ').map((code) => ({ code, severity: 'warning', subject: { node, drive }, message }));
			const jobs = [{ name: 'lifecycle', state: 'failing', done: 0, total: 0, last_error: '<b>no leader</b>' }];
			return Response.json({ ...status, problems, trouble: [message], jobs });
		};
	})()`, codes), nil)
	p.WaitForText("<b>no leader</b>")
	var got string
	p.Eval(`[...document.querySelectorAll('.problems > li')].map((item) =>
		[...item.querySelectorAll('button')].map((b) => b.textContent.match(/Mark as lost|.*/)[0].trim()).join(', ') + ';').join('')`, &got)
	if got != want {
		t.Errorf("the problems %s have the actions\n%s, want\n%s", codes, got, want)
	}

	// Likewise, only the reason of an error decides whether an upload is retried.
	p.Eval(`Promise.all([import('./api/request.js'), import('./api/retry.js')]).then(([{ toError }, { isTransient }]) =>
		['<Reason>Importing</Reason>', '<Message>This bucket is being imported</Message>'].map((x) => isTransient(toError(503, '<Error>' + x + '</Error>'))).join())`, &got)
	if got != "false,true" {
		t.Errorf("isTransient returns %s", got)
	}
}
