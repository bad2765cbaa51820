// Grants a user or group access to buckets and folders without editing policy JSON.

import { html, t, useState } from '../language.js';
import { putGrant, setOwnKeys, hasOwnKeys, listGrants } from '../api/grants.js';
import { callIAM } from '../api/iam.js';
import { isDirectoryName } from '../api/ldap.js';
import { listBuckets, listObjects } from '../api/s3.js';
import { link } from '../route.js';
import { Dialog } from '../ui/dialog.js';
import { useLoad } from '../ui/load.js';
import { Badge, Button, Check, Failure, Field } from '../ui/components.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {{session: Session, kind: 'User' | 'Group', name: string}} Owner */

/** @param {Owner & {editable: boolean, changed: () => void}} props */
export function Grants({ session, kind, name, editable, changed }) {
  const { data, error, reload } = useLoad(async () => ({ list: await listGrants(session, kind, name), keys: await hasOwnKeys(session, kind, name) }), [session, kind, name]);
  const [giving, setGiving] = useState(false);
  const [failed, setFailed] = useState(/** @type {unknown} */ (null));
  const refresh = async () => { await reload(); changed(); };
  const act = (/** @type {Promise<unknown>} */ change) => change.then(() => { setFailed(null); return refresh(); }).catch(setFailed);
  const take = (/** @type {string} */ policy) => act(callIAM(session, `Delete${kind}Policy`, { [kind + 'Name']: name, PolicyName: policy }));
  return html`<section class="card"><div class="bar"><h2>Buckets and folders</h2>${!error && editable && html`<${Button} kind="plain" icon="plus" onClick=${() => setGiving(true)}>Give access</${Button}>`}</div>
    <${Failure} error=${error ?? failed} what="see or change this access" />
    <ul class="items">${data?.list.map((g) => html`<li key=${g.policy}><a href=${link('objects', g.bucket, ...(g.folder ? [g.folder] : []))}><bdi>${g.bucket}${g.folder && `/${g.folder}`}</bdi></a><${Badge} kind=${g.write ? 'warn' : ''}>${g.write ? t`Read and write` : t`Read`}</${Badge}>
      ${editable && html`<${Button} kind="plain" icon="close" label=${t`Revoke access to ${g.bucket}/${g.folder}`} onClick=${() => take(g.policy)} />`}</li>`)}</ul>
    ${!data?.list.length && !error && html`<p class="muted" aria-busy=${!data}>${data ? t`No access is granted here. Policies may still allow access.` : '…'}</p>`}
    ${data && !isDirectoryName(name) && html`<div class="below"><${Check} label=${kind === 'User' ? t`Can create and delete their own access keys` : t`Members can create and delete their own access keys`} checked=${data.keys} disabled=${!editable} onChange=${(/** @type {any} */ e) => act(setOwnKeys(session, kind, name, e.target.checked))} /></div>`}
    ${giving && html`<${Give} session=${session} kind=${kind} name=${name} close=${() => setGiving(false)} done=${refresh} />`}</section>`;
}

/** @param {Owner & {close: () => void, done: () => Promise<void>}} props */
function Give({ session, kind, name, close, done }) {
  const { data } = useLoad(() => listBuckets(session, {}), []);
  const [bucket, setBucket] = useState('');
  const [folder, setFolder] = useState('');
  const [write, setWrite] = useState('');
  const [asked, setAsked] = useState('');
  const submit = async () => {
    const inner = folder.replace(/^\/|\/$/g, '');
    const place = `${bucket.trim()}/${inner}`;
    // Warn once about a missing folder, because a typo would look like a working grant.
    if (place !== asked) {
      const { entries } = await listObjects(session, bucket.trim(), { prefix: inner && inner + '/', delimiter: '', most: 1 });
      if (inner && !entries.length) {
        setAsked(place);
        throw new Error(t`The folder ${inner} does not exist in ${bucket.trim()} yet. To continue anyway, choose “Give access” again.`);
      }
    }
    await putGrant(session, kind, name, { bucket: bucket.trim(), folder: inner && inner + '/', write: write !== '' });
    await done();
  };
  return html`<${Dialog} title=${t`Give ${name} access`} action="Give access" close=${close} submit=${submit} disabled=${!/^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/.test(bucket.trim())}>
    <${Field} label="Bucket" value=${bucket} list="own-buckets" autocomplete="off" onInput=${(/** @type {any} */ e) => setBucket(e.target.value)} />
    <datalist id="own-buckets">${data?.buckets.map((b) => html`<option value=${b.name} />`)}</datalist>
    <${Field} label="Folder" value=${folder} placeholder="2026/summer" autocomplete="off" hint="Leave it empty for the whole bucket." onInput=${(/** @type {any} */ e) => setFolder(e.target.value)} />
    <${Field} as="select" label="Access" value=${write} onChange=${(/** @type {any} */ e) => setWrite(e.target.value)}><option value="">Read</option><option value="yes">Read and write</option></${Field}></${Dialog}>`;
}
