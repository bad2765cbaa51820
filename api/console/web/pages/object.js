// The page for one object or version: details, tags, locks and actions.

import { html, t, useState } from '../language.js';
import { useObjectPermissions } from '../api/allowedactions.js';
import { keyring } from '../api/customerkey.js';
import { fileName } from '../api/download.js';
import { findKey, lockOf, NeedsKey, registeredKeyName } from '../api/object.js';
import { ApiError } from '../api/request.js';
import { open } from '../route.js';
import { useStore } from '../store.js';
import { addDownload } from '../transfers.js';
import { bytes, formatTime, plural } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Button, Crumbs, Failure, Head, Loading, Name, Note } from '../ui/components.js';
import { History } from './audit.js';
import { ConnectObject } from './connect.js';
import { DeleteObjects } from './delete.js';
import { AddKey } from './keys.js';
import { Locks } from './locks.js';
import { crumbs } from './objects.js';
import { MoveObjects } from './move.js';
import { Preview } from './preview.js';
import { Deleted } from './restore.js';
import { Share } from './share.js';
import { Tags } from './tags.js';
import { Versions, versionsOf } from './versions.js';

/** @typedef {import('../api/sign.js').Session} Session */

/** @param {{session: Session, parts: string[]}} props */
export function ObjectPage({ session, parts }) {
  const [bucket, key = '', version] = parts;
  const name = { bucket, key, version };
  const keys = useStore(keyring);
  const [dialog, setDialog] = useState('');
  const { data, error, reload } = useLoad(() => findKey(session, name), [session, bucket, key, version, keys]);
  const { data: all, reload: reloadVersions } = useLoad((signal) => versionsOf(session, bucket, key, signal), [session, bucket, key]);
  const usesCustomerKey = error instanceof NeedsKey || !!data?.customerKey;
  // The name is optional, so an error, such as a missing permission, is not shown.
  const { data: keyName } = useLoad(async (signal) => (usesCustomerKey ? registeredKeyName(session, name, signal) : ''), [session, bucket, key, version, usesCustomerKey, data]);
  const folder = key.slice(0, key.slice(0, -1).lastIndexOf('/') + 1);
  const may = useObjectPermissions(session, bucket, key);
  const close = () => setDialog('');
  const size = Number(data?.headers.get('content-length') ?? 0);
  const marker = all?.versions.find((v) => v.marker && (version ? v.version === version : v.latest));
  const changed = () => Promise.all([reload(), reloadVersions()]);
  return html`<${Head} title=${html`<${Name} text=${fileName(key)} />`} crumbs=${html`<${Crumbs} list=${crumbs(bucket, folder)} />`}>
      ${data && html`<${Button} icon="link" onClick=${() => setDialog('share')} disabled=${!!data.customerKey}>Share</${Button}>
        <${Button} kind="primary" icon="download" onClick=${() => addDownload(session, { ...name, size, customerKey: data.customerKey })}>Download</${Button}>`}
      ${data && !version && may('s3:PutObject') && html`<${Button} icon="copy" onClick=${() => setDialog('move')}>Move or copy</${Button}>`}
      <${History} bucket=${bucket} object=${key} />
      ${may(version ? 's3:DeleteObjectVersion' : 's3:DeleteObject') && !marker && !(error instanceof ApiError && error.status === 404) && html`<${Button} kind="danger" icon="trash" onClick=${() => setDialog('delete')}>Delete</${Button}>`}</${Head}>
    <div class="stack">
      ${error instanceof NeedsKey ? html`<${Locked} tried=${keys.length} keyName=${keyName} />` : error && marker && all ? html`<${Deleted} session=${session} bucket=${bucket} versions=${all.versions} at=${marker} mayRestore=${may('s3:DeleteObjectVersion') || may('s3:PutObject')} done=${() => (version ? open('object', bucket, key) : changed())} />`
        : error ? html`<${Failure} error=${error} what="read this object" />` : !data && html`<${Loading} />`}
      ${data && html`<${Preview} session=${session} name=${name} headers=${data.headers} size=${size} customerKey=${data.customerKey} />
        <${Facts} headers=${data.headers} size=${size} customerKey=${data.customerKey} keyName=${keyName} />
        <${Tags} session=${session} name=${name} editable=${may(version ? 's3:PutObjectVersionTagging' : 's3:PutObjectTagging')} />
        <${Locks} session=${session} name=${name} lock=${lockOf(data.headers)} editable=${may('s3:PutObjectLegalHold') || may('s3:PutObjectRetention')} done=${reload} />`}
      ${(data || usesCustomerKey) && html`<${ConnectObject} session=${session} name=${name} customerKey=${usesCustomerKey} />`}
      ${all && html`<${Versions} session=${session} bucket=${bucket} ...${all} shown=${version} mayRestore=${may('s3:PutObject')} done=${changed} />`}
    </div>
    ${dialog === 'share' && html`<${Share} session=${session} bucket=${bucket} chosen=${[{ key, version }]} close=${close} />`}
    ${dialog === 'move' && html`<${MoveObjects} session=${session} bucket=${bucket} folder=${folder} chosen=${[{ key }]} close=${close} done=${(/** @type {string | undefined} */ to) => (to ? open('object', bucket, to) : changed())} />`}
    ${dialog === 'delete' && html`<${DeleteObjects} session=${session} bucket=${bucket} chosen=${[{ key, version }]} close=${close} done=${(/** @type {boolean} */ all) => (all ? open('objects', bucket, folder) : changed())} />`}`;
}

