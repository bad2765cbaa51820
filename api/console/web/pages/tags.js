// The tags of an object.

import { html, t, useState } from '../language.js';
import { writeIfUnchanged } from '../api/conflict.js';
import { getTags, putTags } from '../api/object.js';
import { Dialog } from '../ui/dialog.js';
import { useLoad } from '../ui/load.js';
import { Badge, Button, Failure } from '../ui/components.js';

/** @typedef {import('../api/object.js').Tag} Tag */

const most = 10;

/** @param {{session: import('../api/sign.js').Session, name: import('../api/object.js').Name, editable?: boolean}} props */
export function Tags({ session, name, editable }) {
  const { data, error, reload } = useLoad(() => getTags(session, name), [session, name.bucket, name.key, name.version]);
  const [editing, setEditing] = useState(false);
  const save = (/** @type {Tag[]} */ tags) => writeIfUnchanged({ seen: data, read: () => getTags(session, name), reload, what: t`the tags`, again: t`Close this form to see the changes, or save again to overwrite them.` }, () => putTags(session, name, tags));
  return html`<section class="card"><div class="bar"><h2>Tags</h2>${data && editable && html`<${Button} kind="plain" onClick=${() => setEditing(true)}>Edit<span class="hidden"> tags</span></${Button}>`}</div>
    <${Failure} error=${error} what="read the tags" />
    <div class="actions">${data?.map(({ key, value }) => html`<${Badge}>${key}${value && ` = ${value}`}</${Badge}>`)}${data?.length === 0 && html`<span class="muted">No tags</span>`}</div>
    ${editing && data && html`<${TagDialog} tags=${data} most=${most} save=${save} close=${() => setEditing(false)} />`}</section>`;
}

/** @param {{tags: Tag[], most: number, save: (tags: Tag[]) => Promise<unknown>, close: () => void}} props */
export function TagDialog({ tags, most, save, close }) {
  const [list, setList] = useState(tags.length ? tags : [{ key: '', value: '' }]);
  /** @param {number} i @param {Partial<Tag>} change */
  const change = (i, change) => setList(list.map((t, n) => (n === i ? { ...t, ...change } : t)));
  return html`<${Dialog} title="Edit tags" action="Save" close=${close} submit=${() => save(list.filter((t) => t.key))}>
    ${list.map(({ key, value }, i) => html`<div class="actions tag">
      <input type="text" aria-label="Name" placeholder="Name" value=${key} onInput=${(/** @type {any} */ e) => change(i, { key: e.target.value })} />
      <input type="text" aria-label="Value" placeholder="Value" value=${value} onInput=${(/** @type {any} */ e) => change(i, { value: e.target.value })} />
      <${Button} kind="plain" icon="close" label=${t`Remove tag ${key}`} onClick=${() => setList(list.filter((_, n) => n !== i))} /></div>`)}
    <div><${Button} icon="plus" disabled=${list.length >= most} onClick=${() => setList([...list, { key: '', value: '' }])}>Add a tag</${Button}></div>
    <p class="muted small">Letters, digits, spaces and + - = . _ : / @</p>
  </${Dialog}>`;
}
