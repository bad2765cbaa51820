// Dialogs for deleting objects, versions and whole folders.

import { html, t, useEffect, useState } from '../language.js';
import { usePermissions } from '../api/allowedactions.js';
import { readSetting } from '../api/bucket.js';
import { countFolders, deleteChosen, summarizeFailures } from '../api/bulk.js';
import { deleteObjects, walk } from '../api/s3.js';
import { text } from '../api/xml.js';
import { Confirm } from '../ui/dialog.js';
import { bytes, count, plural } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Check, Name } from '../ui/components.js';
import { toast } from '../ui/toast.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/bulk.js').Choice} Choice */

const shown = 6;

/**
 * Lists the names of the selected items if there is more than one.
 * @param {{chosen: Choice[]}} props
 */
export const Chosen = ({ chosen }) => (chosen.length < 2 ? null : html`<ul class="chosen">${chosen.slice(0, shown).map((c) => html`<li><${Name} text=${c.folder ?? c.key} /></li>`)}
  ${chosen.length > shown && html`<li>and ${count(chosen.length - shown)} more</li>`}</ul>`);

/**
 * Deletes everything under a prefix, one page at a time. Throws if an object cannot be deleted.
 * @param {Session} session
 * @param {string} bucket
 * @param {string} prefix
 * @param {boolean} versions permanently delete all versions
 * @param {(n: number) => void} progress
 * @param {AbortSignal} canceled
 */
export async function deletePrefix(session, bucket, prefix, versions, progress, canceled) {
  for await (const entries of walk(session, bucket, { prefix, versions })) {
    if (canceled.aborted) {
      return;
    }
    if (entries.length) {
      const failed = summarizeFailures(await deleteObjects(session, bucket, entries.map(({ key, version }) => ({ key, version }))), t`deleted`);
      if (failed) {
        throw new Error(failed);
      }
      progress(entries.length);
    }
  }
}

/**
 * The consequences of a deletion for each versioning state. The state is unknown if the user cannot
 * read it.
 */
const consequences = {
  Enabled: t`Versioning is enabled, so you can restore this later.`,
  Suspended: t`Versioning is suspended. Data uploaded since the suspension will be permanently deleted. Older versions are kept.`,
  '': t`Versioning is off, so the data will be permanently deleted.`,
  unknown: t`Unless versioning is enabled, the data will be permanently deleted.`,
};

/** @param {Choice[]} chosen @param {keyof typeof consequences} versioning */
function describeConsequences(chosen, versioning) {
  const versions = chosen.filter((c) => c.version);
  if (!versions.length) {
    return consequences[versioning];
  }
  const markers = versions.filter((c) => c.marker).length;
  const lost = versions.length - markers;
  return [lost > 0 && (lost === 1 ? t`This version will be permanently deleted. This cannot be undone.` : t`These versions will be permanently deleted. This cannot be undone.`),
    markers > 0 && t`Deleting an object's latest delete marker restores the object.`, chosen.length > versions.length && t`In folders: ${consequences[versioning]}`].filter(Boolean).join(' ');
}

/**
 * Counts the objects in the folders in the background and shows the total.
 * @param {{session: Session, bucket: string, folders: string[]}} props
 */
function Contents({ session, bucket, folders }) {
  const [size, setSize] = useState({ objects: 0, bytes: 0, more: false, done: false });
  const [denied, setDenied] = useState(false);
  useEffect(() => {
    const abort = new AbortController();
    countFolders(session, bucket, folders, abort.signal, setSize).catch(() => setDenied(!abort.signal.aborted));
    return () => abort.abort();
  }, []);
  const many = size.more ? t`more than 10,000 objects` : `${plural(size.objects, 'object')}, ${bytes(size.bytes)}`;
  return html`<p role="status"><b>${folders.length === 1 ? t`This deletes everything in the folder` : t`This deletes everything in the ${folders.length} folders`}</b>${denied ? '.' : size.done ? `: ${many}.` : t`: ${many} so far, still counting…`}</p>`;
}

/**
 * The delete dialog. done receives whether everything was deleted.
 * @param {{session: Session, bucket: string, chosen: Choice[], close: () => void,
 *   done: (all: boolean) => void}} props
 */
export function DeleteObjects({ session, bucket, chosen: given, close, done }) {
  const [chosen] = useState(given); // capture the selection, which is cleared when the list reloads
  const [deleted, setDeleted] = useState(0);
  const [allVersions, setAllVersions] = useState(false);
  const { data: versioning } = useLoad(async () => /** @type {keyof typeof consequences} */ (text(await readSetting(session, bucket, 'versioning'), 'Status')), [session, bucket]);
  const may = usePermissions(session, bucket, chosen[0].folder ?? chosen[0].key);
  const folders = chosen.flatMap((c) => c.folder ?? []);
  const versions = chosen.some((c) => c.version);
  const restorable = versioning === 'Enabled' && !versions && !allVersions;
  const submit = async (/** @type {AbortSignal} */ canceled) => {
    let n = 0;
    let all = false;
    try {
      const failed = summarizeFailures(await deleteChosen(session, bucket, chosen, allVersions, (more) => setDeleted(n += more), canceled), t`deleted`);
      if (failed) {
        throw new Error(failed);
      }
      all = !canceled.aborted;
      toast(`${all ? '' : t`Canceled.` + ' '}${t`Deleted ${plural(n, versions || allVersions ? 'version' : 'object')}`}`);
    } finally {
      done(all);
    }
  };
  return html`<${Confirm} title=${chosen.length === 1 ? t`Delete ${chosen[0].folder ?? chosen[0].key}?` : t`Delete ${plural(chosen.length, 'item')}?`} action="Delete" kind=${restorable ? 'primary' : 'danger'} close=${close} submit=${submit}>
    <${Chosen} chosen=${chosen} />
    ${folders.length > 0 && html`<${Contents} session=${session} bucket=${bucket} folders=${folders} />`}
    <p>${allVersions ? t`All versions will be permanently deleted, including versions of previously deleted objects. This cannot be undone.` : describeConsequences(chosen, versioning ?? 'unknown')}</p>
    ${versioning && !versions && may('s3:DeleteObjectVersion') && html`<${Check} label="Also delete all earlier versions" checked=${allVersions} onChange=${(/** @type {any} */ e) => setAllVersions(e.target.checked)} />`}
    ${deleted > 0 && html`<p role="status">${count(deleted)} deleted so far</p>`}
  </${Confirm}>`;
}
