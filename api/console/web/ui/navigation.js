// The navigation menu. It hides pages that the user cannot access and shows a badge for cluster
// problems.

import { html, t, useEffect, wordFor } from '../language.js';
import { pollAdmin } from '../api/admin.js';
import { loadPermissions, permissions, useAdminRoutes } from '../api/permissions.js';
import { recordHealth, problems } from '../health.js';
import { link } from '../route.js';
import { useStore } from '../store.js';
import { Icon } from './icons.js';
import { useLoad } from './load.js';

/** @typedef {import('../api/sign.js').Session} Session */

/** How often to poll for cluster problems while the cluster page is not open, in milliseconds. */
const refresh = 30_000;

/** @param {{pages: Record<string, {title: string, icon?: string}>, current: string, session: Session}} props */
export function Navigation({ pages, current, session }) {
  const may = useStore(permissions);
  const mayCall = useAdminRoutes();
  useEffect(() => {
    const abort = new AbortController();
    permissions.set(null);
    loadPermissions(session, abort.signal);
    return () => abort.abort();
  }, [session]);
  /** Whether each restricted page is accessible. @type {Record<string, boolean>} */
  const allowed = { cluster: mayCall('GET status'), activity: mayCall('GET activity'), users: Boolean(may?.users), mykeys: Boolean(may?.keys) };
  const open = (/** @type {string} */ key) => allowed[key] ?? true;
  return html`<nav aria-label="Pages">${Object.entries(pages).filter(([key, p]) => p.icon && open(key)).map(([key, p]) =>
    html`<a href=${link(key)} aria-current=${key === current ? 'page' : undefined}><${Icon} name=${p.icon} />${p.title}${key === 'cluster' && html`<${Mark} />`}</a>`)}
    ${allowed.cluster && current !== 'cluster' && html`<${Watch} session=${session} />`}</nav>`;
}

/** Polls for cluster problems. @param {{session: Session}} props */
function Watch({ session }) {
  const { data, error, loading } = useLoad((signal) => /** @type {Promise<import('../api/admin.js').Status>} */ (pollAdmin(session, 'status', signal)), [session], refresh);
  useEffect(() => { if (!loading) { recordHealth(data, error); } }, [data, error, loading]);
  return null;
}

function Mark() {
  const n = useStore(problems);
  return n !== 0 && html`<span class="mark" title=${n < 0 ? t`Not responding` : undefined}>${n < 0 ? '!' : n}<span class="hidden"> ${n < 0 ? t`not responding` : wordFor(n, 'problem')}</span></span>`;
}
