// Small helpers for the demo's page.

export const $ = (selector, parent = document) =>
  parent.querySelector(selector);

/** Returns a copy of a template of index.html. */
export const copy = (name) =>
  $(`#${name}-template`).content.firstElementChild.cloneNode(true);

export function element(tag, className, text = "") {
  const made = document.createElement(tag);
  return Object.assign(made, { className, textContent: text });
}

/** Leaves an equal text alone, so that a selection in it survives. */
export function setText(node, text) {
  if (node.textContent !== text) {
    node.textContent = text;
  }
}

export const calm = matchMedia("(prefers-reduced-motion: reduce)");
