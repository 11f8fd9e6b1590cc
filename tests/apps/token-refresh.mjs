// docs/build/token-refresh.md, with a relay, and a provider that rotates its
// refresh tokens.
import assert from "node:assert/strict";
import { test } from "node:test";

import { eventually } from "../browser/driver.mjs";
import { filesOf, startApp, withRelay } from "./project.mjs";
import { serve } from "./server.mjs";

const MAIN = `import { User } from "oidc-client-ts";
import { baton, token, users } from "./login.js";
Object.assign(globalThis, { baton, token });
globalThis.expire = async () => users.storeUser(new User({
  refresh_token: "0", profile: { sub: "alice" }, ...(await users.getUser()),
  access_token: "expired", expires_at: 1,
}));
baton.stores.status.subscribe(({ state }) => (globalThis.state = state));`;
const EXPIRED = `Object.values(localStorage).some((text) => text.includes('"expired"'))`;

/** Its answers wait for `held`. */
async function startProvider(t, access_token) {
  const provider = { refreshes: 0, reuses: 0, held: undefined };
  provider.url = await serve(t, {
    "/.well-known/openid-configuration": () => ({
      token_endpoint: `${provider.url}/token`,
    }),
    "/token": async (body) => {
      if (
        new URLSearchParams(body).get("refresh_token") != provider.refreshes
      ) {
        provider.reuses++;
        return { error: "invalid_grant" };
      }
      const refresh_token = String(++provider.refreshes);
      await provider.held;
      return { access_token, refresh_token, expires_in: 3600 };
    },
  });
  return provider;
}

async function expire(tabs) {
  await tabs[0].evaluate("expire()");
  await Promise.all(tabs.map((tab) => tab.until(EXPIRED)));
}

async function run(t, { token, url }) {
  const provider = await startProvider(t, token);
  const login = filesOf("docs/build/token-refresh.md")["login.js"];
  const open = await startApp(t, {
    files: {
      "main.js": MAIN,
      "login.js": `${login}\nglobalThis.tabs = tabs;`
        .replace("https://login.example", provider.url)
        .replace("wss://relay.example", url),
    },
    packages: ["oidc-client-ts"],
  });
  const leads = `tabs.debug.snapshot().leaders.some(({ isMe }) => isMe)`;
  const tabs = [await open(), await open(), await open()];
  const refreshTogether = async (refreshes) => {
    await tabs.at(-1).activate();
    await tabs.at(-1).until(leads);
    await expire(tabs);
    const tokens = await Promise.all(
      tabs.map((tab) => tab.evaluate("token()")),
    );
    assert.deepEqual(new Set(tokens), new Set([token]));
    assert.deepEqual([provider.refreshes, provider.reuses], [refreshes, 0]);
  };

  await tabs[2].until(leads);
  assert.equal(await tabs[0].evaluate("token()"), null);
  await tabs[2].evaluate("expire()");
  await Promise.all(tabs.map((tab) => tab.until(`state == "online"`, 60_000)));
  await refreshTogether(2);
  await tabs.pop().freeze();
  await refreshTogether(3);

  // The limit that the page names: a freeze during the refresh.
  provider.held = new Promise(() => {});
  await expire(tabs);
  await tabs[1].evaluate("void token()");
  await eventually("a refresh begins", () => provider.refreshes == 4);
  await tabs[1].freeze();
  await tabs[0].until(leads);
  await assert.rejects(tabs[0].evaluate("token()"), /invalid_grant/);
}

test("one tab refreshes the token, and connect() gets it", (t) =>
  withRelay((relay) => run(t, relay)));
