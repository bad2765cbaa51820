// An SVG line chart. Colors come from the style sheet, so the chart follows the theme.

import { html, locale, t, useState } from '../language.js';

const width = 420;
const height = 170;
const top = 10;
const bottom = 22;
/** The width reserved for the axis labels. */
const left = 78;
const maxPeakLinks = 2;

/**
 * A data series. A null value leaves a gap. kind replaces the default color.
 * @typedef {{name: string, values: (number | null)[], kind?: 'rejected' | 'failed'}} Line
 */

/**
 * Rounds n up to a round number for the top of the axis.
 * @param {number} n
 * @param {number} base 10, or 1024 for sizes
 */
function ceiling(n, base) {
  if (n <= 0) {
    return 1;
  }
  const unit = base === 1024 ? 1024 ** Math.floor(Math.log2(n) / 10) : 10 ** Math.floor(Math.log10(n));
  return ([1, 2, 4, 5, 8, 10, 20, 40, 50, 80, 100, 200, 400, 500, 800, 1000].find((m) => m * unit >= n) ?? n / unit) * unit;
}

/** @param {(number | null)[]} values @param {number} max */
function path(values, max) {
  let pen = 'M';
  return values.map((v, i) => {
    if (v === null) {
      pen = 'M';
      return '';
    }
    const x = left + ((width - left) * i) / Math.max(1, values.length - 1);
    const point = `${pen}${x.toFixed(1)},${(top + (height - top - bottom) * (1 - v / max)).toFixed(1)}`;
    pen = 'L';
    return point;
  }).join('');
}

/**
 * Draws series that share a time axis. Screen readers get the latest and highest value of each.
 * If href is set, it returns the link for a point, and the chart links to its peaks.
 * @param {{title: string, lines: Line[], times: Date[], format: (n: number) => string,
 *   base?: number, href?: (index: number) => string, children?: unknown}} props
 */
export function Chart({ title, lines, times, format, base = 10, href, children }) {
  const [at, setAt] = useState(-1);
  const highest = (/** @type {Line} */ l) => Math.max(0, ...l.values.map((v) => v ?? 0));
  const max = ceiling(Math.max(...lines.map(highest)), base);
  const shown = at >= 0 && at < times.length ? at : times.length - 1;
  const time = (/** @type {Date | undefined} */ d) => d?.toLocaleTimeString(locale, { hour: '2-digit', minute: '2-digit' });
  /** @param {any} event */
  const indexAt = (event) => {
    const box = event.currentTarget.getBoundingClientRect();
    const x = ((event.clientX - box.left) / box.width) * width;
    return Math.max(0, Math.min(times.length - 1, Math.round(((x - left) / (width - left)) * (times.length - 1))));
  };
  const color = (/** @type {Line} */ l, /** @type {number} */ i) => l.kind ?? 'line' + i;
  const peaks = lines.filter((l) => highest(l) > 0).sort((a, b) => highest(b) - highest(a)).slice(0, maxPeakLinks).map((l) => ({ name: l.name, index: l.values.lastIndexOf(highest(l)) }));
  const x = left + ((width - left) * shown) / Math.max(1, times.length - 1);
  const text = lines.map((l) => t`${l.name}: now ${format(l.values[l.values.length - 1] ?? 0)}, highest ${format(highest(l))}`).join('. ');
  return html`<section class="card chart"><h2>${title}</h2>
    <ul>${lines.map((l, i) => html`<li><span class=${'key ' + color(l, i)}></span>${l.name} <b>${l.values[shown] === null ? '–' : format(l.values[shown] ?? 0)}</b></li>`)}<li class="muted">${time(times[shown])}</li></ul>
    <svg viewBox=${`0 0 ${width} ${height}`} role="img" aria-label=${t`${title} in the last hour. ${text}`} class=${href ? 'linked' : ''}
      onPointerMove=${(/** @type {Event} */ e) => setAt(indexAt(e))} onPointerLeave=${() => setAt(-1)} onClick=${href && ((/** @type {Event} */ e) => { location.hash = href(indexAt(e)); })}>
      ${[0, 0.5, 1].map((part) => { const y = top + (height - top - bottom) * (1 - part); return html`<path class="grid" d=${`M${left},${y}H${width}`} /><text x=${left - 8} y=${y + 4} text-anchor="end">${format(max * part)}</text>`; })}
      <text x=${left} y=${height - 4}>${time(times[0])}</text><text x=${width} y=${height - 4} text-anchor="end">${time(times[times.length - 1])}</text>
      ${lines.map((l, i) => html`<path class=${'series ' + color(l, i)} d=${path(l.values, max)} />`)}
      ${at >= 0 && html`<path class="grid" d=${`M${x},${top}V${height - bottom}`} />`}
    </svg>
    ${href && html`<p class="peaks">${peaks.map((p) => html`<a href=${href(p.index)}>${t`Peak at ${time(times[p.index])}: ${p.name}`}</a>`)}</p>`}${children}</section>`;
}
