// The dialog for creating one link to folders or multiple objects.

import { html, t, useEffect, useState } from '../language.js';
import { countFolders } from '../api/bulk.js';
import { makeLink } from '../api/shared.js';
import { Dialog } from '../ui/dialog.js';
import { bytes, formatTime, plural } from '../ui/format.js';
import { Button, Failure, Field, Note } from '../ui/components.js';
import { toast } from '../ui/toast.js';
import { Chosen } from './delete.js';
import { revocationHint, times } from './share.js';

/** @typedef {import('../api/sign.js').Session} Session */
/** @typedef {import('../api/bulk.js').Choice} Choice */

/**
 * @param {{session: Session, bucket: string, folder: string, chosen: Choice[], close: () => void}} props
 *   folder is the current folder
 */
export function ShareLink({ session, close, ...given }) {
  // Capture the initial values, because the page behind the dialog may navigate.
  const [{ bucket, folder, chosen }] = useState(given);
  const [seconds, setSeconds] = useState(7 * 86400);
  const [made, setMade] = useState({ url: '', until: 0, error: /** @type {unknown} */ (null) });
  const [size, setSize] = useState({ objects: 0, bytes: 0, more: false, done: false });
  const folders = chosen.flatMap((c) => (c.folder === undefined ? [] : [c.folder]));
  const objects = chosen.filter((c) => c.folder === undefined);
  const name = chosen.length === 1 ? folders[0].slice(folder.length) : plural(chosen.length, 'item');
  useEffect(() => {
    const abort = new AbortController();
    const alone = objects.reduce((sum, o) => sum + (o.size ?? 0), 0);
    // Errors are reported when the link is created.
    countFolders(session, bucket, folders, abort.signal, (s) => setSize({ ...s, objects: s.objects + objects.length, bytes: s.bytes + alone })).catch(() => {});
    return () => abort.abort();
  }, []);
  useEffect(() => {
    if (session.token) {
      return;
    }
    let current = true;
    const what = { bucket, folder, folders: folders.map((f) => f.slice(folder.length)), objects: objects.map((o) => o.key.slice(folder.length)) };
    setMade({ url: '', until: 0, error: null });
    makeLink(session, what, seconds).then((link) => current && setMade({ ...link, error: null }), (error) => current && setMade({ url: '', until: 0, error }));
    return () => { current = false; };
  }, [seconds]);
  const copy = async () => {
    await navigator.clipboard.writeText(made.url);
    toast(t`Link copied`);
  };
  if (session.token) {
    return html`<${Dialog} title=${t`Share ${name}`} close=${close}><${Note}>Temporary credentials can share objects, but not folders. Sign in with an access key to share folders.</${Note}></${Dialog}>`;
  }
  return html`<${Dialog} title=${t`Share ${name}`} close=${close}>
    <${Chosen} chosen=${chosen} />
    <p role="status">${size.more ? t`More than ${plural(size.objects, 'object')}` : plural(size.objects, 'object')}, ${bytes(size.bytes)}${size.done ? '.' : t` so far, still counting…`}</p>
    <p>Anyone with the link can view and download these files without signing in. Objects encrypted with your own key (SSE-C) cannot be opened.</p>
    ${folders.length > 0 && html`<p>Files added to the folder later are also shared.</p>`}
    <${Field} as="select" label="Valid for" value=${seconds} onChange=${(/** @type {any} */ e) => setSeconds(Number(e.target.value))}
      hint=${made.until > 0 && `${t`Until ${formatTime(made.until)}.`} ${revocationHint(session)} ${t`Files that you move to another folder are no longer shared.`}`}>
      ${times.map(([value, text]) => html`<option value=${value}>${text()}</option>`)}</${Field}>
    <${Field} as="textarea" label="Link" rows="4" readonly value=${made.url} />
    <${Failure} error=${made.error} what="share these files" />
    <div class="actions"><${Button} kind="primary" icon="copy" onClick=${copy} disabled=${!made.url}>Copy link</${Button}></div>
  </${Dialog}>`;
}
