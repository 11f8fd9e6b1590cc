// SNIPPET=TEXT runs only the snippets whose names have that text.
import { CASES } from "../snippets/cases.mjs";
import { findSnippets } from "../snippets/find.mjs";
import { runSnippet, startRelay } from "../snippets/run.mjs";

export default {
  title: "the manual's snippets for pages do what they say",
  run: async ({ lab, browser, expect }) => {
    const relay = await startRelay(lab);
    const page = await browser.open(lab.elsewhere);
    const rig = { lab, relay, page };
    for (const [n, [name, code]] of [...findSnippets()].entries()) {
      if (CASES[name] && name.includes(process.env.SNIPPET ?? "")) {
        const outcome = await runSnippet(rig, `manual${n}`, code, CASES[name]);
        expect(outcome == "ok", `${name}: ${outcome}`);
      }
    }
    relay.kill("SIGKILL");
    return {};
  },
};
