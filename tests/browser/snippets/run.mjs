// Runs a snippet in a real page, with a relay.
import { once } from "node:events";
import http from "node:http";
import path from "node:path";

import { startProxy } from "../proxy.mjs";
import { ALL_RIGHTS, sign } from "../rooms.mjs";
import { pageOf } from "./page.mjs";

const SNIPPET_MS = 40000;

/** A relay whose backend answers each call with the call itself. */
export async function startRelay(lab) {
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
export async function runSnippet(
  { lab, relay, page, runs = 1 },
  namespace,
  snippet,
  test,
) {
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
    "/demo/token": () => token,
  });
  proxy.upgrades = true;
  const origin = `http://${new URL(proxy.url).host}`;
  const token = tokenOf({});
  const html = await pageOf(snippet, test, { origin, namespace, token });
  try {
    for (let run = 1; run <= runs; run++) {
      const url = `${origin}/?run=${run}`;
      await page.navigate(url);
      await page.until(
        `location == "${url}" && namespace == "${namespace}" && outcome`,
        SNIPPET_MS,
      );
      const outcome = await page.evaluate("outcome");
      if (outcome != "ok") {
        return `run ${run}: ${outcome}`;
      }
    }
    return "ok";
  } catch {
    return await page.evaluate(
      `location.search + " is stuck at " + step + ", after " + JSON.stringify(globalThis.calls)`,
    );
  } finally {
    proxy.stop();
  }
}
