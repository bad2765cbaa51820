// Extracts translatable strings from HTML templates and substitutes their translations. Also used
// by scripts/console/texts.mjs.

/** Matches element attributes and component properties that contain user-visible text. */
const attributes = / (title|label|placeholder|aria-label|lead|hint|action|cancel|what|none)="([^"]*)"/g;
/** Matches a run of text including its inline elements, or any other tag, which ends the run. */
const runs = /(?:[^<\n]|<(a|b|code|bdi|span)(?: [^>]*)?>[^<]*<\/\1>)+|<[^>]*>/g;
const words = /\p{L}/u;

/**
 * Joins a template into one string, with {0} as the placeholder for the first value.
 * @param {readonly string[]} strings
 */
const joined = (strings) => strings.reduce((all, s, i) => `${all}{${i - 1}}${s}`);

/**
 * Translates a run of text. The lookup key has {1}, {2} … in place of values and omits element
 * attributes: "Ask the <a>owner</a> of {1}".
 * @param {string} run
 * @param {(key: string) => string} find
 * @returns {string}
 */
function translateRun(run, find) {
  const [, open, inner, close] = run.match(/^(\s*<[^>]*>)([^<]*)(<[^>]*>\s*)$/) ?? [];
  if (open) { // a standalone element is not part of a sentence
    return open + translateRun(inner, find) + close;
  }
  /** @type {Record<string, string[]>} */
  const tags = {};
  /** @type {string[]} */
  const values = [];
  const key = run.trim().replace(/\s+/g, ' ').replace(/<(\w+)[^>]*>|\{\d+\}/g, (whole, tag) => (tag ? ((tags[tag] ??= []).push(whole), `<${tag}>`) : `{${values.push(whole)}}`));
  if (!words.test(key.replace(/<[^>]*>/g, ''))) {
    return run;
  }
  const text = find(key).replace(/<(\w+)>|\{(\d+)\}/g, (_, tag, n) => (tag ? tags[tag].shift() ?? '' : values[n - 1]));
  return run.replace(/\S[^]*\S|\S/, () => text);
}

/**
 * Translates a template. Returns the new strings and the order of the values between them.
 * @param {readonly string[]} strings
 * @param {(key: string) => string} find returns the translation of a key
 */
export function translate(strings, find) {
  const parts = joined(strings).replace(runs, (run) => (/^<[^>]*>$/.test(run) ? run : translateRun(run, find)))
    .replace(attributes, (whole, name, text) => (words.test(text) ? ` ${name}="${find(text)}"` : whole)).split(/\{(\d+)\}/);
  return { strings: parts.filter((_, i) => i % 2 === 0), order: parts.filter((_, i) => i % 2).map(Number) };
}

/**
 * Returns the translation key of a template string, such as "Delete {1}?".
 * @param {readonly string[]} strings
 */
export const keyOf = (strings) => strings.reduce((all, s, i) => `${all}{${i}}${s}`);
