// A catalog of English texts and their translations. It uses no part of the document.
//
// A text is translated by the first of these that leaves no English word:
//   1. the entry with exactly this text;
//   2. a pattern such as `{member} leads.`, the one with the most literal text first; its values
//      are translated in the same way, except `{name!}` and values between backticks;
//   3. 1 and 2 with another first letter, or without the punctuation around the text;
//   4. its sentences, or the parts of a list, one by one.
// If all leave English words, the result with the fewest wins, and the text is reported as missing.
// A translation that is given again stays as it is, also if it was cut and ends with `…`.
// The cases in `lab-ui/e2e/tests/system/checks/language/catalog.js` test this file.

// Limits for one text. They bound the time for any input.
const MAX_LENGTH = 4000;
const MAX_STEPS = 600;
const MAX_READINGS = 20;

// The cache and the set of missing texts hold at most this many texts.
const MAX_TEXTS = 4000;

// An entry has at most this many sentences when it is joined with other texts.
const MAX_SENTENCES = 8;

const PLACEHOLDER = /\{([^{}]*?)([!-]?)\}/g;
const SENTENCE_END = /(?<=[.!?]) (?=\S)/;

// Places where texts are joined, the loosest first.
const JOINTS = [/( [·–—→] )/, /(; )/, /(: )/, /(?<=\))( )/, /( ?[()] ?)/, /(, )/];

// Punctuation, numbers and members' names before and after a text.
const EDGES = /^((?:[^\p{L}`]|\bm\d+\b)*)(.*?)((?:[^\p{L}`]|\bm\d+\b){0,40})$/su;

