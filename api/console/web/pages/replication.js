// The replication rules of a bucket.

import { html, t, useState } from '../language.js';
import { readReplication, writeReplication } from '../api/replication.js';
import { Dialog } from '../ui/dialog.js';
import { Check, Field } from '../ui/components.js';
import { Rules } from '../ui/rules.js';

/** @typedef {import('../api/replication.js').ReplicationRule} ReplicationRule */

/** @param {ReplicationRule} r */
const summary = (r) => `${r.prefix ? t`objects with the prefix ${r.prefix}` : t`all objects`}${r.deletions ? t`, with deletions` : ''}${r.existing ? t`, including existing objects` : ''}`;

/** @param {{session: import('../api/sign.js').Session, bucket: string, editable?: boolean}} props */
export function Replication({ session, bucket, editable }) {
  /** @type {ReplicationRule} */
  const fresh = { id: '', enabled: true, target: '', bucket, prefix: '', deletions: true, existing: true, priority: 0 };
  return html`<${Rules} title="Replication" none="No rules: objects are not replicated" editable=${editable} fresh=${fresh} form=${RuleForm} summary=${summary}
    about=${(/** @type {ReplicationRule} */ r) => t`To ${r.target && r.target + ': '}${r.bucket}`} load=${() => readReplication(session, bucket)} save=${(/** @type {ReplicationRule[]} */ rules) => writeReplication(session, bucket, rules)} />`;
}

/** @param {{rule: ReplicationRule, save: (rule: ReplicationRule) => Promise<void>, close: () => void}} props */
function RuleForm({ rule, save, close }) {
  const [r, setRule] = useState({ ...rule, raw: undefined });
  // Do not trim the prefix, because spaces in object names are significant.
  const text = (/** @type {'target' | 'bucket' | 'prefix'} */ name) => (/** @type {any} */ e) => setRule({ ...r, [name]: name === 'target' || name === 'bucket' ? e.target.value.trim() : e.target.value });
  const tick = (/** @type {'deletions' | 'existing' | 'enabled'} */ name) => (/** @type {any} */ e) => setRule({ ...r, [name]: e.target.checked });
  return html`<${Dialog} title="Replication rule" action="Save" close=${close} submit=${() => save(r)} disabled=${!r.target || !r.bucket}>
    <${Field} label="Target" value=${r.target} onInput=${text('target')} hint="The remote object store. Operators define it with “holdfast admin replication target add”. Both buckets need versioning." />
    <${Field} label="Destination bucket" value=${r.bucket} onInput=${text('bucket')} />
    <${Field} label="Object name prefix" value=${r.prefix} placeholder="All objects" onInput=${text('prefix')} />
    <${Check} label="Replicate deletions" checked=${r.deletions} onChange=${tick('deletions')} hint="Deletions are replicated as delete markers. The destination keeps earlier versions." />
    <${Check} label="Replicate existing objects" checked=${r.existing} onChange=${tick('existing')} />
    <${Check} label="Enabled" checked=${r.enabled} onChange=${tick('enabled')} /></${Dialog}>`;
}
