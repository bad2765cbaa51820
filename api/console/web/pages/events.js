// The event notification rules of a bucket.

import { html, t, useState } from '../language.js';
import { readAdmin } from '../api/admin.js';
import { readEvents, writeEvents } from '../api/events.js';
import { Dialog } from '../ui/dialog.js';
import { useLoad } from '../ui/load.js';
import { Check, Field } from '../ui/components.js';
import { Rules } from '../ui/rules.js';

/** @typedef {import('../api/events.js').EventRule} EventRule */

/** @type {EventRule} */
const fresh = { id: '', enabled: true, target: '', events: ['s3:ObjectCreated:*', 's3:ObjectRemoved:*'], prefix: '', suffix: '' };

/** Display names of the event categories. @type {Record<string, string>} */
const families = {
  's3:ObjectCreated:*': t`uploads`, 's3:ObjectRemoved:*': t`deletions`, 's3:LifecycleExpiration:*': t`deletions by lifecycle rules`, 's3:ObjectTagging:*': t`tag changes`, 's3:ObjectAccessed:*': t`downloads`,
};

/** @param {EventRule} r */
const summary = (r) => {
  const events = r.events.map((e) => families[e] ?? e).join(', ');
  return r.prefix || r.suffix ? t`${events} of ${`${r.prefix}…${r.suffix}`}` : t`${events} of all objects`;
};

/** @param {{session: import('../api/sign.js').Session, bucket: string, editable?: boolean}} props */
export const Events = ({ session, bucket, editable }) => html`<${Rules} title="Events" none="No rules: no notifications are sent" editable=${editable} fresh=${fresh} summary=${summary}
  form=${(/** @type {any} */ props) => html`<${RuleForm} session=${session} ...${props} />`}
  about=${(/** @type {EventRule} */ r) => r.target} load=${() => readEvents(session, bucket)} save=${(/** @type {EventRule[]} */ rules) => writeEvents(session, bucket, rules)} />`;

/** @param {{session: import('../api/sign.js').Session, rule: EventRule, save: (rule: EventRule) => Promise<void>, close: () => void}} props */
function RuleForm({ session, rule, save, close }) {
  const [r, setRule] = useState({ ...rule, raw: undefined });
  // Only root can list targets. Other users must type the name.
  const { data } = useLoad(async () => /** @type {{name: string}[]} */ (await readAdmin(session, 'targets')).map((t) => t.name), []);
  const known = [...Object.keys(families), ...rule.events.filter((e) => !families[e])];
  /** @param {string} event @param {boolean} on */
  const toggle = (event, on) => setRule({ ...r, events: on ? [...r.events, event] : r.events.filter((e) => e !== event) });
  // Do not trim prefixes or suffixes, because spaces in object names are significant.
  const text = (/** @type {'target' | 'prefix' | 'suffix'} */ name) => (/** @type {any} */ e) => setRule({ ...r, [name]: name === 'target' ? e.target.value.trim() : e.target.value });
  return html`<${Dialog} title="Events" action="Save" close=${close} submit=${() => save(r)} disabled=${!r.target || !r.events.length}>
    <${Field} label="Target" value=${r.target} list="targets" onInput=${text('target')} hint="A webhook or a queue. Operators define targets with “holdfast admin target add”." />
    <datalist id="targets">${data?.map((name) => html`<option value=${name}></option>`)}</datalist>
    <fieldset class="field"><legend>Events</legend>${known.map((event) => html`<${Check} label=${families[event] ? families[event][0].toUpperCase() + families[event].slice(1) : event} checked=${r.events.includes(event)} onChange=${(/** @type {any} */ e) => toggle(event, e.target.checked)} />`)}</fieldset>
    <div class="pair"><${Field} label="Name prefix" value=${r.prefix} placeholder="Anything" onInput=${text('prefix')} /><${Field} label="Name suffix" value=${r.suffix} placeholder="Anything" onInput=${text('suffix')} /></div></${Dialog}>`;
}
