// Display text for cluster, node and drive states.

import { t } from '../language.js';
import { count, formatTime, plural } from '../ui/format.js';

/** @typedef {import('../api/admin.js').Status} Status */
/** @typedef {[kind: string, text: string]} Label a badge style and its text */

/** Reports whether a drive is unreachable or offline. @param {import('../api/admin.js').Drive} d */
export const isUnavailable = (d) => !d.alive || !!d.out;

/** Explains why redundancy is reduced. @param {Status} s */
export function redundancy(s) {
  const { below, away_drives: isUnavailable, away_shards: shards, lost_drives: lost } = s.redundancy;
  const silent = s.nodes.filter((n) => n.drives > 0 && !n.answered).length;
  const why = [
    below > 0 && t`${plural(below, 'piece')} of data to repair`,
    // 0 means unknown since the nodes started.
    isUnavailable > 0 && (shards ? t`${plural(isUnavailable, 'drive')} offline with ${plural(shards, 'shard')}` : t`${plural(isUnavailable, 'drive')} offline`),
    lost > 0 && t`${plural(lost, 'lost drive')} being rebuilt`,
    silent > 0 && t`${plural(silent, 'node')} not responding`,
    (!!s.redundancy.corrupt_drives || s.groups.some((g) => g.trouble?.length)) && t`some metadata has too few replicas`,
  ].filter(Boolean);
  return why.length ? why.join(', ') : t`The nodes are still checking their data`;
}

/**
 * Describes whether and when the data of unreachable drives will be rebuilt.
 * @param {import('../api/admin.js').OfflineDrive[]} waiting
 * @returns {string[]}
 */
export function rebuildOutlook(waiting) {
  const times = waiting.filter((w) => !w.too_few_drives).map((w) => Date.parse(w.given_up_at));
  const stuck = waiting.length - times.length;
  return [
    ...(times.length ? [t`The data of ${plural(times.length, 'unreachable drive')} will be rebuilt on other drives from ${formatTime(Math.min(...times))}`] : []),
    ...(stuck ? [t`The data of ${plural(stuck, 'unreachable drive')} cannot be rebuilt, because too few other drives are left`] : []),
  ];
}

/** Display text for each type of failure domain. */
const failureDomains = {
  drive: { count: (/** @type {number} */ n) => plural(n, 'drive'), none: t`No drive can fail`, fatal: t`Losing a drive makes some data unreadable` },
  node: { count: (/** @type {number} */ n) => plural(n, 'node'), none: t`No node can fail`, fatal: t`Losing a node makes some data unreadable` },
  zone: { count: (/** @type {number} */ n) => plural(n, 'zone'), none: t`No zone can fail`, fatal: t`Losing a zone makes some data unreadable` },
};

/**
 * Describes how many drives, nodes or zones can fail.
 * @param {keyof typeof failureDomains} what
 * @param {import('../api/admin.js').Tolerance} t
 */
export function tolerance(what, { reads, writes }) {
  if (reads < 0) {
    return t`Some data may already be unreadable`;
  }
  if (writes < 0) {
    return t`Writes are already failing`;
  }
  if (reads === writes || (reads > 0 && reads < writes)) {
    return reads === 0 ? failureDomains[what].none : t`Any ${failureDomains[what].count(reads)} can fail`;
  }
  const after = writes > 0 ? t`, writes the loss of ${count(writes)}` : t`; writes stop`;
  return reads > 0 ? t`Reads survive the loss of any ${failureDomains[what].count(reads)}${after}` : failureDomains[what].fatal;
}

/** @param {import('../api/admin.js').Node} n @returns {Label} */
export function nodeState(n) {
  if (n.state === 'gone') {
    return ['', n.removed ? t`Removed` : t`Lost`];
  }
  if (!n.alive) {
    return ['bad', t`Unreachable`];
  }
  if (n.state === 'draining') {
    return n.empty ? ['good', t`Drained: safe to stop`] : ['warn', t`Draining`];
  }
  return n.drives > 0 && !n.answered ? ['warn', t`Slow`] : ['good', t`Online`];
}

/** @param {import('../api/admin.js').Drive} d @returns {Label} */
export function driveState(d) {
  if (d.state === 'retired') {
    return ['good', t`Drained: safe to unplug`];
  }
  if (d.state === 'gone') {
    return ['bad', d.removed ? t`Removed` : t`Lost`];
  }
  if (!d.alive || d.out) {
    return ['bad', d.out ? t`Offline` : t`Unreachable`];
  }
  if (d.state === 'draining') {
    return ['warn', t`Draining`];
  }
  return d.read_only ? ['warn', t`Full`] : ['good', t`Online`];
}
