// Builds and updates elements. Texts only ever become text nodes, so a name
// can't turn into HTML.

export const $ = (id) => document.getElementById(id);

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined) {
      element.setAttribute(name, value);
    }
  }
  element.append(...nodesOf(children));
  return element;
}

/** Leaves out false, null and undefined, so that `a && b` is a child. */
function nodesOf(children) {
  return children
    .flat(Infinity)
    .filter((child) => child !== false && child != null)
    .map((child) =>
      child instanceof Node ? child : document.createTextNode(child),
    );
}

/** h("p.dim.small", "text"), or with attributes: h("a", { href }, "text"). */
export function h(selector, ...children) {
  const [tag, ...classes] = selector.split(".");
  const given = children[0]?.constructor === Object ? children.shift() : {};
  const attributes = { class: classes.join(" ") || undefined, ...given };
  return fill(document.createElement(tag), attributes, children);
}

export function svg(tag, attributes, ...children) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  return fill(element, attributes, children);
}

function update(old, fresh) {
  if (old.nodeName !== fresh.nodeName) {
    old.replaceWith(fresh);
  } else if (old.nodeType === Node.TEXT_NODE) {
    if (old.data !== fresh.data) {
      old.data = fresh.data;
    }
  } else if (!old.isEqualNode(fresh)) {
    for (const name of old.getAttributeNames()) {
      if (!fresh.hasAttribute(name)) {
        old.removeAttribute(name);
      }
    }
    for (const { name, value } of fresh.attributes) {
      old.setAttribute(name, value);
    }
    show(old, ...fresh.childNodes);
  }
}

/** Sets an element's children. It changes only what differs, so that focus and
 * selected text survive each refresh. */
export function show(parent, ...children) {
  const fresh = nodesOf(children);
  const old = [...parent.childNodes];
  fresh.forEach((node, i) =>
    i < old.length ? update(old[i], node) : parent.append(node),
  );
  old.slice(fresh.length).forEach((node) => node.remove());
}
