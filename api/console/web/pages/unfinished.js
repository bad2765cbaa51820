// The incomplete multipart uploads of a bucket.

import { html, t, useState } from '../language.js';
import { isLocalUpload, deleteUnfinished, listUnfinished, storedBytes } from '../api/multipart.js';
import { isActive, transfers } from '../transfers.js';
import { Confirm } from '../ui/dialog.js';
import { bytes, duration, formatTime } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Pager, usePager } from '../ui/pager.js';
import { Badge, Button, Failure, Name, Note, Row } from '../ui/components.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/multipart.js').Unfinished} Upload */

/**
 * Reports whether this page is currently transferring the object.
 * @param {string} bucket
 * @param {string} key
 */
const isInProgress = (bucket, key) => transfers.get().some((t) => isActive(t) && t.bucket === bucket && t.key === key);

/** @param {Session} session @param {string} bucket @param {string} after */
async function read(session, bucket, after) {
  const page = await listUnfinished(session, bucket, { after });
  // The upload may have finished in the meantime.
  const sizes = await Promise.all(page.uploads.map((u) => storedBytes(session, bucket, u).catch(() => undefined)));
  return { after: page.after, uploads: page.uploads.map((u, i) => ({ ...u, size: sizes[i] })) };
}

/** @param {{session: Session, bucket: string, editable?: boolean}} props */
export function UnfinishedUploads({ session, bucket, editable }) {
  const pager = usePager(bucket);
  const { data, error, reload } = useLoad(() => read(session, bucket, pager.after), [session, bucket, pager.after]);
  const [deleting, setDeleting] = useState(/** @type {Upload | null} */ (null));
  const remove = async (/** @type {Upload} */ upload) => {
    await deleteUnfinished(session, bucket, upload);
    await reload();
  };
  return html`<${Row} title="Unfinished uploads">
    <${Failure} error=${error} what="see unfinished uploads" />
    <p>${data?.uploads.length ? t`Unfinished uploads use space until they are completed or deleted. To resume one that was started in this browser, upload the same file again.` : data && t`None`}</p>
    <ul class="items">${data?.uploads.map((u) => html`<li key=${u.id}><span><b><${Name} text=${u.key} /></b> <span class="muted" title=${formatTime(u.began)}>${u.size === undefined ? t`size unknown without its SSE-C key` : bytes(u.size)}, started ${duration((Date.now() - Date.parse(u.began)) / 1000)} ago</span></span>
      ${isInProgress(bucket, u.key) ? html`<${Badge}>In progress</${Badge}>` : editable && html`<${Button} kind="plain" icon="trash" label=${t`Delete the unfinished upload of ${u.key}`} onClick=${() => setDeleting(u)} />`}</li>`)}</ul>
    ${data && html`<${Pager} pager=${pager} next=${data.after} />`}
    ${deleting && html`<${Confirm} title="Delete this unfinished upload?" action="Delete" close=${() => setDeleting(null)} submit=${() => remove(deleting)}>
      <p>The uploaded parts of <bdi>${deleting.key}</bdi> will be deleted. If the upload is still in progress, it will fail.</p></${Confirm}>`}</${Row}>`;
}

/**
 * Lists the interrupted uploads in a folder that can be resumed by choosing the files again.
 * @param {{session: Session, bucket: string, folder: string}} props
 */
export function Interrupted({ session, bucket, folder }) {
  const { data } = useLoad((signal) => listUnfinished(session, bucket, { prefix: folder, signal }), []);
  const names = [...new Set(data?.uploads.filter((u) => isLocalUpload(u.id) && !isInProgress(bucket, u.key)).map((u) => u.key.slice(folder.length)))];
  return names.length > 0 && html`<${Note} icon="upload"><b>Not finished: </b>${names.map((name, i) => html`${i > 0 && ', '}<bdi>${name}</bdi>`)}.
    <p>To resume, choose the same files and encryption again. Only the missing parts are uploaded.</p></${Note}>`;
}
