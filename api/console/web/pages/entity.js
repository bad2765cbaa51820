// The page for one user or group: policies, groups or members, and a user's access keys.

import { html, t, useState } from '../language.js';
import { listCustomInline } from '../api/grants.js';
import { callIAM, deleteEntity, listAttached, listGroups, listGroupsOf, listMembers, listPolicies, listUsers } from '../api/iam.js';
import { useIAMPermissions } from '../api/iamactions.js';
import { inactiveReason, isDirectoryName } from '../api/ldap.js';
import { permissions } from '../api/permissions.js';
import { child } from '../api/xml.js';
import { link, open } from '../route.js';
import { useStore } from '../store.js';
import { Confirm, Dialog } from '../ui/dialog.js';
import { Icon } from '../ui/icons.js';
import { useLoad } from '../ui/load.js';
import { Badge, Button, Crumbs, Failure, Field, Head, Note } from '../ui/components.js';
import { AccessKeys } from './accesskeys.js';
import { Administration, isAdministrative } from './administration.js';
import { Grants } from './grants.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {{text: string, value: string, href: string, fixed?: boolean}} Item */

/** @param {{session: Session, parts: string[]}} props */
export const User = ({ session, parts }) => html`<${Entity} session=${session} kind="User" name=${parts[0]} />`;

/** @param {{session: Session, parts: string[]}} props */
export const Group = ({ session, parts }) => html`<${Entity} session=${session} kind="Group" name=${parts[0]} />`;

