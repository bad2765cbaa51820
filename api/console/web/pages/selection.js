// Actions on the selected objects and folders.

import { html } from '../language.js';
import { count } from '../ui/format.js';
import { Button } from '../ui/components.js';
import { DownloadArchive } from './archive.js';
import { DeleteObjects } from './delete.js';
import { MoveObjects } from './move.js';
import { download } from './objectlist.js';
import { RestoreObjects } from './restore.js';
import { Share } from './share.js';
import { ShareLink } from './sharelink.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/bulk.js').Choice} Choice */
/**
 * An open dialog and the selection that it applies to.
 * @typedef {{dialog: string, chosen: Choice[]}} Task
 */

/**
 * The toolbar for the selection.
 * @param {{session: Session, bucket: string, versions: boolean, picked: Set<string>,
 *   clear: () => void, begin: (task: Task) => void, may: import('../api/allowedactions.js').May}} props
 */
export function Picked({ session, bucket, versions, picked, clear, begin, may }) {
  const chosen = [...picked].map((id) => /** @type {Choice} */ (JSON.parse(id)));
  const [{ key, size = 0, version, folder, marker }] = chosen;
  const single = chosen.length === 1 && folder === undefined && !marker;
  // The permissions apply to the current folder. A subfolder may have different ones.
  const hasFolder = chosen.some((c) => c.folder !== undefined);
  const mayRead = hasFolder || may(versions ? 's3:GetObjectVersion' : 's3:GetObject');
  const mayDelete = may(versions && !hasFolder ? 's3:DeleteObjectVersion' : 's3:DeleteObject');
  /** @param {string} dialog */
  const to = (dialog) => () => begin({ dialog, chosen });
  return html`<div class="bar picked" role="toolbar" aria-label="Selection"><b role="status">${count(chosen.length)} selected</b>
    ${mayRead && chosen.some((c) => !c.marker) && html`<${Button} icon="download" onClick=${single ? () => download(session, { bucket, key, size, version }) : to('archive')}>Download</${Button}>`}
    ${mayRead && (single || !versions) && html`<${Button} icon="link" onClick=${to('share')}>Share</${Button}>`}
    ${!versions && mayRead && may('s3:PutObject') && html`<${Button} icon="copy" onClick=${to('move')}>Move or copy</${Button}>`}
    ${versions && (may('s3:DeleteObjectVersion') || may('s3:PutObject')) && chosen.some((c) => c.folder !== undefined || c.marker) && html`<${Button} icon="versions" onClick=${to('restore')}>Restore objects</${Button}>`}
    ${mayDelete && html`<${Button} kind="danger" icon="trash" onClick=${to('delete')}>Delete</${Button}>`}
    <${Button} kind="plain" icon="close" label="Clear selection" onClick=${clear} /></div>`;
}

/**
 * Reports whether the selection is shared through one link. Temporary credentials can only create a
 * link per object.
 * @param {{session: Session, chosen: Choice[]}} task
 */
const usesSingleLink = ({ session, chosen }) => chosen.some((c) => c.folder !== undefined) || chosen.length > 1 && !session.token;

/**
 * The dialog for an action. It stays open while the list reloads, so that it can show errors.
 * @param {Task & {session: Session, bucket: string, folder: string, close: () => void,
 *   done: () => void}} props
 */
export function TaskDialog({ dialog, ...rest }) {
  switch (dialog) {
    case 'archive': return html`<${DownloadArchive} ...${rest} />`;
    case 'share': return html`<${usesSingleLink(rest) ? ShareLink : Share} ...${rest} />`;
    case 'move': return html`<${MoveObjects} ...${rest} />`;
    case 'restore': return html`<${RestoreObjects} ...${rest} />`;
  }
  return html`<${DeleteObjects} ...${rest} />`;
}
