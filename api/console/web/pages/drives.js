// The drive and node tables, with their actions.

import { html, t } from '../language.js';
import { bytes, count, plural } from '../ui/format.js';
import { Icon } from '../ui/icons.js';
import { Badge, Button, Name } from '../ui/components.js';
import { isUnavailable, driveState, nodeState } from './clustertext.js';
import { progress } from './progress.js';

/** @typedef {import('../api/admin.js').Status} Status */
/** @typedef {import('../api/admin.js').Drive} Drive */
/** @typedef {import('../api/admin.js').Node} Node */
/** @typedef {import('./operation.js').Operation} Operation */
/** @typedef {{session: import('../api/sign.js').Session, status: Status, reload: () => Promise<void>, ask: (operation: Operation) => void}} Act */

/**
 * Describes a drive as the target of an operation. many is true if the cluster has several nodes.
 * @param {Drive} d
 * @param {boolean} many
 */
export const driveTarget = (d, many) => ({
  kind: /** @type {const} */ ('drive'), id: d.id, name: (many ? (d.node_name ?? d.node.slice(0, 8)) + ':' : '') + d.path, holds: d.shards || !isUnavailable(d) ? plural(d.shards, 'shard') : t`an unknown number of shards`,
});

/** @param {Act} props */
export function Drives({ status, ask }) {
  const drives = status.drives.filter((d) => d.alive || d.state !== 'retired' && !d.removed);
  return html`<section class="card flush"><table class="tall"><caption>Drives</caption>
    <thead><tr><th>Drive</th><th>State</th><th class="wide">Used</th><th class="number wide">Shards</th><th class="tools"><span class="hidden">Actions</span></th></tr></thead>
    <tbody>${drives.map((d) => html`<${DriveRow} key=${d.id} drive=${d} many=${status.nodes.length > 1} ask=${ask} />`)}</tbody></table></section>`;
}

/** @param {{drive: Drive, many: boolean, ask: (operation: Operation) => void}} props */
function DriveRow({ drive: d, many, ask }) {
  const [kind, text] = driveState(d);
  const used = d.total_bytes - d.free_bytes;
  const about = driveTarget(d, many);
  const { name } = about;
  return html`<tr data-drive=${d.id} data-state=${d.state}>
    <td class="name"><span class="line"><${Icon} name="server" /><span><${Name} text=${name} />${d.metadata && html` <${Badge}>${t`Metadata drive`}</${Badge}>`}${d.rotational && html` <${Badge}>${t`Hard disk`}</${Badge}>`}${d.reason && html`<span class="small wrong">${d.reason}</span>`}
      ${d.state === 'draining' && html`<${DrainProgress} drive=${d} />`}</span></span></td>
    <td><${Badge} kind=${kind}>${text}</${Badge}></td>
    <td class="wide used">${d.total_bytes > 0 && html`<div><progress max=${d.total_bytes} value=${used} aria-label=${t`Used space of ${name}`}></progress><span class="small muted">${bytes(used)} of ${bytes(d.total_bytes)}</span></div>`}</td>
    <td class="number wide">${d.state === 'retired' ? '–' : count(d.shards)}</td>
    <td class="tools">${d.state === 'active' && !isUnavailable(d) && html`<${Button} kind="plain" onClick=${() => ask({ ...about, what: 'drain' })}>Drain<span class="hidden"> ${name}</span></${Button}>`}
      ${d.state === 'draining' && html`<${Button} kind="plain" onClick=${() => ask({ ...about, what: 'undrain' })}>Cancel drain<span class="hidden"> of ${name}</span></${Button}>`}
      ${d.state !== 'gone' && html`<${Button} kind="plain" icon="trash" label=${t`Remove ${name}`} onClick=${() => ask({ ...about, what: 'remove' })} />`}</td></tr>`;
}

/** @param {{drive: Drive}} props */
function DrainProgress({ drive: d }) {
  // Use the totals while the nodes are still counting.
  const { shards_left: shards = d.shards, replicas_left: replicas = d.replicas } = d;
  const { part, text } = progress(d.id, shards + replicas);
  return html`<progress max="1" value=${part} aria-label="Drained"></progress>
    <span class="small muted">${plural(shards, 'shard')}${d.bytes_left ? ` (${bytes(d.bytes_left)})` : ''} and ${plural(replicas, 'metadata replica')} to move${text}</span>`;
}

/** @param {Act} props */
export function Nodes({ status, ask }) {
  const nodes = status.nodes.filter((n) => n.alive || n.state !== 'gone');
  return html`<section class="card flush"><table class="tall"><caption>Nodes</caption>
    <thead><tr><th>Node</th><th>State</th><th class="number wide">Drives</th><th class="wide">Version</th><th class="tools"><span class="hidden">Actions</span></th></tr></thead>
    <tbody>${nodes.map((n) => html`<${NodeRow} key=${n.id} node=${n} alone=${nodes.length === 1} ask=${ask} />`)}</tbody></table>
    <p class="foot">To add a node, start a server with <code>--join</code> and the address of an existing node.</p></section>`;
}

/** @param {{node: Node, alone: boolean, ask: (operation: Operation) => void}} props */
function NodeRow({ node: n, alone, ask }) {
  const [kind, text] = nodeState(n);
  const name = n.name || n.id.slice(0, 8);
  const about = { kind: /** @type {const} */ ('node'), id: n.id, name, holds: plural(n.drives, 'drive') };
  return html`<tr><td class="name"><span class="line"><${Icon} name="server" /><span>${name}${n.zone && html` <${Badge}>${n.zone}</${Badge}>`}</span></span></td>
    <td><${Badge} kind=${kind}>${text}</${Badge}></td><td class="number wide">${n.storage ? n.drives : t`Front node`}</td><td class="wide muted">${n.version}</td>
    <td class="tools">${!alone && html`${n.storage && n.alive && n.state === 'active' && html`<${Button} kind="plain" onClick=${() => ask({ ...about, what: 'drain' })}>Drain<span class="hidden"> ${name}</span></${Button}>`}
      ${n.state === 'draining' && html`<${Button} kind="plain" onClick=${() => ask({ ...about, what: 'undrain' })}>Cancel drain<span class="hidden"> of ${name}</span></${Button}>`}
      <${Button} kind="plain" icon="trash" label=${t`Remove ${name}`} onClick=${() => ask({ ...about, what: 'remove' })} />`}</td></tr>`;
}