/** @param {{session: Session, kind: 'User' | 'Group', name: string}} props */
function Entity({ session, kind, name }) {
  const [deleting, setDeleting] = useState(false);
  const [changes, setChanges] = useState(0);
  const user = kind === 'User';
  const who = { [kind + 'Name']: name };
  const [list, title] = user ? ['users', t`Users`] : ['groups', t`Groups`];
  const root = useStore(permissions)?.root;
  const may = useIAMPermissions(session, [`Delete${kind}`, `Put${kind}Policy`, `Attach${kind}Policy`, `Detach${kind}Policy`], `${kind.toLowerCase()}/${name}`);
  const mayGroups = useIAMPermissions(session, ['AddUserToGroup', 'RemoveUserFromGroup'], user ? 'group/*' : 'group/' + name);
  const inDirectory = isDirectoryName(name);
  const { data: inactive, error } = useLoad(async () => (user && inDirectory ? inactiveReason(child(await callIAM(session, 'GetUser', who), 'User')) : ''), [session, name]);
  const changed = () => setChanges(changes + 1);
  const policies = {
    mayAdd: may(`Attach${kind}Policy`), mayRemove: (/** @type {string} */ arn) => may(`Detach${kind}Policy`) && !isAdministrative(arn),
    title: t`Policies`, one: t`Policy`, more: t`Add policy`, none: t`No policies`,
    load: async () => [...(await listAttached(session, kind, name)).map((p) => ({ text: p.name, value: p.arn, href: link('policy', p.arn) })),
      ...(await listCustomInline(session, kind, name)).map((p) => ({ text: p, value: p, href: link('policy', `${kind}/${name}/${p}`), fixed: true }))],
    all: async () => (await listPolicies(session)).filter((p) => !isAdministrative(p.arn)).map((p) => ({ text: p.name, value: p.arn })),
    add: (/** @type {string} */ arn) => callIAM(session, `Attach${kind}Policy`, { ...who, PolicyArn: arn }),
    remove: (/** @type {string} */ arn) => callIAM(session, `Detach${kind}Policy`, { ...who, PolicyArn: arn }),
  };
  const fellows = {
    mayAdd: !inDirectory && mayGroups('AddUserToGroup'), mayRemove: () => !inDirectory && mayGroups('RemoveUserFromGroup'),
    title: user ? t`Groups` : t`Members`, one: user ? t`Group` : t`User`, more: user ? t`Add group` : t`Add user`, none: inDirectory ? t`None known` : user ? t`Not in any group` : t`No members`,
    load: async () => (user ? await listGroupsOf(session, name) : await listMembers(session, name)).map((e) => ({ text: e.name, value: e.name, href: link(user ? 'group' : 'user', e.name) })),
    all: async () => (user ? await listGroups(session) : await listUsers(session)).filter((e) => !isDirectoryName(e.name)).map((e) => ({ text: e.name, value: e.name })),
    add: (/** @type {string} */ other) => callIAM(session, 'AddUserToGroup', { ...who, [user ? 'GroupName' : 'UserName']: other }),
    remove: (/** @type {string} */ other) => callIAM(session, 'RemoveUserFromGroup', { ...who, [user ? 'GroupName' : 'UserName']: other }),
  };
  const remove = async () => {
    await deleteEntity(session, kind, name);
    open('users', list);
  };
  return html`<${Head} title=${name} lead=${inDirectory && t`Memberships are managed in the LDAP directory. This page lists only the users and groups that have signed in or received a policy.`} crumbs=${html`<${Crumbs} list=${[{ text: title, href: link('users', list) }]} />`}>
      ${may(`Delete${kind}`) && html`<${Button} kind="danger" icon="trash" onClick=${() => setDeleting(true)}>Delete</${Button}>`}</${Head}>
    <div class="stack"><${Failure} error=${error} what="see whether this user is active" />
      ${inactive && html`<${Note} kind="warn"><b>Inactive: ${inactive}</b><p>The user cannot sign in, and the user's sessions and access keys do not work.</p></${Note}>`}
      ${user && html`<${AccessKeys} session=${session} user=${name} suspended=${Boolean(inactive)} />`}
      <${Grants} session=${session} kind=${kind} name=${name} editable=${may(`Put${kind}Policy`)} changed=${changed} />
      <${Members} key=${name + 'policies' + changes} ...${policies} /><${Members} key=${name + 'others'} ...${fellows} />
      ${root && html`<${Administration} key=${name + 'administration' + changes} session=${session} kind=${kind} name=${name} changed=${changed} />`}</div>
    ${deleting && html`<${Confirm} title=${t`Delete ${name}?`} action="Delete" close=${() => setDeleting(false)} submit=${remove}>
      <p>${user ? t`Applications that use this user's access keys will stop working. Objects that the user uploaded are kept.` : t`Its members lose the permissions that they have through this group.`}</p>
      ${user && inDirectory && html`<p>The user stays in the directory, and can sign in again if one of the user's groups has a policy.</p>`}</${Confirm}>`}`;
}

/**
 * An editable list of attached policies, groups or members.
 * @param {{title: string, one: string, more: string, none: string, load: () => Promise<Item[]>,
 *   all: () => Promise<{text: string, value: string}[]>, add: (value: string) => Promise<unknown>,
 *   remove: (value: string) => Promise<unknown>, mayAdd: boolean,
 *   mayRemove: (value: string) => boolean}} props
 */
function Members({ title, one, more, none, load, all, add, remove, mayAdd, mayRemove }) {
  const { data, error, reload } = useLoad(load, []);
  const [adding, setAdding] = useState(false);
  const [failed, setFailed] = useState(/** @type {unknown} */ (null));
  /** @param {string} value */
  const take = (value) => remove(value).then(() => { setFailed(null); reload(); }, setFailed);
  return html`<section class="card"><div class="bar"><h2>${title}</h2>${mayAdd && html`<${Button} kind="plain" icon="plus" label=${more} onClick=${() => setAdding(true)}>Add</${Button}>`}</div>
    <${Failure} error=${error ?? failed} what="see this list" />
    <ul class="items">${data?.map((i) => html`<li key=${i.value}><a href=${i.href}>${i.text}</a>${i.fixed ? html`<${Badge}>Inline</${Badge}>` : mayRemove(i.value) && html`<${Button} kind="plain" icon="close" label=${t`Remove ${i.text}`} onClick=${() => take(i.value)} />`}</li>`)}</ul>
    ${!data?.length && html`<p class="muted" aria-busy=${!data}>${data ? none : '…'}</p>`}
    ${adding && html`<${Add} one=${one} title=${more} all=${all} known=${(data ?? []).map((i) => i.value)} add=${async (/** @type {string} */ v) => { await add(v); reload(); }} close=${() => setAdding(false)} />`}</section>`;
}

/** @param {{one: string, title: string, all: () => Promise<{text: string, value: string}[]>, known: string[], add: (value: string) => Promise<unknown>, close: () => void}} props */
function Add({ one, title, all, known, add, close }) {
  const { data, error } = useLoad(all, []);
  const [value, setValue] = useState('');
  const left = data?.filter((o) => !known.includes(o.value)) ?? [];
  return html`<${Dialog} title=${title} action="Add" close=${close} submit=${() => add(value)} disabled=${!value}>
    <${Failure} error=${error} />
    <${Field} as="select" label=${one} value=${value} onChange=${(/** @type {any} */ e) => setValue(e.target.value)}>
      <option value="">Choose</option>${left.map((o) => html`<option value=${o.value}>${o.text}</option>`)}</${Field}>
    ${data && !left.length && html`<p class="muted"><${Icon} name="check" /> There is nothing else to add.</p>`}</${Dialog}>`;
}
