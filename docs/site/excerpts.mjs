// Cuts a page into the parts that the search finds: its sections, and the rows
// of tables that define a name, such as a setting.
import { textOf } from "./markdown.mjs";

// Most readers use Baton rather than change it, so guides rank first.
const AREAS = [
  [/^(build|start)\//, "Guide", 1.6],
  [/^operate\//, "Operate", 1.5],
  [/^(reference|sdk|web|examples)\//, "Reference", 1],
  [/^api\//, "Signature", 0.7],
  [/^(internals|tests)\//, "Internals", 0.4],
  [/^/, "Project", 0.5],
];

export function excerptsOf({ kind, url, title: page, tokens }) {
  if (kind == "source" || kind == "home") return [];
  const [, area, weight] = AREAS.find(([pattern]) => pattern.test(url));
  const excerpts = [];
  let section, row;
  const begin = (token, factor) => {
    excerpts.push({
      id: `${url}#${token.attrGet("id")}`,
      title: token.meta.title,
      text: "",
      weight: weight * factor,
      page,
      area,
    });
    return excerpts.at(-1);
  };
  tokens.forEach((token, at) => {
    if (token.type == "heading_open") {
      section = begin(token, token.tag == "h1" ? 1.5 : 1);
    } else if (token.tag == "tr") {
      row = token.meta ? begin(token, 0.6) : undefined;
    } else if (token.type == "fence") {
      section.text += token.content.replace(/\s+/g, " ");
    } else if (token.type == "inline") {
      const [text, excerpt] = [textOf(token), row ?? section];
      const { tag } = tokens[at - 1];
      const inRow = tokens[at + 2]?.tag == "td";
      if (text && text != excerpt.title && tag != "th") {
        excerpt.text += text + (inRow ? " · " : " ");
      }
    }
  });
  return excerpts;
}
