// Permission checks for whole pages, so that a user sees one error instead of one per section.

import { html, t } from '../language.js';
import { useCanViewSettings } from '../api/allowedactions.js';
import { link } from '../route.js';
import { Icon } from '../ui/icons.js';
import { Crumbs, Head, Loading } from '../ui/components.js';
import { Settings } from './settings.js';

/**
 * Shows the bucket settings if the user can read at least one of them.
 * @param {{session: import('../api/sign.js').Session, parts: string[]}} props
 */
export function OpenSettings({ session, parts }) {
  const [bucket] = parts;
  const may = useCanViewSettings(session, bucket);
  if (may) {
    return html`<${Settings} session=${session} parts=${parts} />`;
  }
  return html`<${Head} title="Settings" crumbs=${html`<${Crumbs} list=${[{ text: t`Buckets`, href: link('buckets') }, { text: bucket, href: link('objects', bucket) }]} />`} />
    ${may === undefined ? html`<${Loading} />` : html`<p class="denied"><${Icon} name="lock" /><span>You do not have permission to see the settings of this bucket. Ask an administrator for access.</span></p>`}`;
}
