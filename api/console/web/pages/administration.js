// Grants a user or group one of the two administrative policies.

import { html, t, useState } from '../language.js';
import { callIAM, listAttached } from '../api/iam.js';
import { Button, Failure, Field, Note } from '../ui/components.js';
import { Dialog } from '../ui/dialog.js';
import { useLoad } from '../ui/load.js';

/** The levels of access, lowest first. */
const levels = [
  { arn: '', title: t`None`, text: t`No administrative policy is attached.` },
  { arn: 'arn:aws:iam::aws:policy/ClusterViewer', title: 'ClusterViewer', text: t`Can see the cluster, its requests, the audit log and all users. This gives no access to object data.` },
  { arn: 'arn:aws:iam::aws:policy/ClusterOperator', title: 'ClusterOperator', text: t`Can also add and remove drives and nodes, and change the cluster's settings. This gives no access to object data.` },
];

/** Reports whether only root can attach and detach a policy. @param {string} arn */
export const isAdministrative = (arn) => levels.some((level) => level.arn === arn);

/** @param {{session: import('../api/sign.js').Session, kind: 'User' | 'Group', name: string, changed: () => void}} props */
export function Administration({ session, kind, name, changed }) {
  const { data, error } = useLoad(() => listAttached(session, kind, name), [session, kind, name]);
  const [chosen, setChosen] = useState(/** @type {typeof levels[0] | null} */ (null));
  const current = levels.findLast((level) => data?.some((p) => p.arn === level.arn)) ?? levels[0];
  const submit = async () => {
    const call = (/** @type {string} */ verb, /** @type {string} */ arn) => callIAM(session, `${verb}${kind}Policy`, { [kind + 'Name']: name, PolicyArn: arn });
    if (chosen?.arn) {
      await call('Attach', chosen.arn);
    }
    for (const { arn } of await listAttached(session, kind, name)) {
      if (isAdministrative(arn) && arn !== chosen?.arn) {
        await call('Detach', arn);
      }
    }
    changed();
  };
  return html`<section class="card"><div class="bar"><h2>Cluster administration</h2>${data && html`<${Button} kind="plain" label="Edit cluster administration" onClick=${() => setChosen(current)}>${t`Edit`}</${Button}>`}</div>
    <${Failure} error=${error} what="see this list" />
    <p class="muted" aria-busy=${!data && !error}>${data ? html`${current.arn && html`<b>${current.title}: </b>`}${current.text}` : '…'}</p>
    ${chosen && html`<${Dialog} title="Cluster administration" action="Save" close=${() => setChosen(null)} submit=${submit}>
      <${Field} as="select" label="Policy" value=${chosen.arn} hint=${chosen.text} onChange=${(/** @type {any} */ e) => setChosen(levels[e.target.selectedIndex])}>${levels.map((level) => html`<option value=${level.arn}>${level.title}</option>`)}</${Field}>
      ${chosen.arn && html`<${Note} kind="warn">${kind === 'User' ? t`All existing access keys of this user gain these permissions.` : t`All members and their existing access keys gain these permissions.`}</${Note}>`}</${Dialog}>`}</section>`;
}
