// The activity page: request charts for the last hour, and the audit log.

import { html, locale, t } from '../language.js';
import { pollAdmin } from '../api/admin.js';
import { link } from '../route.js';
import { Chart } from '../ui/chart.js';
import { bytes, count, decimal } from '../ui/format.js';
import { Latest } from '../ui/stale.js';
import { useLoad } from '../ui/load.js';
import { Empty, Failure, Head, Loading, Note } from '../ui/components.js';
import { AuditLog } from './audit.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {{at: string, requests: number, rejected: number, failed: number, received_bytes: number, sent_bytes: number, median_seconds: number, p99_seconds: number}} Point */
/** @typedef {{interval_seconds: number, points: Point[], missing?: string[]}} Activity */

const refresh = 10_000;

/** @param {number} n */
const rate = (n) => `${n < 10 ? decimal(n) : count(n)}/s`;

/** @param {number} s */
const seconds = (s) => (s >= 1 ? `${decimal(s)} s` : `${(s * 1000).toLocaleString(locale, { maximumSignificantDigits: 2 })} ms`);

/** @param {{current: string}} props */
const Tabs = ({ current }) => html`<nav class="tabs" aria-label="Activity">${[['', t`Last hour`], ['log', t`Audit log`]].map(([part, text]) =>
  html`<a href=${part ? link('activity', part) : link('activity')} aria-current=${part === current ? 'page' : undefined}>${text}</a>`)}</nav>`;

/** @param {{session: Session, parts: string[]}} props */
export const Activity = ({ session, parts }) => (parts[0] === 'log' ? html`<${AuditLog} session=${session} filter=${Object.fromEntries(new URLSearchParams(parts[1] ?? ''))} tabs=${html`<${Tabs} current="log" />`} />` : html`<${Stats} session=${session} />`);

/** @param {{session: Session}} props */
function Stats({ session }) {
  const { data, error } = useLoad((signal) => /** @type {Promise<Activity>} */ (pollAdmin(session, 'activity', signal)), [session], refresh);
  const last = data?.points[data.points.length - 1];
  return html`<${Head} title="Activity" lead="S3 requests in the last hour, across all nodes." /><${Tabs} current="" />
    ${!data && (error ? html`<${Failure} error=${error} what="see the activity" />` : html`<${Loading} />`)}
    ${data && html`<${Latest} error=${error} at=${last ? Date.parse(last.at) - session.offset : Date.now()}>
      ${data.missing && html`<div class="gap"><${Note} kind="warn">These nodes did not respond and are not included: ${data.missing.join(', ')}</${Note}></div>`}
      ${data.points.length > 1 ? html`<${Charts} ...${data} />` : html`<div class="card"><${Empty} icon="chart" title="No data yet"><p>Data appears within 30 seconds after the server starts.</p></${Empty}></div>`}</${Latest}>`}`;
}

/** @param {Activity} props */
function Charts({ interval_seconds: interval, points }) {
  const times = points.map((p) => new Date(p.at));
  /** @param {string} name @param {(p: Point) => number | null} value */
  const line = (name, value) => ({ name, values: points.map(value) });
  const per = (/** @type {keyof Point} */ field) => (/** @type {Point} */ p) => Number(p[field]) / interval;
  const when = (/** @type {keyof Point} */ field) => (/** @type {Point} */ p) => (p.requests ? Number(p[field]) : null);
  return html`<div class="charts">
    <${Chart} title="Requests" times=${times} format=${rate} lines=${[line(t`All`, per('requests'))]} />
    <${Chart} title="Throughput" times=${times} format=${(/** @type {number} */ n) => bytes(n) + '/s'} base=${1024} lines=${[line(t`Uploads`, per('received_bytes')), line(t`Downloads`, per('sent_bytes'))]} />
    <${Chart} title="Latency" times=${times} format=${seconds} lines=${[line(t`Median`, when('median_seconds')), line(t`99th percentile`, when('p99_seconds'))]} />
    <${Chart} title="Errors" times=${times} format=${rate} lines=${[line(t`Rejected (4xx)`, per('rejected')), line(t`Failed (5xx)`, per('failed'))]} />
  </div>`;
}
