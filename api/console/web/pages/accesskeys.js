// Access key management for a given user or for the signed-in user.

import { html, locale, t, useState } from '../language.js';
import { callIAM, lastUse, listKeys, userParameters } from '../api/iam.js';
import { useIAMPermissions } from '../api/iamactions.js';
import { isDirectoryName } from '../api/ldap.js';
import { text } from '../api/xml.js';
import { Confirm, Dialog } from '../ui/dialog.js';
import { formatTime } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Badge, Button, Failure, Field, Head, Note } from '../ui/components.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/iam.js').AccessKey & {used: string | undefined}} Key */

const day = 24 * 60 * 60 * 1000;

/** @param {string} time */
const date = (time) => new Date(time).toLocaleDateString(locale, { dateStyle: 'medium' });

/** The lifetimes offered for a new key, in days. */
const lifetimes = [{ days: 0, text: t`until it is deleted` }, { days: 30, text: t`for 30 days` }, { days: 90, text: t`for 90 days` }, { days: 365, text: t`for a year` }];

/** @param {Session} session @param {string} user @returns {Promise<Key[]>} */
const load = async (session, user) => Promise.all((await listKeys(session, user)).map(async (key) => ({ ...key, used: await lastUse(session, key.id) })));

/** The page on which users manage their own access keys. @param {{session: Session}} props */
export const MyKeys = ({ session }) => html`<${Head} title="My access keys" lead="Applications authenticate with an access key and its secret key. Create one for each application, and delete unused keys." />
  <${AccessKeys} session=${session} user="" />`;

/**
 * Lists a user's access keys. An empty user means the signed-in user. suspended is set if the user
 * is inactive in the directory.
 * @param {{session: Session, user: string, suspended?: boolean}} props
 */
export function AccessKeys({ session, user, suspended = false }) {
  const { data, error, reload } = useLoad(() => load(session, user), [session, user]);
  const may = useIAMPermissions(session, ['CreateAccessKey', 'UpdateAccessKey', 'DeleteAccessKey'], user ? 'user/' + user : session.arn);
  const [creating, setCreating] = useState(false);
  const [made, setMade] = useState(/** @type {{id: string, secret: string, ends: string, asked: boolean} | null} */ (null));
  const [deleting, setDeleting] = useState('');
  const [failed, setFailed] = useState(/** @type {unknown} */ (null));
  /** @param {string} action @param {Record<string, string>} more */
  const call = async (action, more) => {
    const result = await callIAM(session, action, { ...userParameters(user), ...more });
    setFailed(null);
    reload();
    return result;
  };
  /** @param {string} ends the expiration time, or "" for none */
  const create = async (ends) => {
    const result = await call('CreateAccessKey', ends ? { Expiration: ends } : {});
    setMade({ id: text(result, 'AccessKey/AccessKeyId'), secret: text(result, 'AccessKey/SecretAccessKey'), ends: text(result, 'AccessKey/Expiration'), asked: ends !== '' });
  };
  /** @param {Key} key */
  const turn = ({ id, active }) => call('UpdateAccessKey', { AccessKeyId: id, Status: active ? 'Inactive' : 'Active' }).catch(setFailed);
  return html`<section class="card flush"><div class="bar top"><h2>Access keys</h2>${!error && may('CreateAccessKey') && html`<${Button} kind="plain" icon="plus" onClick=${() => setCreating(true)}>Create access key</${Button}>`}</div>
    ${Boolean(error ?? failed) && html`<div class="inset"><${Failure} error=${error ?? failed} what="manage these access keys" /></div>`}
    ${data && data.length > 0 && html`<table class="tall"><thead><tr><th>Access key</th><th>State</th><th class="wide">Last used</th><th class="wide">Expiration</th><th class="wide">Created</th><th class="tools"><span class="hidden">Actions</span></th></tr></thead>
      <tbody>${data.map((key) => html`<${Row} key=${key.id} of=${key} own=${key.id === session.accessKey} suspended=${suspended} may=${may} turn=${turn} remove=${setDeleting} />`)}</tbody></table>`}
    ${!data?.length && !error && html`<p class="inset muted" aria-busy=${!data}>${data ? t`No access keys. ${user && !isDirectoryName(user) ? t`The user cannot sign in without one.` : ''}` : '…'}</p>`}
    ${creating && html`<${Create} create=${create} close=${() => setCreating(false)} />`}${made && html`<${NewKeyDialog} ...${made} close=${() => setMade(null)} />`}
    ${deleting && html`<${Confirm} title=${t`Delete ${deleting}?`} action="Delete" close=${() => setDeleting('')} submit=${() => call('DeleteAccessKey', { AccessKeyId: deleting })}>
      <p>${deleting === session.accessKey ? t`You are signed in with this key. You will need to sign in with a different key to keep using the console.` : t`Applications that use this key will stop working. To check the impact first, disable the key instead.`}</p></${Confirm}>`}</section>`;
}

