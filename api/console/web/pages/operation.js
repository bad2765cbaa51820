// Confirmation dialogs for draining or removing a drive or node.

import { html, t } from '../language.js';
import { changeAdmin, readAdmin } from '../api/admin.js';
import { ApiError } from '../api/request.js';
import { Confirm, Dialog } from '../ui/dialog.js';
import { bytes, duration } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Failure, Note, formatServerMessage } from '../ui/components.js';
import { toast } from '../ui/toast.js';
import { isUnavailable } from './clustertext.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/admin.js').Status} Status */
/**
 * An operation that the user has requested on a drive or node.
 * @typedef {{kind: 'drive' | 'node', what: 'drain' | 'undrain' | 'remove', id: string,
 *   name: string, holds: string}} Operation
 */
/** @typedef {{session: Session, status: Status, operation: Operation, close: () => void, done: () => Promise<void>}} Props */

/** @param {string} text a server message, written for a terminal */
const sentence = (text) => text.charAt(0).toUpperCase() + text.slice(1).replace(/\.?$/, '.');

/**
 * Reports whether the drive or node is currently unresponsive. It may recover while the dialog is
 * open.
 * @param {Status} status
 * @param {Operation} operation
 */
const isDead = (status, { kind, id }) => (kind === 'node' ? status.nodes.some((n) => n.id === id && !n.alive) : status.drives.some((d) => d.id === id && isUnavailable(d)));

/** @param {Props} props */
export function ConfirmOperation({ session, status, operation, close, done }) {
  const { kind, what, id, name, holds } = operation;
  const dead = isDead(status, operation);
  /** @param {boolean} force */
  const submit = async (force = false) => {
    const answer = await changeAdmin(session, `${kind}s/${what}`, { [kind]: id, ...(force && { force: 'true' }) });
    toast([answer.message, ...(answer.warnings ?? [])].filter(Boolean).map(sentence).join(' '));
    await done();
  };
  if (what === 'remove') {
    return html`<${Confirm} title=${t`Permanently remove ${name}?`} action="Remove" typed=${dead ? name : undefined} close=${close} submit=${() => submit(dead)}>
      ${dead ? html`<p>It is not responding and held ${holds}. <b>Its copy of that data will be marked as lost.</b> The cluster will rebuild the data from other drives. This cannot be undone.</p>`
        : html`<p>It must be drained before it can be removed. To add it again later, you must erase its contents.</p>`}</${Confirm}>`;
  }
  if (what === 'drain') {
    return html`<${Drain} session=${session} status=${status} operation=${operation} close=${close} submit=${() => submit()} />`;
  }
  return html`<${Dialog} title=${t`Cancel the drain of ${name}?`} action="Cancel drain" cancel="Back" close=${close} submit=${() => submit()}>
    <p>It will accept new data again. Data that has already been moved is not moved back.</p></${Dialog}>`;
}

/**
 * The drain dialog. It shows the amount of data to move, the available space and the estimated
 * time.
 * @param {{session: Session, status: Status, operation: Operation, close: () => void,
 *   submit: () => Promise<void>}} props
 */
function Drain({ session, status, operation: { kind, id, name, holds }, close, submit }) {
  const { data, error } = useLoad((signal) => /** @type {Promise<import('../api/admin.js').Drain>} */ (readAdmin(session, `${kind}s/drain`, { [kind]: id }, signal)), []);
  // Older nodes do not support the estimate.
  const older = error instanceof ApiError && (error.status === 404 || error.status === 405);
  return html`<${Dialog} title=${t`Drain ${name}?`} action="Drain" cancel="Back" close=${close} submit=${submit} disabled=${Boolean(error) && !older}>
    <p>All of its data (${holds}) will be moved to other drives without affecting clients. Once it is empty, you can remove it.</p>
    ${data ? html`<dl class="facts"><dt>To move</dt><dd>at most ${bytes(data.bytes)}</dd><dt>Free on other drives</dt><dd>${bytes(data.free_bytes)}</dd><dt>Time</dt><dd>${time(data.bytes, status.rebalance)}</dd></dl>`
      : !error && html`<p class="muted" role="status">Calculating the data to move…</p>`}
    ${Boolean(data?.warnings?.length) && html`<${Note} kind="warn"><ul>${data?.warnings?.map((text) => html`<li>${formatServerMessage(text)}</li>`)}</ul></${Note}>`}
    ${!older && html`<${Failure} error=${error} />`}</${Dialog}>`;
}

/** @param {number} size @param {Status['rebalance']} r */
function time(size, r) {
  if (r.bytes_per_second > 0) {
    return t`about ${duration(size / r.bytes_per_second)} at the current rate of ${bytes(r.bytes_per_second)}/s`;
  }
  return r.limit_bytes_per_second > 0 ? t`at least ${duration(size / r.limit_bytes_per_second)} (each node moves up to ${bytes(r.limit_bytes_per_second)}/s)` : t`not known yet`;
}
