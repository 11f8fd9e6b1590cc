// Renders the repository's Markdown, with the anchors that GitHub gives it.
//
// Blocks of code in different languages become tabs if nothing is between them.
// A shell's block names its language in its first line, as "# Python".
import Slugger from "github-slugger";
import hljs from "highlight.js";
import MarkdownIt from "markdown-it";

const TABS = {
  js: "Node.js",
  ts: "Node.js",
  python: "Python",
  py: "Python",
  go: "Go",
};
const SHELL_TAB = /^# (Node\.js|Python|Go)\n/;

hljs.registerAliases(["vue", "svelte"], { languageName: "xml" });
hljs.registerAliases(["service"], { languageName: "ini" });

const markdown = new MarkdownIt({ html: true });
const { rules } = markdown.renderer;

export const inlineOf = (tokens) => tokens.flatMap((one) => one.children ?? []);

export const fenced = (language, code) =>
  `~~~~~~~~${language}\n${code.trimEnd()}\n~~~~~~~~`;

export const textOf = ({ children }) =>
  children
    .filter(({ type }) => type != "html_inline")
    .map(({ type, content }) => (type == "softbreak" ? " " : content))
    .join("");

/** Gives anchors to headings, and to the rows of tables that define a name. */
export function parse(text) {
  const tokens = markdown.parse(text, {});
  const slugger = new Slugger();
  const headings = [];
  tokens.forEach((token, at) => {
    if (token.type == "heading_open") {
      const title = textOf(tokens[at + 1]);
      const id = slugger.slug(title);
      token.attrSet("id", id);
      token.meta = { title };
      headings.push({ tag: token.tag, id, title });
    } else if (token.type == "tr_open" && tokens[at + 1].tag == "td") {
      const cell = tokens[at + 2];
      if (cell.children[0]?.type == "code_inline") {
        token.attrSet("id", slugger.slug(`row ${cell.children[0].content}`));
        token.meta = { title: textOf(cell) };
      }
    }
  });
  return { tokens, title: headings[0].title, headings: headings.slice(1) };
}

function tabOf({ type, info, content }) {
  if (type != "fence") return undefined;
  return info == "sh" ? SHELL_TAB.exec(content)?.[1] : TABS[info];
}

/** Gives each block of code the names of all tabs in its row. */
function groupTabs(tokens) {
  let tabs = [];
  for (const token of tokens) {
    const tab = tabOf(token);
    if (!tab || tabs.includes(tab)) tabs = [];
    if (tab) {
      tabs.push(tab);
      token.meta = { tab, tabs };
    }
  }
}

/** Links the names of types to their sections, except in comments. */
function linkTypes(html, headings) {
  return html.replace(/"hljs-comment">[^<]*|\b[A-Z]\w+/g, (name) => {
    const type = headings.find(({ title }) => title == name);
    return type ? `<a href="#${type.id}">${name}</a>` : name;
  });
}

function block(code, language, page) {
  let html = hljs.getLanguage(language)
    ? hljs.highlight(code, { language }).value
    : markdown.utils.escapeHtml(code);
  if (page.kind == "signatures") html = linkTypes(html, page.headings);
  return `<div class="code"><pre><code>${html}</code></pre></div>\n`;
}

rules.fence = (tokens, at, options, page) => {
  const { content, info, meta } = tokens[at];
  const { tab, tabs = [] } = meta ?? {};
  if (tabs.length < 2) return block(content, info, page);
  return [
    tab == tabs[0] ? `<div class="tabs">` : "",
    `<div role="tabpanel" aria-label="${tab}">`,
    block(content.replace(SHELL_TAB, ""), info, page),
    "</div>",
    tab == tabs.at(-1) ? "</div>" : "",
  ].join("");
};
rules.table_open = () => `<div class="table"><table>\n`;
rules.table_close = () => "</table></div>\n";
rules.heading_close = (tokens, at) =>
  `<a class="anchor" href="#${tokens[at - 2].attrGet("id")}" aria-label="Link to this section"></a></${tokens[at].tag}>\n`;

export function render(page) {
  groupTabs(page.tokens);
  return markdown.renderer
    .render(page.tokens, markdown.options, page)
    .split(/(?=<h2 )/)
    .map((section) => `<section>${section}</section>`)
    .join("\n");
}
