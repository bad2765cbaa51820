// The live trace page.

import { html, t, useEffect, useState } from '../language.js';
import { followTrace } from '../api/trace.js';
import { open } from '../route.js';
import { Button, Check, Empty, Failure, Field, Head } from '../ui/components.js';
import { count, plural } from '../ui/format.js';
import { MissingNodes, RequestTable } from './requests.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** The query parameters of the trace. @typedef {Record<string, string>} Filter */
/**
 * requests holds the latest requests, oldest first.
 * @typedef {{requests: import('../api/trace.js').Request[], received: number, dropped: number,
 *   nodes?: string[], missing?: import('../api/trace.js').MissingNode[], error?: unknown}} Trace
 */

/** The number of requests that are kept. A busy cluster sends thousands per second. */
const maxRequests = 200;
/** The interval between updates of the page, in milliseconds. */
const renderInterval = 500;

/**
 * Follows the trace while run is positive, and starts a new one whenever run changes.
 * @param {Session} session
 * @param {Filter} filter
 * @param {number} run
 */
function useTrace(session, filter, run) {
  const [shown, setShown] = useState(/** @type {Trace} */ ({ requests: [], received: 0, dropped: 0 }));
  useEffect(() => {
    if (run <= 0) {
      return;
    }
    const abort = new AbortController();
    /** @type {Trace} */
    const trace = { requests: [...shown.requests], received: shown.received, dropped: shown.dropped };
    const render = () => setShown({ ...trace, requests: trace.requests.slice(-maxRequests) });
    const timer = setInterval(() => document.hidden || render(), renderInterval);
    render();
    followTrace(session, filter, abort.signal, (event) => {
      if (event.type === 'request') {
        trace.received++;
        if (trace.requests.push(event) >= 2 * maxRequests) {
          trace.requests.splice(0, maxRequests);
        }
      } else if (event.type === 'dropped') {
        trace.dropped += event.dropped;
      } else if (event.type === 'nodes') {
        Object.assign(trace, { nodes: event.nodes ?? [], missing: event.missing });
      }
    }).catch((error) => {
      if (!abort.signal.aborted) {
        trace.error = error;
        stop();
        render();
      }
    });
    const stop = () => { clearInterval(timer); abort.abort(); };
    return stop;
  }, [session, run]);
  return shown;
}

/** @param {{filter: Filter}} props */
function Filters({ filter }) {
  const [now, setNow] = useState(/** @type {Filter} */ ({ ...filter, slower_than: filter.slower_than?.replace(/ms$/, '') ?? '' }));
  const set = (/** @type {string} */ name) => (/** @type {any} */ e) => setNow({ ...now, [name]: e.target.type === 'checkbox' ? (e.target.checked ? 'true' : '') : e.target.value });
  /** @param {Event} event */
  const apply = (event) => {
    event.preventDefault();
    const query = { ...now, slower_than: now.slower_than && Number(now.slower_than) + 'ms' };
    open('activity', 'trace', new URLSearchParams(Object.entries(query).map(([k, v]) => [k, v.trim()]).filter(([, v]) => v)).toString());
  };
  return html`<form class="card filter narrow" onSubmit=${apply}>
    <${Field} label="User or access key" value=${now.user ?? ''} onInput=${set('user')} /><${Field} label="Bucket" value=${now.bucket ?? ''} onInput=${set('bucket')} />
    <${Field} label="Slower than, in ms" type="number" min="0" step="any" value=${now.slower_than} onInput=${set('slower_than')} />
    <${Check} label="Only errors" checked=${now.errors === 'true'} onChange=${set('errors')} />
    <div class="actions"><${Button} type="submit" kind="primary">Apply</${Button}></div></form>`;
}

/** The caller must change the key with the filter. @param {{session: Session, filter: Filter, tabs: unknown}} props */
export function LiveTrace({ session, filter, tabs }) {
  const [run, setRun] = useState(1);
  const { requests, received, dropped, nodes, missing, error } = useTrace(session, filter, run);
  const running = run > 0 && !error;
  const state = !running ? t`Paused` : nodes ? t`Tracing ${plural(nodes.length, 'node')}` : t`Connecting`;
  const summary = [state, t`${plural(received, 'request')} received`, received > maxRequests && t`Showing the latest ${count(maxRequests)}`,
    dropped > 0 && t`${plural(dropped, 'request')} skipped, because the browser could not keep up`];
  return html`<${Head} title="Activity" lead="Requests to all nodes, as they finish.">
      <${Button} onClick=${() => setRun(running ? -run : Math.abs(run) + 1)}>${running ? t`Pause` : t`Resume`}</${Button}></${Head}>${tabs}<${Filters} filter=${filter} />
    ${Boolean(error) && html`<div class="gap"><${Failure} error=${error} what="see the requests" /></div>`}<${MissingNodes} missing=${missing} />
    <p class="small muted gap">${summary.filter(Boolean).join(' · ')}</p>
    ${requests.length > 0 ? html`<${RequestTable} requests=${requests.toReversed()} />` : running && html`<div class="card"><${Empty} icon="chart" title="Waiting for requests" /></div>`}`;
}
