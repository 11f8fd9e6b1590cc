// Chooses the one-letter names of minified code again, so that more of its text
// repeats; gzip then saves 2.5 % more. A letter replaces a letter, so the source
// map stays valid.
import { gzipSync } from "node:zlib";

import { minify } from "terser";

/* The most frequent ones in minified code. Rare letters cost more bits. */
const LETTERS = "tesinroahlcdu";
/* gzip's size roughly follows the number of different substrings of these
 * lengths, which is much faster to count. */
const LENGTHS = [3, 4, 6, 9];
const ROUNDS = 3;
/* In a last round, gzip judges each renaming that adds at most so many. */
const DOUBTFUL = 8;
/* Longer chains of renamings rarely gain, and take time. */
const CHAIN_MAX = 4;
const HASH_BITS = 22;
const AS_IT_IS = { module: true, compress: false };

/** Counts the different substrings of a text while its letters change. */
class Text {
  different = 0;
  #counts = new Uint16Array(2 ** HASH_BITS);

  constructor(code) {
    this.units = Uint16Array.from(code.split(""), (c) => c.charCodeAt(0));
    for (const length of LENGTHS) {
      this.units.forEach((_, from) => this.#count(from, length, 1));
    }
  }

  get gzipped() {
    return gzipSync(new Uint8Array(this.units), { level: 9 }).length;
  }

  #count(from, length, step) {
    let hash = length;
    for (let at = from; at < from + length; at++) {
      hash = Math.imul(hash ^ this.units[at], 0x9e3779b1);
    }
    const slot = hash >>> (32 - HASH_BITS);
    this.different -= +!!this.#counts[slot];
    this.#counts[slot] += step;
    this.different += +!!this.#counts[slot];
  }

  #countAround(at, step) {
    for (const length of LENGTHS) {
      for (let from = Math.max(at - length + 1, 0); from <= at; from++) {
        this.#count(from, length, step);
      }
    }
  }

  set(at, letter) {
    this.#countAround(at, -1);
    this.units[at] = letter.charCodeAt(0);
    this.#countAround(at, 1);
  }
}

/** Calls `visit` with each node of terser's tree, and its outermost class. */
function walk(tree, visit) {
  let owner;
  tree.walk({
    _visit(node, descend) {
      const outer = owner;
      owner ??= /^(DefClass|ClassExpression)$/.test(node.TYPE) ? node : outer;
      visit(node, owner);
      descend?.call(node);
      owner = outer;
    },
  });
}

/**
 * Returns the variables and private members. Each has its `letter`, its
 * `places` in the code, and the `rivals` that need another letter.
 */
async function namesOf(code) {
  const format = { ast: true, code: false };
  const { ast } = await minify(code, { ...AS_IT_IS, mangle: false, format });
  const names = new Map();
  const named = (key, letter = key.name) => {
    if (!names.has(key)) {
      const free = letter.length == 1 && !key.undeclared && !key.export;
      names.set(key, { letter, free, places: new Set(), rivals: new Set() });
    }
    return names.get(key);
  };
  const oppose = (name, others) =>
    others.forEach((one) => name.rivals.add(one) && one.rivals.add(name));
  const members = new Map();
  const keys = new Set(); // in `{ t }`, the variable names a property, too
  ast.figure_out_scope({ module: true });
  walk(ast, (node, owner) => {
    const { TYPE, start, end, thedef } = node;
    const scope = node.variables ? node : node.block_scope;
    const own = [...(scope?.variables.values() ?? [])];
    const seen = [...own, ...(scope?.enclosed ?? [])].map((def) => named(def));
    own.forEach((def) => oppose(named(def), seen));
    if (/^(DotHash|ClassPrivate|Private[MGS])/.test(TYPE)) {
      const at = code.indexOf("#", (TYPE == "DotHash" ? end : start).pos) + 1;
      const letter = node.property ?? node.key.name;
      const name = named(`${owner.start.pos}#${letter}`, letter);
      members.set(owner, (members.get(owner) ?? new Set()).add(name));
      oppose(name, members.get(owner));
      name.places.add(at);
    } else if (/^(ObjectKeyVal|NameMapping)$/.test(TYPE)) {
      keys.add(start.pos);
    } else if (thedef && !/^Label/.test(TYPE)) {
      // The parameter of `async t => ...` starts where its function does.
      const skip = start.value == "async" ? "async ".length : 0;
      named(thedef).places.add(start.pos + skip);
    }
  });
  for (const name of names.values()) {
    name.free &&= ![...name.places].some((at) => keys.has(at));
  }
  return [...names.values()];
}

/**
 * Gives `name` that letter, and its old one to the rivals that have it. `keeps`
 * gets the number of added substrings; if it returns false, this is undone.
 */
function attempt(text, name, letter, keeps) {
  const pair = [name.letter, letter];
  const chain = new Set([name]);
  for (const link of chain) {
    if (!link.free || chain.size > CHAIN_MAX) {
      return;
    }
    link.rivals.forEach((one) => pair.includes(one.letter) && chain.add(one));
  }
  const swap = () =>
    chain.forEach((link) => {
      link.letter = pair[1 - pair.indexOf(link.letter)];
      link.places.forEach((at) => text.set(at, link.letter));
    });
  const before = text.different;
  swap();
  if (!keeps(text.different - before)) {
    swap();
  }
}

/** The same for two programs that differ only in their short names. */
async function canonical(code) {
  const mangle = { nth_identifier: { get: (n) => `$${n}` } };
  const plain = await minify(code, { ...AS_IT_IS, mangle });
  return plain.code.replace(/#\$\d+/g, "#");
}

export async function reletter(code) {
  const names = await namesOf(code);
  const text = new Text(code);
  const tryAll = (keeps) => {
    for (const name of names) {
      for (const letter of LETTERS.replace(name.letter, "")) {
        attempt(text, name, letter, keeps);
      }
    }
  };
  for (let round = 0; round < ROUNDS; round++) {
    tryAll((added) => added <= 0);
  }
  let least = text.gzipped;
  tryAll((added) => {
    const size = added > DOUBTFUL ? Infinity : text.gzipped;
    least = Math.min(least, size);
    return size == least;
  });
  const chosen = Array.from(text.units, (c) => String.fromCharCode(c)).join("");
  // Terser doesn't promise the form of its tree.
  if ((await canonical(chosen)) != (await canonical(code))) {
    throw new Error("letters.mjs has changed the program: is terser newer?");
  }
  return chosen;
}