/** @param {{tried: number, keyName?: string}} props */
const Locked = ({ tried, keyName }) => html`<div class="card stack"><${Note} icon="lock"><b>This object is encrypted with a customer-provided key (SSE-C).</b>
    ${keyName && html`<p>${t`The key is registered as “${keyName}”.`}</p>`}
    <p>${tried ? t`None of the loaded keys matches. Load the correct key.` : t`Load the key to open it.`} The key stays in this browser's memory.</p></${Note}><${AddKey} existing=${true} /></div>`;

/** @param {{headers: Headers, size: number, customerKey?: import('../api/customerkey.js').CustomerKey, keyName?: string}} props */
function Facts({ headers, size, customerKey, keyName }) {
  const get = (/** @type {string} */ name) => headers.get(name) ?? '';
  const sse = get('x-amz-server-side-encryption');
  const encryption = customerKey ? t`SSE-C, key “${customerKey.name}”` : sse === 'AES256' ? 'SSE-S3' : sse ? `SSE-KMS ${get('x-amz-server-side-encryption-aws-kms-key-id')}` : t`None`;
  /** @type {[string, unknown][]} */
  const facts = [
    [t`Size`, `${bytes(size)}${size >= 1024 ? ` (${plural(size, 'byte')})` : ''}`], [t`Modified`, formatTime(get('last-modified'))], [t`Type`, get('content-type')],
    [t`Encryption`, encryption], [t`Registered key`, keyName],
    ['ETag', html`<code>${get('etag').replaceAll('"', '')}</code>`], [t`Version`, get('x-amz-version-id') && html`<code>${get('x-amz-version-id')}</code>`],
    [t`Expires`, formatTime(get('x-amz-expiration').match(/expiry-date="([^"]+)"/)?.[1] ?? '')], [t`Replication`, get('x-amz-replication-status')],
    ...Array.from(headers).filter(([n]) => n.startsWith('x-amz-meta-')).map(([n, v]) => /** @type {[string, unknown]} */ ([n.slice(11), v])),
  ];
  return html`<section class="card"><h2>Details</h2><dl class="facts">${facts.filter(([, value]) => value).map(([term, value]) => html`<dt>${term}</dt><dd>${value}</dd>`)}</dl></section>`;
}
