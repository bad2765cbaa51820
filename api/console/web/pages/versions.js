// The versions of an object, newest first.

import { html, t, useState } from '../language.js';
import { copy } from '../api/copy.js';
import { findKey } from '../api/object.js';
import { listVersions } from '../api/s3.js';
import { link } from '../route.js';
import { Dialog } from '../ui/dialog.js';
import { bytes, formatExactTime } from '../ui/format.js';
import { Icon } from '../ui/icons.js';
import { Badge, Button } from '../ui/components.js';
import { toast } from '../ui/toast.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/s3.js').Entry} Entry */

/**
 * Returns the newest versions of an object, and whether there are more.
 * @param {Session} session
 * @param {string} bucket
 * @param {string} key
 * @param {AbortSignal} signal
 */
export async function versionsOf(session, bucket, key, signal) {
  const { entries, after } = await listVersions(session, bucket, { prefix: key, signal });
  const versions = entries.filter((e) => e.key === key);
  return { versions, more: after !== '' && versions.length === entries.length };
}

/** @param {{session: Session, bucket: string, versions: Entry[], more: boolean, shown?: string, mayRestore?: boolean, done: () => Promise<unknown>}} props */
export function Versions({ session, bucket, versions, more, shown, mayRestore, done }) {
  const [restoring, setRestoring] = useState(/** @type {Entry | null} */ (null));
  if (versions.length < 2) {
    return null; // there is no other version to choose
  }
  const submit = async (/** @type {AbortSignal} */ canceled) => {
    if (restoring) {
      const { key, version } = restoring;
      const from = { bucket, key, version };
      await copy(session, from, { bucket, key }, await findKey(session, from), canceled);
      await done();
      toast(t`Version restored`);
    }
  };
  return html`<section class="card flush"><table><caption>Versions</caption>
    <thead><tr><th>Modified</th><th class="number">Size</th><th class="tools"><span class="hidden">Restore</span></th></tr></thead>
    <tbody>${versions.map((e) => html`<tr key=${e.version} data-version=${e.version}>
      <td class="name"><a href=${link('object', bucket, e.key, e.version ?? '')} aria-current=${e.version === shown ? 'true' : undefined}><${Icon} name=${e.marker ? 'trash' : 'versions'} />
        <span>${formatExactTime(e.modified)} ${e.marker && html`<${Badge} kind="warn">Deleted</${Badge}>`} ${e.latest && !e.marker && html`<${Badge} kind="good">Current</${Badge}>`}</span></a></td>
      <td class="number">${!e.marker && bytes(e.size)}</td>
      <td class="tools">${mayRestore && !e.latest && !e.marker && html`<${Button} kind="plain" onClick=${() => setRestoring(e)}>Restore<span class="hidden"> the version from ${formatExactTime(e.modified)}</span></${Button}>`}</td></tr>`)}</tbody></table>
    ${more && html`<p class="foot">Only the latest versions are shown. To see all of them, select “Show deleted and earlier versions” on the bucket page.</p>`}
    ${restoring && html`<${Dialog} title="Restore this version?" action="Restore" close=${() => setRestoring(null)} submit=${submit}>
      <p>A copy of the version from ${formatExactTime(restoring.modified)} becomes the current version. All other versions are kept.</p></${Dialog}>`}</section>`;
}
