// The cluster page: status and operator actions.

import { html, t, useEffect, useState } from '../language.js';
import { changeAdmin, pollAdmin } from '../api/admin.js';
import { useAdminRoutes } from '../api/permissions.js';
import { recordHealth } from '../health.js';
import { bytes, plural } from '../ui/format.js';
import { clock, Latest } from '../ui/stale.js';
import { useLoad } from '../ui/load.js';
import { Button, Failure, Head, Loading, Note, formatServerMessage } from '../ui/components.js';
import { toast } from '../ui/toast.js';
import { AddDrive } from './adddrive.js';
import { redundancy, tolerance } from './clustertext.js';
import { Nodes } from './drives.js';
import { Problems } from './problems.js';
import { ConfirmOperation } from './operation.js';
import { Work, WorkSettings } from './jobs.js';
import { Scheme } from './scheme.js';

/** @typedef {import('../api/admin.js').Status} Status */

/** The polling interval, in milliseconds. */
const refresh = 2000;

/** @param {{session: import('../api/sign.js').Session}} props */
export function Cluster({ session }) {
  const { data, error, reload } = useLoad((signal) => /** @type {Promise<Status>} */ (pollAdmin(session, 'status', signal)), [session], refresh);
  const [adding, setAdding] = useState(false);
  const [configuring, setConfiguring] = useState(false);
  const mayCall = useAdminRoutes();
  const [operation, setOperation] = useState(/** @type {import('./operation.js').Operation | null} */ (null));
  useEffect(() => { if (data || error) { recordHealth(data, error); } }, [data, error]);
  if (!data) {
    return html`<${Head} title="Cluster" />${error ? html`<${Failure} error=${error} what="see the cluster" />` : html`<${Loading} />`}`;
  }
  const act = { session, status: data, reload, ask: setOperation };
  const configure = () => setConfiguring(true);
  const run = (/** @type {string} */ route) => changeAdmin(session, route).then(reload, (problem) => toast(problem.message));
  const nodes = data.nodes.filter((n) => n.state !== 'gone').length;
  const at = Date.parse(data.at) - session.offset;
  return html`<${Head} title="Cluster" lead=${t`${plural(nodes, 'node')}, scheme ${data.scheme}, version ${data.version}`}>
      ${mayCall('POST drives/add') && html`<${Button} icon="plus" disabled=${Boolean(error)} onClick=${() => setAdding(true)}>Add drive</${Button}>`}</${Head}>
    <${Latest} error=${error} at=${at}>
      <${Problems} status=${data} add=${() => setAdding(true)} configure=${configure} run=${run} ask=${setOperation} />
      <${Nodes} ...${act} />
      <${Health} status=${data} was=${error ? t` at ${clock(at)}` : ''} />
      <div class="stack"><${Work} ...${act} configure=${configure} /><${Scheme} ...${act} /></div>
    </${Latest}>
    ${operation && html`<${ConfirmOperation} session=${session} status=${data} operation=${operation} close=${() => setOperation(null)} done=${reload} />`}
    ${configuring && html`<${WorkSettings} ...${act} close=${() => setConfiguring(false)} />`}
    ${adding && html`<${AddDrive} ...${act} close=${() => setAdding(false)} />`}`;
}

/**
 * Shows the health summary. If the data is stale, was is a suffix with the time of the last update.
 * @param {{status: Status, was: string}} props
 */
function Health({ status: s, was }) {
  const { may_fail: may, full } = s.redundancy;
  const { total_bytes: total, free_bytes: free, away_bytes: away, usable_free_bytes: room, reclaimable_bytes: reclaimable = 0 } = s.capacity;
  const safe = Math.min(may.drives.reads, may.drives.writes);
  const tolerances = [tolerance('drive', may.drives), ...(may.nodes ? [tolerance('node', may.nodes)] : []), ...(may.zones ? [tolerance('zone', may.zones)] : [])];
  if (s.redundancy.may_fail_is_lower_bound) {
    tolerances.push(t`This is a lower bound, because the state of some data is not known yet`);
  }
  if (s.redundancy.excludes_minio_files) {
    tolerances.push(t`This does not apply to the data that is only in the files of MinIO`);
  }
  const used = total - away - free;
  return html`<div class="cards">
      <section class="card fact"><h2>Redundancy${was}</h2><p class=${full ? 'figure good' : 'figure warn'}>${full ? t`Full` : t`Reduced`}</p><p class="muted small">${full ? t`Every object has all of its shards.` : redundancy(s)}</p></section>
      <section class="card fact"><h2>Fault tolerance${was}</h2><p class=${safe > 0 ? 'figure' : 'figure warn'}>${safe > 0 ? plural(safe, 'drive') : t`Nothing`}</p>
        <p class="muted small">${[...new Set(tolerances)].join('. ')}.</p></section>
      <section class="card fact"><h2>Capacity${was}</h2><p class="figure">${bytes(room)} free</p>
        <progress class=${room < 0.1 * s.capacity.usable_bytes ? 'bad' : ''} max=${total || 1} value=${used} aria-label="Used space"></progress><p class="muted small">${bytes(used)} of ${bytes(total)} used on the drives${reclaimable > 0 && t`, ${bytes(reclaimable)} reclaimable`}${away > 0 && t`, ${bytes(away)} unreachable`}</p></section>
    </div>
    ${Boolean(s.placement?.length) && html`<div class="gap"><${Note}><b>Cluster limitations</b><ul>${s.placement?.map((text) => html`<li>${formatServerMessage(text)}</li>`)}</ul></${Note}></div>`}`;
}
