// The page for viewing and editing one policy.

import { html, t, useState } from '../language.js';
import { writeIfUnchanged } from '../api/conflict.js';
import { callIAM, readInline } from '../api/iam.js';
import { useIAMPermissions } from '../api/iamactions.js';
import { pretty, readPolicy, updatePolicy } from '../api/policy.js';
import { text } from '../api/xml.js';
import { link, open } from '../route.js';
import { Confirm } from '../ui/dialog.js';
import { PolicyEditor } from '../ui/editor.js';
import { count } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Button, Crumbs, Failure, Field, Head, Loading } from '../ui/components.js';
import { toast } from '../ui/toast.js';

/** @typedef {import('../api/sign.js').Session} Session */

const example = pretty(JSON.stringify({
  Version: '2012-10-17',
  Statement: [
    { Effect: 'Allow', Action: 's3:ListBucket', Resource: 'arn:aws:s3:::photos' },
    { Effect: 'Allow', Action: ['s3:GetObject', 's3:PutObject', 's3:DeleteObject'], Resource: 'arn:aws:s3:::photos/*' },
  ],
}));

/**
 * Parses the ID of an inline policy, which has the form KIND/OWNER/NAME. The name of a directory
 * user or group can contain slashes.
 * @param {string} id
 */
function inlineName(id) {
  const [, kind, owner, name] = id.match(/^(User|Group)\/(ldap:.+|[^/]+)\/(.+)$/) ?? [];
  return kind && { kind, owner, name, who: { [kind + 'Name']: owner, PolicyName: name } };
}

/** @param {Session} session @param {string} id */
async function read(session, id) {
  const inline = inlineName(id);
  if (inline) {
    return { name: inline.name, attached: 1, document: pretty(await readInline(session, inline.kind, inline.owner, inline.name)) };
  }
  return id ? readPolicy(session, id) : { name: '', attached: 0, document: example };
}

/** @param {{session: Session, parts: string[]}} props */
export function Policy({ session, parts }) {
  const [id] = parts;
  const { data, error, reload } = useLoad(() => read(session, id), [session, id]);
  return data ? html`<${Editor} session=${session} id=${id} policy=${data} reload=${reload} />`
    : html`<${Head} title="Policy" />${error ? html`<${Failure} error=${error} what="read this policy" />` : html`<${Loading} />`}`;
}

/** @param {{session: Session, id: string, policy: Awaited<ReturnType<typeof readPolicy>>, reload: () => Promise<void>}} props */
function Editor({ session, id, policy, reload }) {
  const [name, setName] = useState(policy.name);
  const [document, setDocument] = useState(policy.document);
  const [fault, setFault] = useState('');
  const [error, setError] = useState(/** @type {unknown} */ (null));
  const [deleting, setDeleting] = useState(false);
  const inline = inlineName(id);
  const builtIn = id.startsWith('arn:aws:iam::aws:');
  const [change, erase] = inline ? [`Put${inline.kind}Policy`, `Delete${inline.kind}Policy`] : [id ? 'CreatePolicyVersion' : 'CreatePolicy', 'DeletePolicy'];
  const may = useIAMPermissions(session, [change, erase], inline ? `${inline.kind.toLowerCase()}/${inline.owner}` : id || 'policy/*');
  const editable = !builtIn && (!id || may(change));
  /** @param {Event} event */
  const save = async (event) => {
    event.preventDefault();
    setError(null);
    try {
      if (id) {
        await writeIfUnchanged(
          { seen: policy.document, read: async () => (await read(session, id)).document, reload, what: t`this policy`, again: t`Open it again to see the change, or save again to replace it.` },
          () => (inline ? callIAM(session, `Put${inline.kind}Policy`, { ...inline.who, PolicyDocument: document }) : updatePolicy(session, id, document)));
      } else {
        const made = await callIAM(session, 'CreatePolicy', { PolicyName: name.trim(), PolicyDocument: document });
        open('policy', text(made, 'Policy/Arn'));
      }
      toast(t`Policy saved`);
    } catch (problem) {
      setError(problem);
    }
  };
  const remove = async () => {
    await (inline ? callIAM(session, `Delete${inline.kind}Policy`, inline.who) : callIAM(session, 'DeletePolicy', { PolicyArn: id }));
    open('users', 'policies');
  };
  const lead = builtIn ? t`Built in: every cluster has this policy, and you cannot change it.` : policy.attached > 0 && (policy.attached === 1 ? t`A change takes effect within two seconds, for one user, group or role.`
    : t`A change takes effect within two seconds, for ${count(policy.attached)} users, groups and roles.`);
  return html`<${Head} title=${policy.name || t`New policy`} lead=${lead} crumbs=${html`<${Crumbs} list=${[{ text: t`Policies`, href: link('users', 'policies') }]} />`}>
      ${id && !builtIn && may(erase) && html`<${Button} kind="danger" icon="trash" onClick=${() => setDeleting(true)}>Delete</${Button}>`}</${Head}>
    <form class="card form" onSubmit=${save}>
      ${!id && html`<${Field} label="Name" value=${name} required autocomplete="off" onInput=${(/** @type {any} */ e) => setName(e.target.value)} />`}
      <${PolicyEditor} session=${session} value=${document} change=${setDocument} check=${setFault} readonly=${!editable} />
      <${Failure} error=${error} what="change policies" />
      ${editable && html`<div class="actions"><${Button} kind="primary" type="submit" disabled=${fault !== '' || !document.trim()}>Save policy</${Button}></div>`}
    </form>
    ${deleting && html`<${Confirm} title=${t`Delete ${policy.name}?`} action="Delete" close=${() => setDeleting(false)} submit=${remove}>
      <p>${inline ? t`The user or group loses the permissions that this policy grants.` : t`A policy can only be deleted if it is not attached to any user, group or role.`}</p></${Confirm}>`}`;
}
