// Legal hold and retention of a version.

import { html, t, useState } from '../language.js';
import { putHold, putRetention } from '../api/object.js';
import { Dialog } from '../ui/dialog.js';
import { formatTime } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { readXML, pathOf } from '../api/s3.js';
import { Badge, Button, Check, Field } from '../ui/components.js';

/** @typedef {import('../api/object.js').Lock} Lock */
/** @typedef {{session: import('../api/sign.js').Session, name: import('../api/object.js').Name, lock: Lock, done: () => void}} Props */

/** @param {Props & {editable?: boolean}} props */
export function Locks({ session, name, lock, editable, done }) {
  const [editing, setEditing] = useState(false);
  const { data } = useLoad(() => readXML(session, { path: pathOf(name.bucket), query: { 'object-lock': '' } }), [session, name.bucket]);
  if (!data) {
    return null; // the bucket has no object lock
  }
  return html`<section class="card"><div class="bar"><h2>Locks</h2>${editable && html`<${Button} kind="plain" onClick=${() => setEditing(true)}>Edit<span class="hidden"> locks</span></${Button}>`}</div>
    <div class="actions">
      ${lock.hold && html`<${Badge} kind="warn">Legal hold</${Badge}>`}
      ${lock.mode && html`<${Badge} kind="warn">${lock.mode === 'COMPLIANCE' ? t`Compliance` : t`Governance`} until ${formatTime(lock.until)}</${Badge}>`}
      ${!lock.hold && !lock.mode && html`<span class="muted">Not locked: this version can be deleted</span>`}</div>
    ${editing && html`<${Edit} session=${session} name=${name} lock=${lock} done=${done} close=${() => setEditing(false)} />`}</section>`;
}

/** Returns the local date of a time, in the format of date inputs. @param {string} time */
// The Swedish locale formats dates as 2026-05-10.
const dayOf = (time) => (time && new Date(time).toLocaleDateString('sv'));

/** @param {Props & {close: () => void}} props */
function Edit({ session, name, lock, done, close }) {
  const [hold, setHold] = useState(lock.hold);
  const [mode, setMode] = useState(lock.mode);
  const [until, setUntil] = useState(dayOf(lock.until));
  const submit = async () => {
    if (hold !== lock.hold) {
      await putHold(session, name, hold);
    }
    const same = until === dayOf(lock.until);
    if (mode !== lock.mode || !same) {
      await putRetention(session, name, { mode, until: same ? lock.until : until + 'T23:59:59', bypass: lock.mode === 'GOVERNANCE' });
    }
    done();
  };
  return html`<${Dialog} title="Edit locks" action="Save" close=${close} submit=${submit} disabled=${mode !== '' && !until}>
    <${Check} label="Legal hold" checked=${hold} onChange=${(/** @type {any} */ e) => setHold(e.target.checked)} hint="This version cannot be deleted until the hold is removed." />
    <${Field} as="select" label="Retention" value=${mode} onChange=${(/** @type {any} */ e) => setMode(e.target.value)}
      hint=${mode === 'COMPLIANCE' ? t`No user, including root, can shorten or remove the retention period.` : mode === 'GOVERNANCE' && t`Only users with the permission s3:BypassGovernanceRetention can shorten or remove it.`}>
      <option value="">None</option><option value="GOVERNANCE">Governance</option><option value="COMPLIANCE">Compliance</option></${Field}>
    ${mode && html`<${Field} label="Until" type="date" value=${until} required onInput=${(/** @type {any} */ e) => setUntil(e.target.value)} />`}
  </${Dialog}>`;
}
