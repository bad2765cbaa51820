// Restores deleted objects, or restores objects to a point in time.

import { html, t, useState } from '../language.js';
import { restoreToTime } from '../api/pointintime.js';
import { summarizeFailures, restoreChosen } from '../api/bulk.js';
import { Dialog } from '../ui/dialog.js';
import { count, formatTime, plural } from '../ui/format.js';
import { Button, Failure, Field, Note } from '../ui/components.js';
import { toast } from '../ui/toast.js';
import { Chosen } from './delete.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/s3.js').Entry} Entry */

/** @param {{session: Session, bucket: string, chosen: import('../api/bulk.js').Choice[], close: () => void, done: () => void}} props */
export function RestoreObjects({ session, bucket, chosen: given, close, done }) {
  const [chosen] = useState(given); // capture the selection, which is cleared when the list reloads
  const [restored, setRestored] = useState(0);
  const [time, setTime] = useState('');
  const folders = chosen.some((c) => c.folder !== undefined);
  const submit = async (/** @type {AbortSignal} */ canceled) => {
    let n = 0;
    try {
      const more = (/** @type {number} */ done) => setRestored(n += done);
      const failed = summarizeFailures(await (time ? restoreToTime(session, bucket, chosen, Date.parse(time), more, canceled) : restoreChosen(session, bucket, chosen, more, canceled)), t`restored`);
      if (failed) {
        throw new Error(failed);
      }
      toast(canceled.aborted ? `${t`Canceled.`} ${t`Restored ${plural(n, 'object')}`}` : n ? t`Restored ${plural(n, 'object')}` : time ? t`No objects needed to be restored to that time` : t`No deleted objects found`);
    } finally {
      done();
    }
  };
  return html`<${Dialog} title=${chosen.length === 1 ? t`Restore ${chosen[0].folder ?? chosen[0].key}?` : t`Restore ${plural(chosen.length, 'item')}?`} action="Restore" close=${close} submit=${submit}>
    <${Chosen} chosen=${chosen} />
    <${Field} label="Point in time" type="datetime-local" step="1" value=${time} onInput=${(/** @type {any} */ e) => setTime(e.target.value)} hint="Leave empty to restore only deleted objects." />
    <p>${time ? t`Objects deleted or overwritten since that time are restored as new versions. Objects created later are kept.` : folders ? t`All deleted objects in the selection are restored to their last version. Existing objects are not changed.` : t`Deleted objects are restored to their last version. Existing objects are not changed.`}</p>
    ${restored > 0 && html`<p role="status">${count(restored)} restored so far</p>`}
  </${Dialog}>`;
}

/**
 * The notice on the page of a deleted object. versions lists all of its versions, newest first, and
 * at is the delete marker being viewed.
 * @param {{session: Session, bucket: string, versions: Entry[], at: Entry, mayRestore?: boolean, done: () => void}} props
 */
export function Deleted({ session, bucket, versions, at, mayRestore, done }) {
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState(/** @type {unknown} */ (null));
  const latest = versions[0];
  const restore = async () => {
    setBusy(true);
    setError(null);
    try {
      const failed = summarizeFailures(await restoreChosen(session, bucket, [{ key: at.key }], () => {}, new AbortController().signal), t`restored`);
      if (failed) {
        throw new Error(failed);
      }
      toast(t`Restored`);
      done();
    } catch (problem) {
      setError(problem);
    }
    setBusy(false);
  };
  if (!latest.marker) {
    return html`<${Note} icon="trash"><b>Deleted on ${formatTime(at.modified)}.</b> The object has since been recreated. See the current version below.</${Note}>`;
  }
  return html`<${Note} icon="trash"><b>Deleted on ${formatTime(latest.modified)}</b>
    ${versions.some((v) => !v.marker) ? html`<p>An earlier version is still available.</p>${mayRestore && html`<div class="actions"><${Button} kind="primary" onClick=${restore} disabled=${busy}>Restore</${Button}></div>`}`
      : html`<p>No earlier version is left, so nothing can be restored.</p>`}</${Note}><${Failure} error=${error} />`;
}
