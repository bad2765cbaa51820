// Checks that every string in the console has a translation and that every translation is used.

import { readdirSync, readFileSync } from 'node:fs';

const web = 'api/console/web/';
const load = (path) => import('data:text/javascript,' + encodeURIComponent(readFileSync(web + path, 'utf8')));
const { keyOf, translate } = await load('phrases.js');

/** Matches comments, strings, regular expressions, template starts with their tags, and braces. */
const tokens = /\/\/.*|\/\*[^]*?\*\/|'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*"|(?<=[(,=:[!&|?{};>]\s*)\/(?:\\.|\[(?:\\.|[^\]\\])*\]|[^/\\\n])+\/|(\w*)`|[{}]/g;

/**
 * Scans source starting at from, and calls found for each template and quoted string. Returns the
 * offset after the first unmatched closing brace, or the length of source.
 */
function scan(source, from, found) {
  for (let depth = 0, at = from; ;) {
    tokens.lastIndex = at;
    const token = tokens.exec(source);
    if (!token) {
      return source.length;
    }
    at = tokens.lastIndex;
    if (token[0] === '}' && depth-- === 0) {
      return at;
    }
    depth += token[0] === '{' ? 1 : 0;
    if (/^['"]/.test(token[0])) {
      found('', [token[0].slice(1, -1)]);
    } else if (token[1] !== undefined) {
      at = template(source, at, token[1], found);
    }
  }
}

function template(source, from, tag, found) {
  const strings = [''];
  for (let at = from; ;) {
    if (source[at] === '`') {
      found(tag, strings);
      return at + 1;
    }
    if (source.startsWith('${', at)) {
      at = scan(source, at + 2, found);
      strings.push('');
    } else {
      at += source[at] === '\\' ? 1 : 0;
      strings[strings.length - 1] += source[at++];
    }
  }
}

const problems = [];
/** The source files to check. The worker has no user interface. */
const files = readdirSync(web, { recursive: true }).filter((name) => name.endsWith('.js') && !/^(vendor\/|lang\/|worker)/.test(name));
/** Matches the start of a user-visible sentence. */
const prose = /^[A-Z][a-z]+ [a-z]+\b/;
/** Maps each translation key to a file that uses it. */
const keys = new Map();
for (const name of files) {
  const source = readFileSync(web + name, 'utf8');
  const add = (key) => { keys.set(key, name); return key; };
  scan(source, 0, (tag, strings) => {
    if (tag === 'html') {
      translate(strings, add);
      const left = translate(strings, () => '').strings.join('').match(/[\w-]+="[^"]*"/g) ?? [];
      problems.push(...left.filter((a) => prose.test(a.split('"')[1])).map((a) => `${name}: phrases.js does not translate attributes such as ${a}`));
    } else if (tag === 't') {
      add(keyOf(strings));
    } else if (prose.test(strings[0])) {
      problems.push(`${name}: missing t tag on the string ${JSON.stringify(keyOf(strings))}`);
    }
  });
  for (const [, values] of source.matchAll(/\b(?:plural|wordFor)\(((?:[^()]|\((?:[^()]|\([^()]*\))*\))*)\)/g)) {
    Array.from(values.matchAll(/'([^']+)'/g), ([, word]) => add(word));
  }
}

/** Returns the placeholders and tags that a translation must preserve. */
const parts = (text) => (text.match(/\{\d+\}|<\/?\w+>/g) ?? []).sort().join(' ');
for (const name of readdirSync(web + 'lang')) {
  const { texts } = await load('lang/' + name);
  for (const [key, where] of keys) {
    const text = texts[key];
    if (text === undefined) {
      problems.push(`lang/${name} has no translation for ${JSON.stringify(key)} (${where})`);
    } else if (typeof text === 'string' && parts(text) !== parts(key)) {
      problems.push(`lang/${name}: ${JSON.stringify(text)} must have the same placeholders and tags as ${JSON.stringify(key)} (${where})`);
    }
  }
  problems.push(...Object.keys(texts).filter((key) => !keys.has(key)).map((key) => `lang/${name}: unused translation ${JSON.stringify(key)}`));
}
problems.forEach((problem) => console.error(problem));
process.exitCode = problems.length ? 1 : 0;
