// The table of traced requests, and the page with the requests of one interval of the charts.

import { html, t, useState } from '../language.js';
import { readAdmin } from '../api/admin.js';
import { useAdminRoutes } from '../api/permissions.js';
import { link } from '../route.js';
import { Badge, Button, Crumbs, Empty, Failure, Head, Loading, Name, Note } from '../ui/components.js';
import { Dialog } from '../ui/dialog.js';
import { bytes, formatExactTime, latency } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { clock } from '../ui/stale.js';

/** @typedef {import('../api/trace.js').Request} Request */
/** @typedef {import('../api/trace.js').MissingNode} MissingNode */

/** @param {number} ns */
const elapsed = (ns) => latency(ns / 1e9);

/** @param {Request} r */
const resource = (r) => [r.bucket, r.object].filter(Boolean).join('/');

/** Returns the phases that took any time, longest first. @param {Request} r */
function phasesOf({ phases: p = {} }) {
  /** @type {[name: string, ns?: number][]} */
  const all = [[t`Waiting for memory`, p.memory_ns], [t`Authorization`, p.authorization_ns], [t`Metadata`, p.metadata_ns], [t`Drives`, p.drives_ns], [t`Client`, p.client_ns], [t`Other`, p.other_ns]];
  return all.flatMap(([name, ns]) => (ns ? [{ name, ns }] : [])).sort((a, b) => b.ns - a.ns);
}

/** @param {{request: Request, close: () => void}} props */
function Details({ request: r, close }) {
  const { slowest_drive: drive, slowest_leader: leader } = r.phases ?? {};
  const facts = [
    [t`Time`, formatExactTime(r.time)], [t`Node`, r.node], [t`User`, r.user], [t`Address`, r.client], [t`User agent`, r.user_agent], [t`Bucket`, r.bucket], [t`Object`, r.object],
    [t`Response`, [r.status, r.error].filter(Boolean).join(' ')], [t`Cause`, r.cause], [t`Missing permission`, r.missing_action],
    [t`Received, sent`, `${bytes(r.received_bytes ?? 0)}, ${bytes(r.sent_bytes ?? 0)}`], [t`Request ID`, r.request_id],
    [t`Duration`, elapsed(r.duration_ns)], ...phasesOf(r).map(({ name, ns }) => ['– ' + name, elapsed(ns)]),
    [t`Slowest drive`, drive && `${drive.path ? `${drive.node}:${drive.path}` : drive.id}, ${elapsed(drive.duration_ns)}`],
    [t`Slowest metadata leader`, leader && `${leader.node || leader.address}, ${elapsed(leader.duration_ns)}`],
  ];
  return html`<${Dialog} title=${r.operation} broad=${true} close=${close}>
    <dl class="facts">${facts.filter(([, value]) => value).map(([name, value]) => html`<dt>${name}</dt><dd><bdi>${value}</bdi></dd>`)}</dl></${Dialog}>`;
}

/** @param {{request: Request, show: (request: Request) => void}} props */
const Row = ({ request: r, show }) => html`<tr><td class="date">${clock(Date.parse(r.time))}</td><td class="wide muted">${r.node}</td><td class="wide"><${Name} text=${r.user ?? ''} /></td>
  <td>${r.operation}<span class="sub"><${Name} text=${resource(r)} /></span></td><td class="wide"><${Name} text=${resource(r)} /></td>
  <td><${Badge} kind=${r.status >= 500 ? 'bad' : r.status >= 400 ? 'warn' : ''}>${r.status} ${r.error}</${Badge}></td>
  <td class="number">${elapsed(r.duration_ns)}</td><td class="wide muted">${phasesOf(r)[0]?.name}</td>
  <td class="tools"><${Button} kind="plain" onClick=${() => show(r)}>${t`Details`}<span class="hidden"> ${r.operation} ${r.status}</span></${Button}></td></tr>`;

/** @param {{requests: Request[]}} props */
export function RequestTable({ requests }) {
  const [shown, setShown] = useState(/** @type {Request | null} */ (null));
  return html`<div class="card flush"><table class="tall requests"><thead><tr><th>Time</th><th class="wide">Node</th><th class="wide">User</th><th>Operation</th><th class="wide object">Object</th>
      <th>Response</th><th class="number">Duration</th><th class="wide">Longest phase</th><th class="tools"><span class="hidden">Details</span></th></tr></thead>
    <tbody>${requests.map((r) => html`<${Row} key=${r.node + r.request_id + r.time} request=${r} show=${setShown} />`)}</tbody></table></div>
    ${shown && html`<${Details} request=${shown} close=${() => setShown(null)} />`}`;
}

/** @param {{missing?: MissingNode[]}} props */
export const MissingNodes = ({ missing }) => Boolean(missing?.length) && html`<div class="gap"><${Note} kind="warn">
  ${t`The requests to these nodes are missing: ${missing?.map((m) => `${m.node} (${m.reason})`).join(', ')}`}</${Note}></div>`;

/**
 * Shows the requests that the nodes have retained for a period, slowest first.
 * @param {{session: import('../api/sign.js').Session, query: Record<string, string>}} props
 */
export function RecentRequests({ session, query }) {
  const { since = '', until = '' } = query;
  const mayCall = useAdminRoutes();
  const { data, error } = useLoad((signal) => /** @type {Promise<{requests?: Request[], missing?: MissingNode[]}>} */ (readAdmin(session, 'trace/recent', query, signal)), [session, JSON.stringify(query)]);
  const requests = (data?.requests ?? []).toSorted((a, b) => b.duration_ns - a.duration_ns);
  return html`<${Head} title=${t`Requests from ${clock(Date.parse(since))} to ${clock(Date.parse(until))}`} crumbs=${html`<${Crumbs} list=${[{ text: t`Activity`, href: link('activity') }]} />`}
      lead="This is a sample. Each node keeps a few of its slow, rejected and failed requests for one hour.">
      ${mayCall('GET audit') && html`<${Button} icon="search" href=${link('activity', 'log', new URLSearchParams({ since, until, reads: 'true' }).toString())}>All requests in the audit log</${Button}>`}</${Head}>
    <${Failure} error=${error} what="see the requests" /><${MissingNodes} missing=${data?.missing} />
    ${requests.length > 0 ? html`<${RequestTable} requests=${requests} />`
    : data ? html`<div class="card"><${Empty} icon="search" title="No slow or failed requests"><p>The sample omits status 404, and successful requests that took less than 100 ms.</p></${Empty}></div>` : !error && html`<${Loading} />`}`;
}
