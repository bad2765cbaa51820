// The audit log page, for the whole cluster or for one object.

import { html, t, useState } from '../language.js';
import { readAdmin } from '../api/admin.js';
import { useAdminRoutes } from '../api/permissions.js';
import { link, open } from '../route.js';
import { formatExactTime, formatTime } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Badge, Button, Check, Crumbs, Empty, Failure, Field, Head, Loading, Name, Note } from '../ui/components.js';
import { Details } from './auditline.js';
import { resourceName, outcome, actionName, callerName } from './audittext.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('./audittext.js').Line} Line */
/** @typedef {{lines: Line[], more: boolean, complete_since: string, changes_since?: string, missing?: string[]}} Page */
/**
 * The server's query parameters, plus "reads", which only the console uses.
 * @typedef {Record<string, string>} Filter
 */

/** The number of entries per page. */
const size = 100;

/**
 * Returns the URL of an object's history, which is the audit log with a fixed filter.
 * @param {string} bucket
 * @param {string} key
 */
export const historyOf = (bucket, key) => link('activity', 'log', new URLSearchParams({ bucket, key, whole: 'true' }).toString());

/**
 * A button that links to an object's history. It is shown only to administrators.
 * @param {{bucket: string, object: string}} props
 */
export const History = ({ bucket, object }) => useAdminRoutes()('GET audit') && html`<${Button} icon="versions" href=${historyOf(bucket, object)}>History</${Button}>`;

/**
 * Converts a filter to a server query. Most requests are reads, so they are excluded unless the
 * user requests them or views one object's history.
 * @param {Filter} filter
 * @returns {Filter}
 */
const toQuery = ({ reads, ...filter }) => (reads || filter.whole ? filter : { ...filter, changes: 'true' });

/**
 * Fetches the next page and appends it to before. The last timestamp is requested again, because
 * several entries can share it.
 * @param {Session} session
 * @param {Filter} filter
 * @param {Line[]} before
 * @returns {Promise<Page>}
 */
async function read(session, filter, before) {
  const last = before[before.length - 1];
  const known = new Set(before.map((l) => `${l.node} ${l.seq}`));
  /** @type {Page} */
  const page = await readAdmin(session, 'audit', { ...toQuery(filter), ...(last && { until: last.time }), limit: String(size) });
  return { ...page, lines: [...before, ...page.lines.filter((l) => !known.has(`${l.node} ${l.seq}`))] };
}

/** @param {{session: Session, filter: Filter, tabs: unknown}} props */
export function AuditLog({ session, filter, tabs }) {
  const text = JSON.stringify(filter);
  const { data, error, reload } = useLoad(() => read(session, filter, []), [session, text]);
  const [older, setOlder] = useState(/** @type {{after: Page, page: Page} | null} */ (null));
  const [shown, setShown] = useState(/** @type {Line | null} */ (null));
  const [failed, setFailed] = useState(/** @type {unknown} */ (null));
  // Discard appended pages if the list has been reloaded.
  const page = data && older?.after === data ? older.page : data;
  const next = () => page && data && read(session, filter, page.lines).then((more) => { setFailed(null); setOlder({ after: data, page: more }); }, setFailed);
  const object = filter.whole ? filter.key : '';
  const crumbs = [{ text: filter.bucket, href: link('objects', filter.bucket) }, { text: object, href: link('object', filter.bucket, object) }];
  return html`${object ? html`<${Head} title="History" lead="Requests for this object." crumbs=${html`<${Crumbs} list=${crumbs} />`} />`
      : html`<${Head} title="Activity" lead="Changes made on all nodes.">${data && html`<${Button} onClick=${reload}>Refresh</${Button}>`}</${Head}>${tabs}<${Filters} key=${text} filter=${filter} />`}
    <${Failure} error=${error ?? failed} what="see the audit log" />
    ${page ? html`<${Lines} page=${page} object=${object} show=${setShown} next=${next} />` : !error && html`<${Loading} />`}
    ${shown && html`<${Details} line=${shown} close=${() => setShown(null)} />`}`;
}

/**
 * @param {string | undefined} time a server timestamp
 * @returns {string} the local time, for an input field
 */
const local = (time) => (time ? new Date(Date.parse(time) - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 16) : '');

