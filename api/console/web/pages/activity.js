// The activity page: request charts for the last hour, the live trace and the audit log.

import { html, t } from '../language.js';
import { pollAdmin } from '../api/admin.js';
import { useAdminRoutes } from '../api/permissions.js';
import { link } from '../route.js';
import { Chart } from '../ui/chart.js';
import { bytes, count, decimal, latency } from '../ui/format.js';
import { Latest } from '../ui/stale.js';
import { useLoad } from '../ui/load.js';
import { Empty, Failure, Head, Loading, Note } from '../ui/components.js';
import { AuditLog } from './audit.js';
import { RecentRequests } from './requests.js';
import { LiveTrace } from './trace.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {{at: string, requests: number, rejected: number, failed: number, received_bytes: number, sent_bytes: number, median_seconds: number, p99_seconds: number}} Point */
/** @typedef {{name: string, total: {requests: number, rejected?: number, failed?: number}, points: number[]}} Series */
/** @typedef {{interval_seconds: number, points: Point[], missing?: string[], operations?: Series[], nodes?: Series[]}} Activity */

const refresh = 10_000;
/** The number of series that get their own line. The remaining series share one. */
const maxLines = 5;

/** @param {number} n */
const rate = (n) => `${n < 10 ? decimal(n) : count(n)}/s`;

/** @param {{current: string}} props */
function Tabs({ current }) {
  const mayCall = useAdminRoutes();
  const tabs = [['', t`Last hour`, 'GET activity'], ['trace', t`Live trace`, 'GET trace'], ['log', t`Audit log`, 'GET audit']].filter(([, , route]) => mayCall(route));
  return html`<nav class="tabs" aria-label="Activity">${tabs.map(([part, text]) =>
    html`<a href=${part ? link('activity', part) : link('activity')} aria-current=${part === current ? 'page' : undefined}>${text}</a>`)}</nav>`;
}

/** @param {{session: Session, parts: string[]}} props */
export function Activity({ session, parts: [tab, query = ''] }) {
  const filter = Object.fromEntries(new URLSearchParams(query));
  const tabs = html`<${Tabs} current=${tab} />`;
  switch (tab) {
    case 'log': return html`<${AuditLog} session=${session} filter=${filter} tabs=${tabs} />`;
    case 'trace': return html`<${LiveTrace} key=${query} session=${session} filter=${filter} tabs=${tabs} />`;
    case 'requests': return html`<${RecentRequests} session=${session} query=${filter} />`;
  }
  return html`<${Stats} session=${session} />`;
}

/** @param {{session: Session}} props */
function Stats({ session }) {
  const { data, error } = useLoad((signal) => /** @type {Promise<Activity>} */ (pollAdmin(session, 'activity', signal)), [session], refresh);
  const last = data?.points[data.points.length - 1];
  return html`<${Head} title="Activity" lead="S3 requests in the last hour, across all nodes." /><${Tabs} current="" />
    ${!data && (error ? html`<${Failure} error=${error} what="see the activity" />` : html`<${Loading} />`)}
    ${data && html`<${Latest} error=${error} at=${last ? Date.parse(last.at) - session.offset : Date.now()}>
      ${data.missing && html`<div class="gap"><${Note} kind="warn">These nodes did not respond and are not included: ${data.missing.join(', ')}</${Note}></div>`}
      ${data.points.length > 1 ? html`<${Totals} points=${data.points} /><${Charts} ...${data} />` : html`<div class="card"><${Empty} icon="chart" title="No data yet"><p>Data appears within 30 seconds after the server starts.</p></${Empty}></div>`}</${Latest}>`}`;
}

