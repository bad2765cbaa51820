// The state of the cluster, and what operators do to it.

import { html, t, useEffect, useState } from '../language.js';
import { changeAdmin, follow } from '../api/admin.js';
import { noteHealth } from '../health.js';
import { bytes, plural } from '../ui/format.js';
import { clock, Latest } from '../ui/latest.js';
import { useLoad } from '../ui/load.js';
import { Button, Failure, Head, Loading, Note, prose } from '../ui/parts.js';
import { toast } from '../ui/toast.js';
import { AddDrive } from './adddrive.js';
import { redundancy, tolerance } from './clustertext.js';
import { Drives, driveWish, Nodes } from './drives.js';
import { Problems } from './problems.js';
import { Ask } from './wish.js';
import { Work } from './work.js';

/** @typedef {import('../api/admin.js').Status} Status */

/** How often the page asks again, in milliseconds. */
const refresh = 2000;

/** @param {{session: import('../api/sign.js').Session}} props */
export function Cluster({ session }) {
  const { data, error, reload } = useLoad((signal) => /** @type {Promise<Status>} */ (follow(session, 'status', signal)), [session], refresh);
  const [adding, setAdding] = useState(false);
  const [wish, setWish] = useState(/** @type {import('./wish.js').Wish | null} */ (null));
  useEffect(() => { if (data || error) { noteHealth(data, error); } }, [data, error]);
  if (!data) {
    return html`<${Head} title="Cluster" />${error ? html`<${Failure} error=${error} what="see the cluster" />` : html`<${Loading} />`}`;
  }
  const act = { session, status: data, reload, ask: setWish };
  const resume = () => changeAdmin(session, 'rebalance/resume').then(reload, (problem) => toast(problem.message));
  const nodes = data.nodes.filter((n) => n.state !== 'gone').length;
  const at = Date.parse(data.at) - session.offset;
  return html`<${Head} title="Cluster" lead=${t`${plural(nodes, 'node')}, scheme ${data.scheme}, version ${data.version}`}>
      <${Button} icon="plus" disabled=${Boolean(error)} onClick=${() => setAdding(true)}>Add drive</${Button}></${Head}>
    <${Latest} error=${error} at=${at}>
      <${Problems} status=${data} add=${() => setAdding(true)} resume=${resume} remove=${(/** @type {import('../api/admin.js').Drive} */ d) => setWish({ ...driveWish(d, data.nodes.length > 1), what: 'remove' })} />
      <${Health} status=${data} was=${error ? t` at ${clock(at)}` : ''} />
      <div class="stack"><${Work} ...${act} /><${Drives} ...${act} /><${Nodes} ...${act} /></div>
    </${Latest}>
    ${wish && html`<${Ask} session=${session} status=${data} wish=${wish} close=${() => setWish(null)} done=${reload} />`}
    ${adding && html`<${AddDrive} ...${act} close=${() => setAdding(false)} />`}`;
}

/** was says from when the figures are, if they are not those of now. @param {{status: Status, was: string}} props */
function Health({ status: s, was }) {
  const { may_fail: may, full } = s.redundancy;
  const { total_bytes: total, free_bytes: free, away_bytes: away, usable_free_bytes: room } = s.capacity;
  const safe = Math.min(may.drives.reads, may.drives.writes);
  const tolerances = [tolerance('drive', may.drives), ...(may.nodes ? [tolerance('node', may.nodes)] : []), ...(may.zones ? [tolerance('zone', may.zones)] : [])];
  const used = total - away - free;
  return html`<div class="cards">
      <section class="card fact"><h2>Redundancy${was}</h2><p class=${full ? 'figure good' : 'figure warn'}>${full ? t`Full` : t`Not full`}</p><p class="muted small">${full ? t`Every object has all of its shards.` : redundancy(s)}</p></section>
      <section class="card fact"><h2>Can still fail${was}</h2><p class=${safe > 0 ? 'figure' : 'figure warn'}>${safe > 0 ? plural(safe, 'drive') : t`Nothing`}</p>
        <p class="muted small">${[...new Set(tolerances)].join('. ')}.</p></section>
      <section class="card fact"><h2>Capacity${was}</h2><p class="figure">${bytes(room)} free</p>
        <progress class=${room < 0.1 * s.capacity.usable_bytes ? 'bad' : ''} max=${total || 1} value=${used} aria-label="Used space"></progress><p class="muted small">${bytes(used)} of ${bytes(total)} used on the drives${away > 0 && t`, ${bytes(away)} unreachable`}</p></section>
    </div>
    ${Boolean(s.placement?.length) && html`<div class="gap"><${Note}><b>Limits of this cluster</b><ul>${s.placement?.map((text) => html`<li>${prose(text)}</li>`)}</ul></${Note}></div>`}`;
}