// Code, names with a digit or a sign in them, abbreviations and units are the same in all languages.
// So are the values after a condition, as in "`up = 2`; up: 3".
// And so is a key with its value, as in "x = new".
const NEUTRAL = /^\S+ = \S+$|`[^`]*`(?:; [\w ,]+: [\d.]+(?: m?s)?(?=;|\.?$))*|\/s\b|\b(?:ms|min|kB|etcd|Raftlab|Raft|RequestVote|AppendEntries|[A-Z]{2,})\b/g;
const NAME = /[\d_/$=@\\]|\w\.\w|^--|^raft-|^[a-f]{4}\W*$/;

// Returns the number of letters in the English words of a text.
function englishLetters(text) {
  const words = text.replace(NEUTRAL, " ").split(/\s+/).filter((word) => !NAME.test(word));
  return (words.join(" ").match(/[A-Za-z]{2,}/g) ?? []).join("").length;
}

// Returns the ways to read a text as a pattern. Each is a list of the placeholders' values.
function readings({ literals }, text) {
  if (!text.startsWith(literals[0]) || !text.endsWith(literals.at(-1))) return [];
  const end = text.length - literals.at(-1).length;
  const found = [];
  let tries = MAX_READINGS * 8;
  const read = (from, values) => {
    if (from > end) return;
    if (values.length === literals.length - 2) return found.push([...values, text.slice(from, end)]);
    const literal = literals[values.length + 1];
    for (const at of places(text, literal, from, end, literals[values.length + 2])) {
      if (tries-- <= 0 || found.length >= MAX_READINGS) return;
      read(at + literal.length, [...values, text.slice(from, at)]);
    }
  };
  read(literals[0].length, []);
  return found;
}

// Yields the offsets at which a literal of a pattern can stand. `next` is the literal after it.
function* places(text, literal, from, end, next) {
  if (literal) {
    for (let at = from - 1; (at = text.indexOf(literal, at + 1)) >= 0; ) yield at;
    return;
  }
  // Between two placeholders: a clause begins, or the second is empty, or a word begins.
  const offsets = (sign) => [...text.slice(from, end).matchAll(sign)].map((it) => from + it.index);
  yield* offsets(/[,:;] | \(/g);
  if (next) yield* places(text, next, from, end);
  yield end;
  yield* offsets(/ /g);
}

const joined = (parts) => ({
  text: parts.map((part) => part.text).join(""),
  left: parts.reduce((sum, part) => sum + part.left, 0),
});

const kept = (text) => ({ text, left: 0 });

const withFirst = (text, change) => text.slice(0, 1)[change]() + text.slice(1);

export class Catalog {
  #exact = new Map();
  #patterns = [];
  #cache = new Map();
  #results = new Set();
  #parts = new Map();
  #steps = 0;
  #missing;
  #decimalSign;

  // `pairs` has the English texts with their translations. Missing texts are added to `missing`.
  constructor(pairs, language, missing) {
    this.#missing = missing;
    this.#decimalSign = (1.5).toLocaleString(language)[1];
    for (const [english, translation] of pairs) {
      const names = [...english.matchAll(PLACEHOLDER)].map((found) => found[1]);
      const literals = english.split(/\{[^{}]*\}/);
      const weight = literals.join("").length;
      const longest = literals.reduce((a, b) => (b.length > a.length ? b : a));
      if (names.length) this.#patterns.push({ names, literals, longest, weight, translation });
      else this.#exact.set(english, translation);
    }
    this.#patterns.sort((a, b) => b.weight - a.weight);
  }

  translate(text) {
    if (text.length > MAX_LENGTH) return text;
    let translation = this.#cache.get(text);
    if (translation === undefined) {
      if (this.#isResult(text)) return text;
      translation = text.replace(/\S(?:.*\S)?/g, (line) => this.#line(line));
      if (this.#cache.size >= MAX_TEXTS) [this.#cache, this.#results].forEach((all) => all.clear());
      this.#cache.set(text, translation);
      if (translation !== text) this.#results.add(translation);
    }
    return translation;
  }

  #isResult(text) {
    if (this.#exact.has(text)) return false;
    if (!text.endsWith("…")) return this.#results.has(text);
    const start = text.slice(0, -1);
    return [...this.#results].some((result) => result.startsWith(start));
  }

  #line(line) {
    this.#steps = MAX_STEPS;
    this.#parts.clear();
    const plain = line.replace(/[ \t]+/g, " ");
    const { text, left } = this.#resolve(plain);
    if (left && this.#missing.size < MAX_TEXTS) this.#missing.add(line);
    return text === plain ? line : text;
  }

  // Returns the translation, and the number of English letters that are left in it.
  #resolve(text) {
    if (this.#exact.has(text)) return kept(this.#exact.get(text));
    if (this.#parts.has(text)) return this.#parts.get(text);
    let best = { text, left: englishLetters(text) };
    if (!best.left) return kept(this.#withDecimalSign(text));
    if (this.#steps <= 0) return best;
    this.#parts.set(text, best);
    for (const result of this.#attempts(text)) {
      if (result && result.left < best.left) best = result;
      if (!best.left || this.#steps <= 0) break;
    }
    this.#parts.set(text, best);
    return best;
  }

  *#attempts(text) {
    yield this.#entry(text);
    // The value at the end of a pattern can be empty.
    const withSpace = text.endsWith(":") && this.#entry(`${text} `);
    if (withSpace) yield { ...withSpace, text: withSpace.text.trimEnd() };
    const sentences = text.split(SENTENCE_END);
    if (sentences.length > 1) yield this.#sentences(sentences);
    const [, before, core, after] = text.match(EDGES);
    const around = (start, middle, end) =>
      joined([kept(this.#withDecimalSign(start)), middle, kept(this.#withDecimalSign(end))]);
    if (/[.:,;?]$/.test(text)) yield around("", this.#resolve(text.slice(0, -1)), text.at(-1));
    if (before) yield around(before, this.#resolve(core + after), "");
    if (after) yield around("", this.#resolve(before + core), after);
    // An entry that ends with a colon introduces the rest.
    const colon = text.indexOf(": ") + 1;
    const lead = colon && this.#entry(text.slice(0, colon));
    if (lead?.left === 0) yield joined([lead, kept(" "), this.#resolve(text.slice(colon + 1))]);
    for (const joint of JOINTS) {
      const parts = text.split(joint);
      // One part, and all that follows it: an entry can contain the joint too.
      const rest = parts.slice(2).join("");
      if (parts[1]) yield joined([this.#resolve(parts[0]), kept(parts[1]), this.#resolve(rest)]);
    }
  }

  // Translates a text by one entry. Code often raises the first letter of a text.
  #entry(text) {
    const direct = this.#match(text);
    const lower = withFirst(text, "toLowerCase");
    const raised = direct?.left !== 0 && lower !== text && this.#match(lower);
    if (!raised || direct?.left <= raised.left) return direct;
    return { text: withFirst(raised.text, "toUpperCase"), left: raised.left };
  }

  #match(text) {
    if (this.#exact.has(text)) return kept(this.#exact.get(text));
    // Long texts cost more.
    if ((this.#steps -= 1 + (text.length >> 7)) < 0) return;
    let best;
    for (const pattern of this.#patterns) {
      if (!text.includes(pattern.longest)) continue;
      for (const values of readings(pattern, text)) {
        const result = this.#fill(pattern, values);
        if (result?.left === 0) return result;
        if (result && !(best?.left <= result.left)) best = result;
      }
    }
    return best;
  }

  #fill({ names, literals, weight, translation }, values) {
    // A value has several sentences only at the end of both texts, or if an entry has them.
    const isLast = !literals.at(-1) && translation.endsWith("}");
    const inner = isLast ? values.slice(0, -1) : values;
    if (inner.some((value) => SENTENCE_END.test(value) && !this.#exact.has(value))) return;
    // The full stop after a value must not move with it.
    if (!isLast && !literals.at(-1) && values.at(-1).endsWith(".")) return;
    let left = 0;
    const text = translation.replace(PLACEHOLDER, (_, name, mark, at) => {
      const value = values[names.indexOf(name)] ?? "";
      const isCode = translation.slice(0, at).split("`").length % 2 === 0;
      // An omitted value is the ending of an English word.
      if (mark === "-") left += value.length > 3 ? Infinity : 0;
      if (mark || isCode) return mark === "-" ? "" : value;
      const result = this.#resolve(value.trim());
      left += result.left;
      return value.replace(value.trim(), () => result.text);
    });
    // A short pattern such as `{a} and {b}` also matches texts that it was not written for.
    if (left === 0 || (weight >= 12 && left < weight * 4)) return { text, left };
  }

  // Translates each sentence, or several together if they are one entry.
  #sentences(sentences) {
    const parts = [];
    while (sentences.length) {
      let count = Math.min(sentences.length, MAX_SENTENCES);
      const first = () => sentences.slice(0, count).join(" ");
      while (count > 1 && this.#entry(first())?.left !== 0) count--;
      parts.push(kept(parts.length ? " " : ""), this.#resolve(first()));
      sentences = sentences.slice(count);
    }
    return joined(parts);
  }

  // Changes the decimal point of a number that has a unit or stands alone.
  #withDecimalSign(text) {
    const point = /(?<=(?:^|[ (+:])\d+)\.(?=\d+ ?(?:[mµ]?s|min|[kMG]?B|%|×)(?![\w.]\w))|(?<=^[\d:]+)\.(?=\d+$)/g;
    return text.includes("`") ? text : text.replace(point, this.#decimalSign);
  }
}