/** @param {{of: Key, own: boolean, suspended: boolean, may: (action: string) => boolean, turn: (key: Key) => void, remove: (id: string) => void}} props */
function Row({ of: key, own, suspended, may, turn, remove }) {
  const { id, active, created, ends, used } = key;
  const over = Boolean(ends) && Date.parse(ends) < Date.now();
  const last = used === undefined ? '–' : used ? formatTime(used) : t`Never`;
  return html`<tr><td class="name"><code>${id}</code>${own && html` <${Badge}>This session</${Badge}>`}<span class="sub">${used ? t`Used ${last}` : used === '' ? t`Never used` : ''}${ends && t`, expires ${formatTime(ends)}`}</span></td>
    <td><${Badge} kind=${over ? 'bad' : !active ? '' : suspended ? 'warn' : 'good'}>${over ? t`Expired` : !active ? t`Disabled` : suspended ? t`User inactive` : t`Active`}</${Badge}></td>
    <td class="wide muted">${last}</td><td class="wide muted">${ends ? date(ends) : t`Never`}</td><td class="wide muted">${date(created)}</td>
    <td class="tools">${may('UpdateAccessKey') && html`<${Button} kind="plain" onClick=${() => turn(key)}>${active ? t`Disable` : t`Enable`}<span class="hidden"> ${id}</span></${Button}>`}
      ${may('DeleteAccessKey') && html`<${Button} kind="plain" icon="trash" label=${t`Delete ${id}`} onClick=${() => remove(id)} />`}</td></tr>`;
}

/** @param {{create: (ends: string) => Promise<void>, close: () => void}} props */
function Create({ create, close }) {
  const [days, setDays] = useState('0');
  const submit = () => create(Number(days) ? new Date(Date.now() + Number(days) * day).toISOString() : '');
  return html`<${Dialog} title="New access key" action="Create" close=${close} submit=${submit}>
    <${Field} as="select" label="Valid" value=${days} onChange=${(/** @type {any} */ e) => setDays(e.target.value)}>${lifetimes.map((l) => html`<option value=${l.days}>${l.text}</option>`)}</${Field}></${Dialog}>`;
}

/**
 * Shows a newly created key. asked is true if an expiration was requested.
 * @param {{id: string, secret: string, ends: string, asked: boolean, close: () => void}} props
 */
function NewKeyDialog({ id, secret, ends, asked, close }) {
  const [copied, setCopied] = useState(false);
  const copy = async () => {
    await navigator.clipboard.writeText(`AWS_ACCESS_KEY_ID=${id}\nAWS_SECRET_ACCESS_KEY=${secret}\n`);
    setCopied(true);
  };
  return html`<${Dialog} title="New access key" close=${close}>
    <${Note} kind="warn">Copy the secret key now. It will not be shown again.</${Note}>
    <${Field} label="Access key" value=${id} readonly /><${Field} label="Secret key" value=${secret} readonly />
    ${ends ? html`<p>The key expires on ${formatTime(ends)}.</p>` : asked && html`<${Note} kind="warn">This key was created by a node running an older version and will not expire. Delete it manually when it is no longer needed.</${Note}>`}
    <div class="actions"><${Button} kind="primary" icon=${copied ? 'check' : 'copy'} onClick=${copy}>${copied ? t`Copied` : t`Copy both`}</${Button}></div></${Dialog}>`;
}
