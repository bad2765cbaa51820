// Reads and writes the event notification rules of a bucket.

import { readSetting, writeSetting } from './bucket.js';
import { children, element, s3Document, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */

/**
 * @typedef {object} EventRule
 * @property {string} id
 * @property {true} enabled rules cannot be disabled
 * @property {string} target the name of the target
 * @property {string[]} events
 * @property {string} prefix
 * @property {string} suffix
 * @property {Element} [raw] the rule as it was stored
 * @property {boolean} [complex]
 */

const kinds = ['QueueConfiguration', 'TopicConfiguration', 'CloudFunctionConfiguration'];

/** @param {Session} session @param {string} bucket @returns {Promise<EventRule[]>} */
export async function readEvents(session, bucket) {
  const root = await readSetting(session, bucket, 'notification');
  return Array.from(root?.children ?? []).map((raw) => {
    const arn = text(raw, 'Queue') || text(raw, 'Topic') || text(raw, 'CloudFunction');
    const filters = children(raw.querySelector('S3Key'), 'FilterRule');
    const filter = (/** @type {string} */ name) => text(filters.find((f) => text(f, 'Name').toLowerCase() === name), 'Value');
    return {
      id: text(raw, 'Id'), enabled: true, target: arn.startsWith('arn:minio:') ? arn.split(':')[4] : arn.split(':').pop() ?? '', events: children(raw, 'Event').map((e) => e.textContent ?? ''),
      prefix: filter('prefix'), suffix: filter('suffix'), raw, complex: !kinds.includes(raw.localName),
    };
  });
}

/**
 * Stores all rules. Unchanged rules keep their original XML.
 * @param {Session} session
 * @param {string} bucket
 * @param {EventRule[]} rules
 */
export async function writeEvents(session, bucket, rules) {
  const filter = (/** @type {string} */ name, /** @type {string} */ value) => value && element('FilterRule', [element('Name', name), element('Value', value)]);
  await writeSetting(session, bucket, 'notification', s3Document('NotificationConfiguration', rules.map((r) => (r.raw ? { xml: new XMLSerializer().serializeToString(r.raw) } : element('QueueConfiguration', [
    r.id && element('Id', r.id), element('Queue', `arn:aws:sqs:${session.region}:${session.account}:${r.target}`), ...r.events.map((e) => element('Event', e)),
    (r.prefix || r.suffix) && element('Filter', [element('S3Key', [filter('prefix', r.prefix), filter('suffix', r.suffix)])]),
  ])))));
}
