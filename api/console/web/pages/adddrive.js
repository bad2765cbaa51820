// The dialog for adding a drive. A mistyped path would create a directory on the system disk, so
// the dialog first shows which file system the path is on.

import { html, t, useEffect, useState } from '../language.js';
import { changeAdmin, readAdmin } from '../api/admin.js';
import { ApiError } from '../api/request.js';
import { Dialog } from '../ui/dialog.js';
import { bytes } from '../ui/format.js';
import { Check, Field, Note, formatServerMessage } from '../ui/components.js';
import { toast } from '../ui/toast.js';

/** @typedef {import('../api/admin.js').Place} Place */
/**
 * The result of checking a path: its location, an error, or unknown if the node is too old to
 * report it. Empty while the check is pending.
 * @typedef {{place?: Place, wrong?: string, unknown?: boolean}} Known
 */

/** The delay between the last keystroke and the server request, in milliseconds. */
const debounceDelay = 300;

/** @param {import('../api/sign.js').Session} session @param {string} path @param {string} node "" for the only one @returns {Known} */
function useDriveLocation(session, path, node) {
  const [known, setKnown] = useState(/** @type {Known & {of: string}} */ ({ of: '' }));
  const of = node + '\n' + path;
  useEffect(() => {
    const abort = new AbortController();
    const timer = setTimeout(async () => {
      if (!path) {
        return;
      }
      try {
        setKnown({ of, place: await readAdmin(session, 'drives/add', { path, ...(node && { node }) }, abort.signal) });
      } catch (error) {
        if (!abort.signal.aborted) {
          const older = error instanceof ApiError && (error.status === 404 || error.status === 405 || error.status === 501);
          setKnown({ of, ...(older ? { unknown: true } : { wrong: error instanceof Error ? error.message : String(error) }) });
        }
      }
    }, debounceDelay);
    return () => { clearTimeout(timer); abort.abort(); };
  }, [of]);
  return known.of === of ? known : {};
}

/** @param {import('./drives.js').Act & {close: () => void}} props */
export function AddDrive({ session, status, reload, close }) {
  const nodes = status.nodes.filter((n) => n.alive && n.storage);
  const [node, setNode] = useState(nodes[0]?.id ?? '');
  const [typed, setPath] = useState('');
  const [sure, setSure] = useState('');
  const path = typed.trim();
  const at = nodes.length > 1 ? node : '';
  const { place, wrong, unknown } = useDriveLocation(session, path, at);
  const doubts = place?.doubts ?? [];
  const submit = async () => {
    const answer = await changeAdmin(session, 'drives/add', { path, ...(at && { node: at }) });
    toast(answer.message);
    await reload();
  };
  return html`<${Dialog} title="Add a drive" action="Add drive" close=${close} submit=${submit} disabled=${!unknown && (!place || doubts.length > 0 && sure !== path)}>
    ${nodes.length > 1 && html`<${Field} as="select" label="Node" value=${node} onChange=${(/** @type {any} */ e) => setNode(e.target.value)}>${nodes.map((n) => html`<option value=${n.id}>${n.name || n.id}</option>`)}</${Field}>`}
    <${Field} label="Directory on the node" value=${typed} placeholder="/mnt/disk5/holdfast" wrong=${path && wrong} onInput=${(/** @type {any} */ e) => setPath(e.target.value)}
      hint="An empty directory on a dedicated file system. Also add it to the node's data setting, or it will not be used after a restart." />
    <div role="status">${place && html`<dl class="facts"><dt>File system</dt><dd>${place.file_system || t`of unknown type`}, mounted at <code>${place.mount_point}</code></dd>
      <dt>Size</dt><dd>${bytes(place.total_bytes)}, ${bytes(place.free_bytes)} free</dd></dl>`}
      ${unknown && html`<p class="muted">This node runs an older version that cannot report the directory's file system.</p>`}</div>
    ${doubts.length > 0 && html`<${Note} kind="warn"><ul>${doubts.map((text) => html`<li>${formatServerMessage(text)}</li>`)}</ul></${Note}>
      <${Check} label="Add the drive anyway" checked=${sure === path} onChange=${(/** @type {any} */ e) => setSure(e.target.checked ? path : '')} />`}
  </${Dialog}>`;
}
