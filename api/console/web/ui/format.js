// Formatting of numbers, sizes and times for display.

import { locale, wordFor } from '../language.js';

const units = ['bytes', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];

/** @param {number} n */
export function bytes(n) {
  let unit = 0;
  while (n >= 1024 && unit < units.length - 1) {
    n /= 1024;
    unit++;
  }
  if (unit === 0) {
    return plural(n, 'byte');
  }
  return `${n < 10 ? decimal(n, 1) : count(n)} ${units[unit]}`;
}

/** @param {number} n */
export const count = (n) => Math.round(n).toLocaleString(locale);

/**
 * Formats n with at most one decimal place. least is the minimum number of decimal places.
 * @param {number} n
 * @param {number} [least]
 */
export const decimal = (n, least = 0) => n.toLocaleString(locale, { minimumFractionDigits: least, maximumFractionDigits: 1 });

/** @param {number} n @param {string} one the English singular */
export const plural = (n, one) => `${count(n)} ${wordFor(n, one)}`;

/** @param {string | number | Date} time */
export function formatTime(time) {
  const at = new Date(time);
  return isNaN(at.getTime()) || at.getFullYear() < 1971 ? '' : at.toLocaleString(locale, { dateStyle: 'medium', timeStyle: 'short' });
}

/** Formats a time including seconds, so that versions can be distinguished. @param {string} time */
export const formatExactTime = (time) => new Date(time).toLocaleString(locale, { dateStyle: 'medium', timeStyle: 'medium' });

/** Formats the duration of a request. @param {number} seconds */
export const latency = (seconds) => (seconds >= 1 ? `${decimal(seconds)} s` : `${(seconds * 1000).toLocaleString(locale, { maximumSignificantDigits: 2 })} ms`);

/** @param {number} seconds */
export function duration(seconds) {
  if (!isFinite(seconds)) {
    return '';
  }
  if (seconds < 60) {
    return `${Math.max(1, Math.round(seconds))} s`;
  }
  if (seconds < 3600) {
    return `${Math.round(seconds / 60)} min`;
  }
  return seconds < 172800 ? `${seconds < 36000 ? decimal(seconds / 3600, 1) : count(seconds / 3600)} h` : plural(Math.round(seconds / 86400), 'day');
}
