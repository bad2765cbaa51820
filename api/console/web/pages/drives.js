// The table of nodes and their drives, with their actions.

import { html, t } from '../language.js';
import { useAdminRoutes } from '../api/permissions.js';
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

/** Describes a node as the target of an operation. @param {Node} n */
export const nodeTarget = (n) => ({ kind: /** @type {const} */ ('node'), id: n.id, name: n.name || n.id.slice(0, 8), holds: plural(n.drives, 'drive') });

/** @param {Act} props */
export function Nodes({ status, ask }) {
  const drives = status.drives.filter((d) => d.alive || d.state !== 'retired' && !d.removed);
  const nodes = status.nodes.filter((n) => n.alive || n.state !== 'gone' || drives.some((d) => d.node === n.id));
  const { slow = [], problems = [] } = status;
  return html`<section class="card flush gap"><table class="tall nodes"><caption>Nodes and drives</caption>
    <thead><tr><th>Name</th><th>State</th><th class="wide">Used</th><th class="number wide">Shards</th><th class="tools"><span class="hidden">Actions</span></th></tr></thead>
    ${nodes.map((n) => html`<tbody key=${n.id}><${NodeRow} node=${n} alone=${nodes.length === 1} overloaded=${problems.some((p) => p.code === 'node-overloaded' && p.subject.node === n.id)} ask=${ask} />
      ${drives.filter((d) => d.node === n.id).map((d) => html`<${DriveRow} key=${d.id} drive=${d} many=${status.nodes.length > 1} slow=${slow.some((s) => s.drive === d.id)} ask=${ask} />`)}</tbody>`)}</table>
    <p class="foot">To add a node, start a server with <code>--join</code> and the address of an existing node.</p></section>`;
}

/**
 * The actions for a drive or node that the user may perform.
 * @param {{target: Omit<Operation, 'what'>, state: string, drainable: boolean, ask: Act['ask']}} props
 */
function Actions({ target, state, drainable, ask }) {
  const mayCall = useAdminRoutes();
  const { kind, name } = target;
  return html`${state === 'active' && drainable && mayCall(`POST ${kind}s/drain`) && html`<${Button} kind="plain" onClick=${() => ask({ ...target, what: 'drain' })}>Drain<span class="hidden"> ${name}</span></${Button}>`}
    ${state === 'draining' && mayCall(`POST ${kind}s/undrain`) && html`<${Button} kind="plain" onClick=${() => ask({ ...target, what: 'undrain' })}>Cancel drain<span class="hidden"> of ${name}</span></${Button}>`}
    ${(state !== 'gone' || kind === 'node') && mayCall(`POST ${kind}s/remove`) && html`<${Button} kind="plain" icon="trash" label=${t`Remove ${name}`} onClick=${() => ask({ ...target, what: 'remove' })} />`}`;
}

/** @param {{drive: Drive, many: boolean, slow: boolean, ask: Act['ask']}} props */
function DriveRow({ drive: d, many, slow, ask }) {
  const [kind, text] = driveState(d);
  const used = d.total_bytes - d.free_bytes;
  const about = driveTarget(d, many);
  const { name } = about;
  return html`<tr data-drive=${d.id} data-state=${d.state}>
    <td class="name"><span class="line"><${Icon} name="drive" /><span><${Name} text=${d.path} />${d.metadata && html` <${Badge}>${t`Metadata drive`}</${Badge}>`}${d.rotational && html` <${Badge}>${t`Hard disk`}</${Badge}>`}${d.reason && html`<span class="small wrong">${d.reason}</span>`}
      ${d.state === 'draining' && html`<${DrainProgress} drive=${d} />`}</span></span></td>
    <td><${Badge} kind=${kind}>${text}</${Badge}>${slow && html` <${Badge} kind="warn">${t`Slow`}</${Badge}>`}</td>
    <td class="wide used">${d.total_bytes > 0 && html`<div><progress max=${d.total_bytes} value=${used} aria-label=${t`Used space of ${name}`}></progress><span class="small muted">${bytes(used)} of ${bytes(d.total_bytes)}</span></div>`}</td>
    <td class="number wide">${d.state === 'retired' ? '–' : count(d.shards)}</td>
    <td class="tools"><${Actions} target=${about} state=${d.state} drainable=${!isUnavailable(d)} ask=${ask} /></td></tr>`;
}

/** @param {{drive: Drive}} props */
function DrainProgress({ drive: d }) {
  // Use the totals while the nodes are still counting.
  const { shards_left: shards = d.shards, replicas_left: replicas = d.replicas } = d;
  const { part, text } = progress(d.id, shards + replicas);
  return html`<progress max="1" value=${part} aria-label="Drained"></progress>
    <span class="small muted">${plural(shards, 'shard')}${d.bytes_left ? ` (${bytes(d.bytes_left)})` : ''} and ${plural(replicas, 'metadata replica')} to move${text}</span>`;
}

/** @param {{node: Node, alone: boolean, overloaded: boolean, ask: Act['ask']}} props */
function NodeRow({ node: n, alone, overloaded, ask }) {
  const [kind, text] = nodeState(n);
  const about = nodeTarget(n);
  return html`<tr data-node=${n.id}><td class="name"><span class="line"><${Icon} name="server" /><span>${about.name}${n.zone && html` <${Badge}>${n.zone}</${Badge}>`}</span></span></td>
    <td><${Badge} kind=${kind}>${text}</${Badge}>${overloaded && html` <${Badge} kind="warn">${t`Overloaded`}</${Badge}>`}</td>
    <td class="wide muted" colspan="2">${[n.storage ? about.holds : t`Front node`, n.version && t`version ${n.version}`].filter(Boolean).join(', ')}</td>
    <td class="tools">${!alone && html`<${Actions} target=${about} state=${n.state} drainable=${n.storage && n.alive} ask=${ask} />`}</td></tr>`;
}
