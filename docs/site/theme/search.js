// The search. MiniSearch indexes the manual in the browser, at the first use.
/* global MiniSearch, excerpts */
"use strict";
{
  const RESULTS_MAX = 30;
  const SNIPPET_LENGTH = 220;
  const FILLERS = /^(a|an|the|how|do|does|i|my|to|is|of|in|what|can|s|t)$/;

  const root = new URL("..", document.currentScript.src);
  const dialog = document.querySelector("dialog");
  const [input, list, status] = dialog.querySelectorAll("[role]");
  const make = (tag, fields) =>
    Object.assign(document.createElement(tag), fields);
  let loading, index, selected;

  /** leadPartitions, lead_partitions and "lead partitions" are the same words. */
  const tokenize = (text) =>
    text
      .replace(/([a-z]{2})([A-Z][a-z])/g, "$1 $2")
      .toLowerCase()
      .match(/[\p{L}\d]+/gu) ?? [];
  /** The index also has such a name whole, for "websocket". */
  const tokenizeBoth = (text) => [
    ...tokenize(text),
    ...(text.match(/\b\w+[a-z][A-Z][a-z]\w*/g) ?? []).map((name) =>
      name.toLowerCase(),
    ),
  ];
  /** A stem is the beginning of its word, so it can mark that word. */
  const stem = (word) =>
    word.replace(/(?<=.{4})(ing|ions?|ed|es?)$|(?<=..[^s])s$/, "");
  const wordsOf = (text) => ` ${tokenize(text).map(stem).join(" ")} `;

  const load = (name) =>
    new Promise((onload, onerror) => {
      const src = new URL(`theme/${name}`, root);
      document.head.append(make("script", { src, onload, onerror }));
    });

  async function makeIndex() {
    status.textContent = "Loading…";
    await Promise.all([load("minisearch.js"), load("excerpts.js")]);
    const made = new MiniSearch({
      fields: ["title", "page", "text"],
      storeFields: ["title", "page", "text", "area", "weight"],
      tokenize: tokenizeBoth,
      processTerm: (word) => (FILLERS.test(word) ? null : stem(word)),
      searchOptions: {
        tokenize,
        boost: { title: 3, page: 0.7 },
        prefix: (word, at, words) => at == words.length - 1,
        combineWith: "AND",
      },
    });
    await made.addAllAsync(excerpts, { chunkSize: 200 });
    index = made;
  }

  /** Tries all words, then allows for typing errors, and then takes any word. */
  function find(query) {
    let found = [];
    for (const options of [{}, { fuzzy: 0.3 }, { combineWith: "OR" }]) {
      if (found.length == 0) found = index.search(query, options);
    }
    const phrase = wordsOf(query);
    const isPhrase = tokenize(query).length > 1;
    for (const result of found) {
      result.score *= result.weight;
      if (!isPhrase) continue;
      const title = wordsOf(result.title);
      if (title == phrase) result.score *= 4;
      else if (title.includes(phrase)) result.score *= 2;
      else if (result.text.includes(query)) result.score *= 2;
    }
    return found.sort((a, b) => b.score - a.score);
  }

  function marked(tag, text, pattern) {
    const element = make(tag);
    text.split(pattern).forEach((part, at) => {
      element.append(at % 2 ? make("mark", { textContent: part }) : part);
    });
    return element;
  }

  function linkTo({ id, title, page, area, text, terms }, at) {
    const pattern = new RegExp(`(?<![a-z])((?:${terms.join("|")})[a-z]*)`, "i");
    const exact = text.indexOf(input.value);
    const hit = pattern.test(title)
      ? 0
      : exact < 0
        ? text.search(pattern)
        : exact;
    const start = hit < 60 ? 0 : text.lastIndexOf(" ", hit - 40) + 1;
    const snippet =
      (start ? "… " : "") + text.slice(start, start + SNIPPET_LENGTH);
    const link = make("a", {
      id: `search-result-${at}`,
      role: "option",
      href: new URL(id, root),
    });
    link.append(
      marked("b", title, pattern),
      make("small", {
        textContent: page == title ? area : `${area} › ${page}`,
      }),
      marked("span", snippet, pattern),
    );
    return link;
  }

  function select(link) {
    if (selected) selected.ariaSelected = false;
    selected = link;
    input.setAttribute("aria-activedescendant", link?.id ?? "");
    if (link) link.ariaSelected = true;
    link?.scrollIntoView({ block: "nearest" });
  }

  function show() {
    if (!index) return;
    const query = input.value.trim();
    const found = find(query);
    list.replaceChildren(...found.slice(0, RESULTS_MAX).map(linkTo));
    select(list.firstChild);
    if (!query)
      status.textContent = "Try “nightly job”, “backup” or “STALE_EPOCH”.";
    else if (found.length == 0)
      status.textContent = `Nothing matches “${query}”.`;
    else
      status.textContent = `${list.children.length} of ${found.length}. ↑ and ↓ choose, Enter opens.`;
  }

  function openSearch() {
    dialog.showModal();
    input.select();
    loading ??= makeIndex().then(show, () => {
      status.textContent =
        "The index didn't load. Open the search again to retry.";
      loading = undefined;
    });
  }

  document.querySelector("#search-button").onclick = openSearch;
  addEventListener("keydown", (event) => {
    const { key, ctrlKey, metaKey } = event;
    if (!dialog.open && (key == "/" || (key == "k" && (ctrlKey || metaKey)))) {
      event.preventDefault();
      openSearch();
    }
  });
  dialog.onclick = ({ target }) => {
    if (target == dialog || target.closest("a")) dialog.close();
  };
  input.oninput = show;
  input.onkeydown = (event) => {
    if (event.key == "Enter") selected?.click();
    else if (event.key == "ArrowDown")
      select(selected?.nextSibling ?? list.firstChild);
    else if (event.key == "ArrowUp")
      select(selected?.previousSibling ?? list.lastChild);
    else return;
    event.preventDefault();
  };
}
