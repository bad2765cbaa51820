// The list of cluster problems, with a button for each one that the console can fix.

import { html } from '../language.js';
import { Button, Note, formatServerMessage } from '../ui/components.js';

/** @typedef {import('../api/admin.js').Status} Status */
/** @typedef {{add: () => void, resume: () => void, remove: (drive: import('../api/admin.js').Drive) => void}} Remedies */

/**
 * Returns the button that addresses a problem, if any.
 * @param {string} text
 * @param {Status} status
 * @param {Remedies} can
 */
function remedy(text, status, can) {
  if (text.includes('admin rebalance resume')) {
    return html`<${Button} onClick=${can.resume}>Resume</${Button}>`;
  }
  if (/\badd (drives|more|some)\b/i.test(text)) {
    return html`<${Button} onClick=${can.add}>Add drive</${Button}>`;
  }
  const [, id] = text.match(/^drive ([0-9a-f]+) .*is (?:unreachable|offline)/) ?? [];
  const drive = id && status.drives.find((d) => d.id.startsWith(id));
  return drive && html`<${Button} onClick=${() => can.remove(drive)}>Mark as lost<span class="hidden"> ${drive.path}</span></${Button}>`;
}

/** @param {{status: Status} & Remedies} props */
export const Problems = ({ status, ...can }) => Boolean(status.trouble?.length) && html`<div class="gap"><${Note} kind="warn"><b>Problems</b>
  <ul class="problems">${status.trouble?.map((text) => html`<li><span>${formatServerMessage(text)}</span>${remedy(text, status, can)}</li>`)}</ul></${Note}></div>`;
