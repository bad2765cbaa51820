// Reads and writes the replication rules of a bucket.

import { deleteSetting, readSetting, writeSetting } from './bucket.js';
import { children, element, s3Document, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */

/**
 * @typedef {object} ReplicationRule
 * @property {string} id
 * @property {boolean} enabled
 * @property {string} target the name of the remote store, "" if there is only one
 * @property {string} bucket the destination bucket
 * @property {string} prefix
 * @property {boolean} deletions delete markers are copied
 * @property {boolean} existing objects that predate the rule are copied
 * @property {number} priority
 * @property {Element} [raw] the rule as it was stored
 * @property {boolean} [complex]
 */

const simple = ['ID', 'Priority', 'Status', 'Filter', 'DeleteMarkerReplication', 'ExistingObjectReplication', 'Destination'];

/** @param {Session} session @param {string} bucket @returns {Promise<ReplicationRule[]>} */
export async function readReplication(session, bucket) {
  return children(await readSetting(session, bucket, 'replication'), 'Rule').map((raw) => {
    const [target, name] = text(raw, 'Destination/Bucket').split(':').slice(-2);
    const on = (/** @type {string} */ setting) => text(raw, setting + '/Status') === 'Enabled';
    return {
      id: text(raw, 'ID'), enabled: text(raw, 'Status') === 'Enabled', target, bucket: name, prefix: text(raw, 'Filter/Prefix'), deletions: on('DeleteMarkerReplication'),
      existing: on('ExistingObjectReplication'), priority: Number(text(raw, 'Priority')), raw,
      complex: Array.from(raw.children).some((e) => !simple.includes(e.localName)) || Array.from(raw.querySelectorAll('Filter > *, Destination > *')).some((e) => !['Prefix', 'Bucket'].includes(e.localName)),
    };
  });
}

/**
 * Stores all rules. Unchanged rules keep their original XML.
 * @param {Session} session
 * @param {string} bucket
 * @param {ReplicationRule[]} rules
 */
export async function writeReplication(session, bucket, rules) {
  if (!rules.length) {
    await deleteSetting(session, bucket, 'replication');
    return;
  }
  const role = text(await readSetting(session, bucket, 'replication'), 'Role') || `arn:aws:iam::${session.account}:role/replication`;
  const next = Math.max(0, ...rules.map((r) => r.priority)) + 1;
  const status = (/** @type {boolean} */ on) => [element('Status', on ? 'Enabled' : 'Disabled')];
  await writeSetting(session, bucket, 'replication', s3Document('ReplicationConfiguration', [element('Role', role), ...rules.map((r) => (r.raw ? { xml: new XMLSerializer().serializeToString(r.raw) } : element('Rule', [
    r.id && element('ID', r.id), element('Priority', r.priority || next), ...status(r.enabled), element('Filter', [element('Prefix', r.prefix)]), element('DeleteMarkerReplication', status(r.deletions)),
    element('ExistingObjectReplication', status(r.existing)), element('Destination', [element('Bucket', `arn:aws:s3::${r.target}:${r.bucket}`)]),
  ])))]));
}
