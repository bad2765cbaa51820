// The color theme: light, dark or system. The selection is saved in the browser.

import { t } from './language.js';

/** @type {Record<string, string>} */
const names = { system: t`system`, light: t`light`, dark: t`dark` };
const order = Object.keys(names);

const current = () => localStorage.getItem('theme') ?? 'system';

/** @param {string} theme */
const apply = (theme) => { document.documentElement.dataset.theme = theme; };

export const startTheme = () => apply(current());

/** Switches to the next theme and returns its name. */
export function nextTheme() {
  const next = order[(order.indexOf(current()) + 1) % order.length];
  localStorage.setItem('theme', next);
  apply(next);
  return names[next];
}
