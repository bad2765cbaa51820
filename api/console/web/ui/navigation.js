// The navigation menu. It hides pages that the user cannot access and shows a badge for cluster
// problems.

import { html, t, useEffect, wordFor } from '../language.js';
import { pollAdmin } from '../api/admin.js';
import { loadPermissions, permissions } from '../api/permissions.js';
import { recordHealth, problems } from '../health.js';
import { link } from '../route.js';
import { useStore } from '../store.js';
import { Icon } from './icons.js';
import { useLoad } from './load.js';

/** @typedef {import('../api/sign.js').Session} Session */

/** How often to poll for cluster problems while the cluster page is not open, in milliseconds. */
const refresh = 30_000;

/**
 * The permission that each page requires.
 * @type {Record<string, keyof import('../api/permissions.js').Permissions>}
 */
const needs = { cluster: 'cluster', activity: 'cluster', users: 'users', mykeys: 'keys' };

/** @param {{pages: Record<string, {title: string, icon?: string}>, current: string, session: Session}} props */
export function Navigation({ pages, current, session }) {
  const may = useStore(permissions);
  useEffect(() => { permissions.set(null); loadPermissions(session); }, [session]);
  const open = (/** @type {string} */ key) => !needs[key] || may?.[needs[key]];
  return html`<nav aria-label="Pages">${Object.entries(pages).filter(([key, p]) => p.icon && open(key)).map(([key, p]) =>
    html`<a href=${link(key)} aria-current=${key === current ? 'page' : undefined}><${Icon} name=${p.icon} />${p.title}${key === 'cluster' && html`<${Mark} />`}</a>`)}
    ${may?.cluster && current !== 'cluster' && html`<${Watch} session=${session} />`}</nav>`;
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
