// The dialog for creating presigned links to objects.

import { html, t, useEffect, useState } from '../language.js';
import { fileName } from '../api/download.js';
import { findKey, NeedsKey } from '../api/object.js';
import { pool } from '../api/pool.js';
import { ApiError, BadName } from '../api/request.js';
import { pathOf } from '../api/s3.js';
import { encode, presign } from '../api/sign.js';
import { Dialog } from '../ui/dialog.js';
import { formatTime, plural } from '../ui/format.js';
import { useLoad } from '../ui/load.js';
import { Button, Check, Failure, Field, Note } from '../ui/components.js';
import { toast } from '../ui/toast.js';

/** @typedef {import('../api/sign.js').Session} Session */

/** @type {[number, () => string][]} */
export const times = [[3600, () => plural(1, 'hour')], [12 * 3600, () => plural(12, 'hour')], ...[1, 3, 7].map((n) => /** @type {[number, () => string]} */ ([n * 86400, () => plural(n, 'day')]))];
const concurrency = 6;

/**
 * Reports whether an error means that a link could not open the object. Other errors, such as a
 * busy server, are inconclusive.
 * @param {unknown} error
 */
const isUnshareable = (error) => error instanceof NeedsKey || error instanceof BadName || (error instanceof ApiError && [403, 404].includes(error.status));

/**
 * Returns the keys of the objects that a link cannot open because they use SSE-C or the user cannot
 * read them.
 * @param {Session} session
 * @param {string} bucket
 * @param {{key: string, version?: string}[]} objects
 * @param {(checked: number) => void} [report]
 */
export async function findUnshareable(session, bucket, objects, report) {
  /** @type {Set<string>} */
  const found = new Set();
  let checked = 0;
  await pool(objects, concurrency, async ({ key, version }) => {
    const opens = await findKey(session, { bucket, key, version }).then((f) => !f.customerKey, (error) => {
      if (!isUnshareable(error)) {
        throw error;
      }
      return false;
    });
    if (!opens) {
      found.add(key);
    }
    report?.(++checked);
  });
  return found;
}

/** Returns instructions for revoking a link before it expires. @param {Session} session */
export const revocationHint = ({ arn }) => (arn.endsWith(':root')
  ? t`To revoke the link earlier, disable your access key. The server's root credentials cannot be disabled, so change them on all nodes instead.`
  : t`To revoke the link earlier, disable your access key.`);

/** @param {{session: Session, bucket: string, chosen: {key: string, version?: string}[], close: () => void}} props */
export function Share({ session, bucket, chosen: given, close }) {
  const [chosen] = useState(given);
  const [seconds, setSeconds] = useState(86400);
  const [attach, setAttach] = useState(true);
  const { data: shut, error } = useLoad(() => findUnshareable(session, bucket, chosen), []);
  const [made, setMade] = useState({ text: '', until: 0, error: /** @type {unknown} */ (null) });
  const many = chosen.length > 1;
  useEffect(() => {
    const links = chosen.filter(({ key }) => !shut?.has(key)).map(async ({ key, version }) => {
      /** @type {Record<string, string>} */
      const query = { ...(version && { versionId: version }), ...(attach && { 'response-content-disposition': `attachment; filename*=UTF-8''${encode(fileName(key))}` }) };
      const url = await presign(session, { path: pathOf(bucket, key), query, seconds });
      return many ? `${fileName(key)}\n${url}\n` : url;
    });
    const until = Date.now() + seconds * 1000;
    Promise.all(links).then((all) => setMade({ text: all.join('\n'), until, error: null }), (error) => setMade({ text: '', until, error }));
  }, [seconds, attach, shut]);
  const copy = async () => {
    await navigator.clipboard.writeText(made.text);
    toast(many ? t`Links copied` : t`Link copied`);
  };
  return html`<${Dialog} title=${t`Share ${many ? plural(chosen.length, 'object') : fileName(chosen[0].key)}`} close=${close}>
    ${shut && shut.size > 0 && html`<${Note} kind="warn">${many ? t`${plural(shut.size, 'object')} cannot be shared, such as ${[...shut][0]}.` : t`This object cannot be shared.`} Links do not work for objects that are encrypted with your own key (SSE-C) or that you cannot read.</${Note}>`}
    <${Field} as="select" label="Valid for" value=${seconds} onChange=${(/** @type {any} */ e) => setSeconds(Number(e.target.value))}
      hint=${made.until > 0 && (session.token ? t`Until ${formatTime(made.until)}, or until your temporary credentials expire. The link contains your session token.` : `${t`Until ${formatTime(made.until)}.`} ${revocationHint(session)}`)}>
      ${times.map(([value, text]) => html`<option value=${value}>${text()}</option>`)}</${Field}>
    <${Check} label="Save as a file instead of opening it in the browser" checked=${attach} onChange=${(/** @type {any} */ e) => setAttach(e.target.checked)} />
    <${Field} as="textarea" label=${many ? t`Links` : t`Link`} rows=${many ? 8 : 4} readonly value=${made.text} hint="Anyone with the link can read the object." />
    <${Failure} error=${made.error ?? error} />
    <div class="actions"><${Button} kind="primary" icon="copy" onClick=${copy} disabled=${!made.text}>${many ? t`Copy links` : t`Copy link`}</${Button}></div>
  </${Dialog}>`;
}
