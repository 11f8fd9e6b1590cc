// Reads the navigation from docs/README.md. Each heading there begins a group,
// and each row of a table a part of it. A page appears at its first link.
import { textOf } from "./markdown.mjs";
import { HOME } from "./pages.mjs";

/** Returns the groups with their entries, and all of their pages in order. */
export function navigationOf(pages) {
  const { tokens } = pages.get(HOME);
  const groups = [{ title: "Overview", entries: [] }];
  const order = [];
  tokens.forEach((token, at) => {
    const { title: group, entries } = groups.at(-1);
    if (token.type == "heading_open" && token.tag == "h2") {
      groups.push({ title: token.meta.title, entries: [] });
    } else if (token.type == "tr_open" && tokens[at + 1].tag == "td") {
      entries.push({ title: textOf(tokens[at + 2]) });
    }
    for (const link of token.children ?? []) {
      const { url, title } = pages.get(link.meta?.file) ?? {};
      if (url && !order.some((entry) => entry.url == url)) {
        entries.push({ url, title });
        order.push({ url, title, group });
      }
    }
  });
  return { groups, order };
}
