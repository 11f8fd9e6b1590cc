// SNIPPET=TEXT runs only the snippets whose names have that text.
import { once } from "node:events";
import http from "node:http";
import path from "node:path";

import { startProxy } from "../proxy.mjs";
import { ALL_RIGHTS, sign } from "../rooms.mjs";
import { CASES } from "../snippets/cases.mjs";
import { findSnippets } from "../snippets/find.mjs";
import { pageOf } from "../snippets/page.mjs";

const SNIPPET_MS = 40000;

/** A relay whose backend answers each call with the call itself. */
async function startRelay(lab) {
  const backend = http.createServer((request, response) =>
    request.pipe(response.setHeader("content-type", "application/json")),
  );
  await once(backend.listen(0, "127.0.0.1").unref(), "listening");
  return lab.relay({
    origin: "http://127.0.0.1:*",
    "backend-url": `http://127.0.0.1:${backend.address().port}/`,
    "webhook-secret-file": path.join(lab.env.DEV_DATA, "secret"),
  });
}

/** Each snippet has its own namespace and origin. Returns its outcome. */
async function runSnippet({ lab, relay, page }, namespace, snippet, test) {
  const tokenOf = ({ jkt, ...claims }) =>
    sign(lab, {
      ns: namespace,
      sub: "alice",
      baton_rooms: { "board-7": ALL_RIGHTS },
      cnf: jkt && { jkt },
      ...claims,
    });
  const proxy = await startProxy(relay, false, {
    "/": () => html,
    "/token": (query) => tokenOf(Object.fromEntries(query)),
  });
  proxy.upgrades = true;
  const origin = `http://${new URL(proxy.url).host}`;
  const token = tokenOf({});
  const html = await pageOf(snippet, test, { origin, namespace, token });
  try {
    await page.navigate(origin);
    await page.until(`namespace == "${namespace}" && outcome`, SNIPPET_MS);
    return await page.evaluate("outcome");
  } catch {
    return await page.evaluate(
      `"stuck at " + step + ", after " + JSON.stringify(globalThis.calls)`,
    );
  } finally {
    proxy.stop();
  }
}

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