/** @param {{points: Point[]}} props */
function Totals({ points }) {
  const sum = (/** @type {keyof Point} */ field) => points.reduce((total, p) => total + Number(p[field]), 0);
  const totals = [[t`Requests`, count(sum('requests'))], [t`Rejected (4xx)`, count(sum('rejected'))], [t`Failed (5xx)`, count(sum('failed')), sum('failed') > 0 ? 'bad' : ''],
    [t`Uploads`, bytes(sum('received_bytes'))], [t`Downloads`, bytes(sum('sent_bytes'))]];
  return html`<div class="cards totals">${totals.map(([title, figure, kind = '']) => html`<section class="card fact"><h2>${title}</h2><p class=${'figure ' + kind}>${figure}</p></section>`)}</div>`;
}

/**
 * Charts the requests per operation or node, and lists the totals of each.
 * @param {{title: string, series?: Series[], interval: number, times: Date[], href?: (index: number) => string}} props
 */
function Split({ series = [], interval, ...chart }) {
  const busiest = series.toSorted((a, b) => b.total.requests - a.total.requests);
  /** @param {string} name @param {Series[]} list */
  const line = (name, list) => ({ name, values: chart.times.map((_, i) => list.reduce((total, s) => total + s.points[i], 0) / interval) });
  const rest = busiest.slice(maxLines);
  const lines = [...busiest.slice(0, maxLines).map((s) => line(s.name, [s])), ...(rest.length ? [line(t`Other`, rest)] : [])];
  return series.length > 0 && html`<${Chart} ...${chart} format=${rate} lines=${lines}><table>
    <thead><tr><th>Name</th><th class="number">Requests</th><th class="number">${'4xx'}</th><th class="number">${'5xx'}</th></tr></thead>
    <tbody>${busiest.map(({ name, total: { requests, rejected = 0, failed = 0 } }) => html`<tr key=${name}><td class="name">${name}</td><td class="number">${count(requests)}</td>
      <td class="number">${count(rejected)}</td><td class=${failed ? 'number wrong' : 'number'}>${count(failed)}</td></tr>`)}</tbody></table></${Chart}>`;
}

/** @param {Activity} props */
function Charts({ interval_seconds: interval, points, operations, nodes }) {
  const mayCall = useAdminRoutes();
  const times = points.map((p) => new Date(p.at));
  /** @param {string} name @param {(p: Point) => number | null} value @param {'rejected' | 'failed'} [kind] */
  const line = (name, value, kind) => ({ name, values: points.map(value), kind });
  const per = (/** @type {keyof Point} */ field) => (/** @type {Point} */ p) => Number(p[field]) / interval;
  const when = (/** @type {keyof Point} */ field) => (/** @type {Point} */ p) => (p.requests ? Number(p[field]) : null);
  /** @param {Record<string, string>} filter */
  const linkTo = (filter) => (mayCall('GET trace/recent') ? (/** @type {number} */ i) => link('activity', 'requests',
    new URLSearchParams({ since: new Date(times[i].getTime() - interval * 1000).toISOString(), until: times[i].toISOString(), ...filter }).toString()) : undefined);
  const shared = { times, href: linkTo({}) };
  return html`<div class="charts">
    <${Chart} title="Requests" ...${shared} format=${rate} lines=${[line(t`All`, per('requests'))]} />
    <${Chart} title="Errors" times=${times} href=${linkTo({ errors: 'true' })} format=${rate} lines=${[line(t`Rejected (4xx)`, per('rejected'), 'rejected'), line(t`Failed (5xx)`, per('failed'), 'failed')]} />
    <${Chart} title="Throughput" ...${shared} format=${(/** @type {number} */ n) => bytes(n) + '/s'} base=${1024} lines=${[line(t`Uploads`, per('received_bytes')), line(t`Downloads`, per('sent_bytes'))]} />
    <${Chart} title="Latency" ...${shared} format=${latency} lines=${[line(t`Median`, when('median_seconds')), line(t`99th percentile`, when('p99_seconds'))]} />
    <${Split} title="Requests by operation" ...${shared} series=${operations} interval=${interval} />
    <${Split} title="Requests by node" ...${shared} series=${nodes} interval=${interval} />
  </div>`;
}
