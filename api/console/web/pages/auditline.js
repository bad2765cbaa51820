// The details dialog for one audit log entry.

import { html, locale, t } from '../language.js';
import { pretty } from '../api/policy.js';
import { Dialog } from '../ui/dialog.js';
import { bytes } from '../ui/format.js';
import { actionName } from './audittext.js';

/** @typedef {import('./audittext.js').Line} Line */

/** @param {unknown} value */
const document = (value) => (value === undefined ? '' : html`<pre class="code">${pretty(JSON.stringify(value))}</pre>`);

/** @param {Line} l @returns {[name: string, value: unknown][]} */
const facts = (l) => [
  [t`Time`, new Date(l.time).toLocaleString(locale, { dateStyle: 'full', timeStyle: 'long' })],
  [t`User`, l.user], [t`Access key`, l.user && l.accessKey], [t`Unverified access key`, l.claimedAccessKey || !l.user && l.accessKey],
  [t`Parent keys`, l.parentKeys?.join(', ')], [t`Signed in as`, l.subject && `${l.subject} (${l.issuer ?? 'LDAP'})`], [t`New access key`, l.newAccessKey],
  [t`Address`, l.remotehost], [t`User agent`, l.userAgent],
  [t`Operation`, l.api?.name], [t`Bucket`, l.api?.bucket], [t`Object`, l.api?.object], [t`Version`, l.api?.versionId && `${l.api.versionId}${l.api.deleteMarker ? t` (delete marker)` : ''}${l.api.removed ? t`, removed` : ''}`],
  [t`Objects`, l.api?.objects?.length && html`<ul class="items">${l.api.objects.map((o) => html`<li><bdi>${o.objectName}</bdi>${o.error && html`<span class="wrong">${o.error}</span>`}</li>`)}</ul>`],
  [t`Response`, [l.api?.statusCode, l.api?.status, l.error].filter(Boolean).join(' ')],
  [t`Received, sent`, l.api && `${bytes(l.api.rx)}, ${bytes(l.api.tx)}`],
  [t`Arguments`, l.request && document(l.request)], [t`Before`, document(l.before)], [t`After`, document(l.after)],
  [t`Request ID`, l.requestID], [t`Node`, t`${l.node}, line ${l.seq}`],
];

/** @param {{line: Line, close: () => void}} props */
export const Details = ({ line, close }) => html`<${Dialog} title=${actionName(line)} broad=${true} close=${close}>
  <dl class="facts">${facts(line).filter(([, value]) => value).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl></${Dialog}>`;
