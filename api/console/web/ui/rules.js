// A settings row for a list of rules, such as lifecycle or event rules, with a form to edit one
// rule.

import { html, t, useState } from '../language.js';
import { equal, writeIfUnchanged } from '../api/conflict.js';
import { Confirm } from './dialog.js';
import { useLoad } from './load.js';
import { Badge, Button, Failure, Row } from './components.js';

/**
 * The fields common to all rules. complex is set if the form cannot represent the whole rule.
 * @typedef {{id: string, enabled: boolean, complex?: boolean}} AnyRule
 */

/**
 * Compares rules by ID or value, because the list may have been reloaded since a rule was selected.
 * @param {AnyRule} a
 * @param {AnyRule} b
 */
const same = (a, b) => (a.id ? a.id === b.id : equal(a, b));

/**
 * @template {AnyRule} R
 * @param {{title: string, none: string, editable?: boolean, fresh: R, load: () => Promise<R[]>, save: (rules: R[]) => Promise<unknown>, about: (rule: R) => string, summary: (rule: R) => string,
 *   form: (props: {rule: R, save: (rule: R) => Promise<void>, close: () => void}) => unknown}} props
 */
export function Rules({ title, none, editable, fresh, load, save, about, summary, form }) {
  const { data, error, reload } = useLoad(load, []);
  const [editing, setEditing] = useState(/** @type {R | null} */ (null));
  const [deleting, setDeleting] = useState(/** @type {R | null} */ (null));
  /** @param {(rules: R[]) => R[]} change */
  const store = (change) => writeIfUnchanged({ seen: data, read: load, reload, what: t`the rules`, again: t`The list has been reloaded. Save again to apply your change to it.` }, (now) => save(change(now)));
  /** @param {R} rule */
  const keep = (rule) => store((rules) => (editing && rules.some((r) => same(r, editing)) ? rules.map((r) => (same(r, editing) ? rule : r)) : [...rules, rule]));
  const add = data && editable && html`<${Button} kind="plain" icon="plus" onClick=${() => setEditing(fresh)}>Add rule<span class="hidden"> to ${title}</span></${Button}>`;
  return html`<${Row} title=${title} actions=${add}>
    <${Failure} error=${error} what=${t`see the rules of ${title}`} />
    ${data?.length ? html`<ul class="items">${data.map((r) => html`<li key=${r.id}><span><b>${about(r)}</b> <span class="muted">${summary(r)}</span></span>
      ${!r.enabled && html`<${Badge}>Disabled</${Badge}>`}${r.complex ? html`<${Badge}>Created by another client</${Badge}>` : editable && html`<${Button} kind="plain" onClick=${() => setEditing(r)}>Edit<span class="hidden"> rule ${r.id}</span></${Button}>`}
      ${editable && html`<${Button} kind="plain" icon="trash" label=${t`Delete rule ${r.id}`} onClick=${() => setDeleting(r)} />`}</li>`)}</ul>` : html`<span aria-busy=${!data}>${data ? none : !error && '…'}</span>`}
    ${editing && html`<${form} rule=${editing} save=${keep} close=${() => setEditing(null)} />`}
    ${deleting && html`<${Confirm} title="Delete this rule?" action="Delete" close=${() => setDeleting(null)} submit=${() => store((rules) => rules.filter((r) => !same(r, deleting)))}><p>${about(deleting)}: ${summary(deleting)}</p></${Confirm}>`}</${Row}>`;
}
