// The list of cluster problems. Each offers its safe remedy first.

import { html, t } from '../language.js';
import { useAdminRoutes } from '../api/permissions.js';
import { groupProblems } from '../api/problems.js';
import { Button, Note, formatServerMessage } from '../ui/components.js';
import { formatTime } from '../ui/format.js';
import { rebuildOutlook } from './clustertext.js';
import { driveTarget, nodeTarget } from './drives.js';

/** @typedef {import('../api/admin.js').Status} Status */
/** @typedef {import('../api/problems.js').Problem} Problem */
/**
 * add and configure open the dialogs for a new drive and for the repair settings. run calls an
 * admin route.
 * @typedef {{status: Status, add: () => void, configure: () => void, run: (route: string) => void,
 *   ask: import('./drives.js').Act['ask']}} Remedies
 */

/**
 * The actions for missing drives. Marking them as lost cannot be undone, so it takes an extra step.
 * @param {Remedies & {waiting: import('../api/admin.js').OfflineDrive[], target: Omit<import('./operation.js').Operation, 'what'>}} props
 */
function OutageActions({ waiting, target, add, configure, ask }) {
  const mayCall = useAdminRoutes();
  const stuck = waiting.some((w) => w.too_few_drives);
  return html`${(stuck || target.kind === 'drive') && mayCall('POST drives/add') && html`<${Button} onClick=${add}>Add drive</${Button}>`}
    ${waiting.length > 0 && !stuck && mayCall('POST repair/after') && html`<${Button} onClick=${configure}>Change the waiting time</${Button}>`}
    ${mayCall(`POST ${target.kind}s/remove`) && html`<details><summary>If it will not come back</summary>
      <${Button} kind="danger" onClick=${() => ask({ ...target, what: 'remove' })}>Mark as lost<span class="hidden"> ${target.name}</span></${Button}></details>`}`;
}

/** @param {Remedies & {node: import('../api/admin.js').Node}} props */
function UnreachableNode({ node, ...remedies }) {
  const { drives, repair } = remedies.status;
  const waiting = repair.waiting?.filter((w) => drives.some((d) => d.id === w.drive && d.node === node.id)) ?? [];
  const target = nodeTarget(node);
  const since = formatTime(node.since ?? '');
  return html`<li><span>${since ? t`Node ${target.name} has been unreachable since ${since}.` : t`Node ${target.name} is unreachable.`} <b>${t`Start it, or check its log and its network.`}</b>
      ${' '}${rebuildOutlook(waiting).map((text) => text + '. ')}</span>
    <${OutageActions} ...${remedies} waiting=${waiting} target=${target} /></li>`;
}

/** The admin routes that resume paused work, by problem code. @type {Record<string, string>} */
const resumeRoutes = { 'rebalance-paused': 'rebalance/resume', 'scrub-paused': 'scrub/resume' };
const missingDrive = ['drive-offline', 'drive-unreachable'];
const needsDrives = ['drive-full', 'writes-failing', 'space-low', 'shards-unplaceable'];

const describe = (/** @type {Problem} */ { message, remedy }) => formatServerMessage(remedy ? `${message}. ${remedy}` : message);

/** @param {Remedies & {problem: Problem}} props */
function Item({ problem, ...remedies }) {
  const { status, run, add } = remedies;
  const { code, subject } = problem;
  const mayCall = useAdminRoutes();
  const node = code === 'node-unreachable' && status.nodes.find((n) => n.id === subject.node);
  if (node) {
    return html`<${UnreachableNode} ...${remedies} node=${node} />`;
  }
  const drive = missingDrive.includes(code) && status.drives.find((d) => d.id === subject.drive);
  const waiting = status.repair.waiting?.filter((w) => w.drive === subject.drive) ?? [];
  const resume = resumeRoutes[code];
  return html`<li><span>${describe(problem)} <code>${code}</code></span>
    ${drive && html`<${OutageActions} ...${remedies} waiting=${waiting} target=${driveTarget(drive, status.nodes.length > 1)} />`}
    ${resume && mayCall(`POST ${resume}`) && html`<${Button} onClick=${() => run(resume)}>Resume</${Button}>`}
    ${needsDrives.includes(code) && mayCall('POST drives/add') && html`<${Button} onClick=${add}>Add drive</${Button}>`}</li>`;
}

/** @param {Remedies} remedies */
export function Problems(remedies) {
  const { problems, consequences } = groupProblems(remedies.status);
  const { slow = [] } = remedies.status;
  const critical = [...problems, ...consequences].some((p) => p.severity === 'critical');
  return html`${problems.length > 0 && html`<div class="gap"><${Note} kind=${critical ? 'bad' : 'warn'}><b>Problems</b>
      <ul class="problems">${problems.map((p) => html`<${Item} key=${p.code + (p.subject.drive ?? p.subject.node ?? p.message)} problem=${p} ...${remedies} />`)}</ul>
      ${consequences.length > 0 && html`<p class="below"><b>As a result</b></p><ul>${consequences.map((p) => html`<li>${describe(p)}</li>`)}</ul>`}</${Note}></div>`}
    ${slow.length > 0 && html`<div class="gap"><${Note} kind="warn"><b>Slow in the last 30 seconds</b><ul>${slow.map((s) => html`<li>${formatServerMessage(s.message)}</li>`)}</ul></${Note}></div>`}`;
}
