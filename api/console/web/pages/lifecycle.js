// The lifecycle rules of a bucket.

import { html, t, useState } from '../language.js';
import { readRules, writeRules } from '../api/bucket.js';
import { Dialog } from '../ui/dialog.js';
import { Check, Field } from '../ui/components.js';
import { Rules } from '../ui/rules.js';

/** @typedef {import('../api/bucket.js').Rule} Rule */

/** @type {Rule} */
const fresh = { id: '', enabled: true, prefix: '', expire: '', noncurrent: '', abort: '7', markers: false };

/** Describes what a rule does. @param {Rule} r */
function summary(r) {
  const parts = [
    r.expire && t`expires objects after ${r.expire} days`, r.noncurrent && t`deletes earlier versions after ${r.noncurrent} days`,
    r.abort && t`deletes unfinished uploads after ${r.abort} days`, r.markers && t`removes expired delete markers`, r.complex && t`has settings that this page cannot show`,
  ].filter(Boolean).join(', ');
  return parts && parts[0].toUpperCase() + parts.slice(1);
}

/** @param {{session: import('../api/sign.js').Session, bucket: string, editable?: boolean}} props */
export const Lifecycle = ({ session, bucket, editable }) => html`<${Rules} title="Lifecycle" none="No rules: nothing is deleted automatically" editable=${editable} fresh=${fresh} form=${RuleForm} summary=${summary}
  about=${(/** @type {Rule} */ r) => (r.prefix ? r.prefix + '…' : t`All objects`)} load=${() => readRules(session, bucket)} save=${(/** @type {Rule[]} */ rules) => writeRules(session, bucket, rules)} />`;

/** @param {{rule: Rule, save: (rule: Rule) => Promise<void>, close: () => void}} props */
function RuleForm({ rule, save, close }) {
  const [r, setRule] = useState({ ...rule, raw: undefined });
  const days = (/** @type {'expire' | 'noncurrent' | 'abort'} */ name, /** @type {string} */ label, hint = '') =>
    html`<${Field} label=${label} type="number" min="1" value=${r[name]} hint=${hint} onInput=${(/** @type {any} */ e) => setRule({ ...r, [name]: e.target.value })} />`;
  return html`<${Dialog} title="Lifecycle rule" action="Save" close=${close} submit=${() => save(r)} disabled=${!r.expire && !r.noncurrent && !r.abort && !r.markers}>
    <${Field} label="Object name prefix" value=${r.prefix} placeholder="All objects" hint=${r.prefix.startsWith('/') ? t`Object names rarely start with a slash. To match a folder, use folder/` : ''} onInput=${(/** @type {any} */ e) => setRule({ ...r, prefix: e.target.value })} />
    ${days('expire', t`Days until objects expire`, t`Without versioning they are deleted. With versioning they become earlier versions.`)}
    ${days('noncurrent', t`Days until earlier versions are deleted`)}
    ${days('abort', t`Days until unfinished uploads are deleted`)}
    ${!r.expire && html`<${Check} label="Remove expired delete markers" checked=${r.markers} onChange=${(/** @type {any} */ e) => setRule({ ...r, markers: e.target.checked })} />`}
    <${Check} label="Enabled" checked=${r.enabled} onChange=${(/** @type {any} */ e) => setRule({ ...r, enabled: e.target.checked })} /></${Dialog}>`;
}