/** @param {{filter: Filter}} props */
function Filters({ filter }) {
  const [now, setNow] = useState(/** @type {Filter} */ ({ ...filter, since: local(filter.since), until: local(filter.until) }));
  const set = (/** @type {string} */ name) => (/** @type {any} */ e) => setNow({ ...now, [name]: e.target.type === 'checkbox' ? (e.target.checked ? 'true' : '') : e.target.value });
  /** @param {Event} event */
  const search = (event) => {
    event.preventDefault();
    const times = { since: now.since && new Date(now.since).toISOString(), until: now.until && new Date(now.until).toISOString() };
    open('activity', 'log', new URLSearchParams(Object.entries({ ...now, ...times }).map(([k, v]) => [k, v.trim()]).filter(([, v]) => v)).toString());
  };
  return html`<form class="card filter" onSubmit=${search}>
    <${Field} label="From" type="datetime-local" value=${now.since} onInput=${set('since')} /><${Field} label="To" type="datetime-local" value=${now.until} onInput=${set('until')} />
    <${Field} label="User or access key" value=${now.user ?? ''} onInput=${set('user')} /><${Field} label="Bucket" value=${now.bucket ?? ''} onInput=${set('bucket')} />
    <${Field} label="Key prefix" value=${now.key ?? ''} onInput=${set('key')} />
    <${Check} label="Include read requests" checked=${now.reads === 'true'} onChange=${set('reads')} />
    <div class="actions"><${Button} type="submit" kind="primary" icon="search">Search</${Button}>${Object.keys(filter).length > 0 && html`<${Button} kind="plain" href=${link('activity', 'log')}>Clear</${Button}>`}</div></form>`;
}

/**
 * Shows how far back the log goes and which nodes are missing from it.
 * @param {{page: Page}} props
 */
function Completeness({ page }) {
  const since = formatTime(page.complete_since);
  const changes = formatTime(page.changes_since ?? page.complete_since);
  return html`${Boolean(page.missing?.length) && html`<div class="gap"><${Note} kind="warn">Requests to these nodes are missing because the nodes are not responding or have no audit log: ${page.missing?.join(', ')}</${Note}></div>`}
    ${since && html`<p class="small muted">The log goes back to ${since}.${changes !== since && t` Changes go back to ${changes}.`}</p>`}`;
}

/** @param {{page: Page, object: string, show: (line: Line) => void, next: () => void}} props */
function Lines({ page, object, show, next }) {
  if (!page.lines.length) {
    const off = !formatTime(page.complete_since) && Boolean(page.missing?.length);
    return html`<div class="card">${off ? html`<${Empty} icon="versions" title="The audit log is off"><p>To enable it, set <code>audit-log: /var/log/holdfast</code> in the configuration of all nodes, then restart them one at a time.</p></${Empty}>`
      : html`<${Empty} icon="search" title="Nothing found"><p>No requests match these filters.</p></${Empty}>`}</div>${!off && html`<${Completeness} page=${page} />`}`;
  }
  return html`<div class="card flush"><table class="tall who-did"><thead><tr><th>Time</th><th>Caller</th><th>Action</th>${!object && html`<th class="wide">Object</th>`}<th class="wide">From</th><th class="tools"><span class="hidden">Details</span></th></tr></thead>
    <tbody>${page.lines.map((l) => html`<${Row} key=${l.node + l.seq} line=${l} object=${object} show=${show} />`)}</tbody></table>
    ${page.more && html`<div class="pager"><${Button} onClick=${next}>Show older</${Button}></div>`}</div>
    <${Completeness} page=${page} />`;
}

/** @param {{line: Line, object: string, show: (line: Line) => void}} props */
function Row({ line, object, show }) {
  const [kind, result] = outcome(line, object);
  const name = resourceName(line, object);
  return html`<tr><td class="date">${formatExactTime(line.time)}</td><td><${Name} text=${callerName(line)} /></td>
    <td>${actionName(line, object)}${result && html` <${Badge} kind=${kind}>${result}</${Badge}>`}${!object && html`<span class="sub"><${Name} text=${name} /></span>`}</td>
    ${!object && html`<td class="wide"><${Name} text=${name} /></td>`}<td class="wide muted">${line.remotehost || '–'}</td>
    <td class="tools"><${Button} kind="plain" onClick=${() => show(line)}>Details<span class="hidden"> of ${actionName(line)} by ${callerName(line)}</span></${Button}></td></tr>`;
}
