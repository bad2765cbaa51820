// The audit log: who did what in the cluster, and the history of one object.

import { html, useState } from '../language.js';
import { readAdmin } from '../api/admin.js';
import { rights } from '../api/rights.js';
import { link, open } from '../route.js';
import { useStore } from '../store.js';
import { exactMoment, moment } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Badge, Button, Check, Crumbs, Empty, Failure, Field, Head, Loading, Name, Note } from '../ui/parts.js';
import { Details } from './auditline.js';
import { about, outcome, what, who } from './audittext.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('./audittext.js').Line} Line */
/** @typedef {{lines: Line[], more: boolean, complete_since: string, changes_since?: string, missing?: string[]}} Page */
/** As the server takes it, but for "reads". @typedef {Record<string, string>} Filter */

/** How many lines a page has. */
const size = 100;

/** The history of an object is the log with a filter that one does not change. @param {string} bucket @param {string} key */
export const historyOf = (bucket, key) => link('activity', 'log', new URLSearchParams({ bucket, key, whole: 'true' }).toString());

/** A button for the page of an object. Only operators see the log. @param {{bucket: string, object: string}} props */
export const History = ({ bucket, object }) => useStore(rights)?.cluster && html`<${Button} icon="versions" href=${historyOf(bucket, object)}>History</${Button}>`;

/** What the server is asked. Most requests only read, so they are left out unless somebody wants them, or it is about one object. @param {Filter} filter @returns {Filter} */
const asked = ({ reads, ...filter }) => (reads || filter.whole ? filter : { ...filter, changes: 'true' });

/** Reads the lines that follow on those that are there. The last moment comes again, for several lines can be of it. @param {Session} session @param {Filter} filter @param {Line[]} before @returns {Promise<Page>} */
async function read(session, filter, before) {
  const last = before[before.length - 1];
  const known = new Set(before.map((l) => `${l.node} ${l.seq}`));
  /** @type {Page} */
  const page = await readAdmin(session, 'audit', { ...asked(filter), ...(last && { until: last.time }), limit: String(size) });
  return { ...page, lines: [...before, ...page.lines.filter((l) => !known.has(`${l.node} ${l.seq}`))] };
}

/** @param {{session: Session, filter: Filter, tabs: unknown}} props */
export function AuditLog({ session, filter, tabs }) {
  const text = JSON.stringify(filter);
  const { data, error, reload } = useLoad(() => read(session, filter, []), [session, text]);
  const [older, setOlder] = useState(/** @type {{after: Page, page: Page} | null} */ (null));
  const [shown, setShown] = useState(/** @type {Line | null} */ (null));
  const [failed, setFailed] = useState(/** @type {unknown} */ (null));
  const page = data && older?.after === data ? older.page : data; // what was added belongs to a list that may have been read again
  const next = () => page && data && read(session, filter, page.lines).then((more) => { setFailed(null); setOlder({ after: data, page: more }); }, setFailed);
  const object = filter.whole ? filter.key : '';
  const crumbs = [{ text: filter.bucket, href: link('objects', filter.bucket) }, { text: object, href: link('object', filter.bucket, object) }];
  return html`${object ? html`<${Head} title="History" lead="Who did what to this object." crumbs=${html`<${Crumbs} list=${crumbs} />`} />`
      : html`<${Head} title="Activity" lead="Who changed what, on all nodes.">${data && html`<${Button} onClick=${reload}>Refresh</${Button}>`}</${Head}>${tabs}<${Filters} key=${text} filter=${filter} />`}
    <${Failure} error=${error ?? failed} what="see the audit log" />
    ${page ? html`<${Lines} page=${page} object=${object} show=${setShown} next=${next} />` : !error && html`<${Loading} />`}
    ${shown && html`<${Details} line=${shown} close=${() => setShown(null)} />`}`;
}

/** @param {string | undefined} time of the server @returns {string} for a field, which has the time zone of the user */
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
    <${Field} label="Key begins with" value=${now.key ?? ''} onInput=${set('key')} />
    <${Check} label="Also what only read" checked=${now.reads === 'true'} onChange=${set('reads')} />
    <div class="actions"><${Button} type="submit" kind="primary" icon="search">Search</${Button}>${Object.keys(filter).length > 0 && html`<${Button} kind="plain" href=${link('activity', 'log')}>Clear</${Button}>`}</div></form>`;
}

/** Says since when there is a log, and what is not in it. @param {{page: Page}} props */
function Completeness({ page }) {
  const since = moment(page.complete_since);
  const changes = moment(page.changes_since ?? page.complete_since);
  return html`${Boolean(page.missing?.length) && html`<div class="gap"><${Note} kind="warn">These nodes do not respond or have no audit log, so their requests are not here: ${page.missing?.join(', ')}</${Note}></div>`}
    ${since && html`<p class="small muted">The log goes back to ${since}.${changes !== since && ` Changes go back to ${changes}.`}</p>`}`;
}

/** @param {{page: Page, object: string, show: (line: Line) => void, next: () => void}} props */
function Lines({ page, object, show, next }) {
  if (!page.lines.length) {
    const off = !moment(page.complete_since) && Boolean(page.missing?.length);
    return html`<div class="card">${off ? html`<${Empty} icon="versions" title="The audit log is off"><p>Nothing is recorded. To turn it on, set <code>audit-log: /var/log/holdfast</code> in the configuration of all nodes, and restart them one after the other.</p></${Empty}>`
      : html`<${Empty} icon="search" title="Nothing found"><p>No request in the log is like this.</p></${Empty}>`}</div>${!off && html`<${Completeness} page=${page} />`}`;
  }
  return html`<div class="card flush"><table class="tall who-did"><thead><tr><th>Time</th><th>Who</th><th>What</th>${!object && html`<th class="wide">Object</th>`}<th class="wide">From</th><th class="tools"><span class="hidden">Details</span></th></tr></thead>
    <tbody>${page.lines.map((l) => html`<${Row} key=${l.node + l.seq} line=${l} object=${object} show=${show} />`)}</tbody></table>
    ${page.more && html`<div class="pager"><${Button} onClick=${next}>Show older</${Button}></div>`}</div>
    <${Completeness} page=${page} />`;
}

/** @param {{line: Line, object: string, show: (line: Line) => void}} props */
function Row({ line, object, show }) {
  const [kind, result] = outcome(line, object);
  const name = about(line, object);
  return html`<tr><td class="date">${exactMoment(line.time)}</td><td><${Name} text=${who(line)} /></td>
    <td>${what(line, object)}${result && html` <${Badge} kind=${kind}>${result}</${Badge}>`}${!object && html`<span class="sub"><${Name} text=${name} /></span>`}</td>
    ${!object && html`<td class="wide"><${Name} text=${name} /></td>`}<td class="wide muted">${line.remotehost || '–'}</td>
    <td class="tools"><${Button} kind="plain" onClick=${() => show(line)}>Details<span class="hidden"> of ${what(line)} by ${who(line)}</span></${Button}></td></tr>`;
}
