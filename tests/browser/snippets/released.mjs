// The examples for pages in each release's READMEs, and a test for each.
import { releasedFile, SOURCES } from "../../../web/released/archive.mjs";
import { CASES, SECOND_TAB } from "./cases.mjs";
import { snippetsOf } from "./find.mjs";

const LEADS = "calls.sync[0].fence >= 1 && !calls.sync[0].signal.aborted";
const SHARES = `phone.heard.some(({ open }) => open == 42) &&
  phone.state("prefs").get("theme") == "dark"`;
const PHONE_LEADS = `phone.respond((data) => data + " back");
  await new Promise((leads) => phone.lead("user", leads));`;
/* The first run's claim would otherwise still hold in the second run. */
const NEW_MAIL = `const claim = baton.claim.bind(baton);
  baton.claim = (name, options) => claim(name + baton.tab, options);`;
const NOTIFIES = `calls.notify && phone.heard.some(({ open }) => open == 42) &&
  phone.devices.some(({ activity }) => activity == "typing")`;

/**
 * The first pattern that an example matches chooses its test.
 * @type {[RegExp, import("./cases.mjs").Case][]}
 */
const TESTS = [
  [/X-Fence/, CASES["web/README.md: Elect a tab across devices"]],
  [
    /connect\(\).*"prefs"/s,
    {
      before: SECOND_TAB,
      holds: `calls.sync[0].fence > 0 && heard.open == 42 &&
        second.state("prefs").get("theme") == "dark"`,
    },
  ],
  [/connect\(\)/, { holds: "calls.sync[0].right() > 0" }],
  [/fence:.*"prefs"/s, { holds: `${LEADS} && ${SHARES}` }],
  [/fence:/, { holds: LEADS }],
  [/baton\.state\("prefs"/, { holds: SHARES }],
  [
    /This tab leads/,
    {
      before: `document.querySelector("main").innerHTML = "<h1></h1>";`,
      holds: "/This tab leads, epoch [1-9]/.test(text())",
    },
  ],
  [
    /warm: true/,
    {
      before: `globalThis.loadCache = async () => "cache";`,
      holds: `calls.sync[0] == "cache"`,
    },
  ],
  [/slots: 5/, { holds: "calls.sync[0].slot < 5" }],
  [/baton\.claim/, { before: PHONE_LEADS + NEW_MAIL, holds: NOTIFIES }],
  [/baton\.request/, { before: PHONE_LEADS, holds: `answer == "hello back"` }],
  [/\?url/, { holds: "baton.debug.snapshot().session" }],
  [/baton-panel/, { holds: "/online/.test(panel.shadowRoot.textContent)" }],
  [
    /useLeader/,
    {
      render: "<App />",
      after: `await until(() => text().includes("(leading)"));
        document.querySelector("button").click();`,
      holds: `calls.sync && text() == "dark (leading)" &&
        phone.state("prefs").get("theme") == "dark"`,
    },
  ],
];

/**
 * Reads the repository's history. An example that several releases share comes once.
 * @returns {{name: string, code: string, test: import("./cases.mjs").Case}[]}
 */
export function releasedExamples() {
  const found = new Map();
  for (const [version, { path }] of Object.entries(SOURCES)) {
    for (const page of ["README.md", `${path}/README.md`]) {
      const text = releasedFile(version, page);
      for (const [name, block] of snippetsOf(`${version} ${page}`, text)) {
        const code = /<script[^>]*>(.*)<\/script>/s.exec(block)?.[1] ?? block;
        const test = TESTS.find(([pattern]) => pattern.test(code))?.[1];
        if (!test) {
          throw new Error(`${name} has no test`);
        }
        found.set(code, { name, code, test });
      }
    }
  }
  return [...found.values()];
}
