// The app of app.mjs, with tokens for the rooms of a scenario.
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import path from "node:path";

import { startApp } from "./app.mjs";

export const ALL_RIGHTS = ["read", "write", "send", "lead"];

/** In a page: joins as `room`, and notes what it hears. */
export const join = (name) => `baton.join("${name}").then((joined) => {
  Object.assign(globalThis, { room: joined, said: [], term: undefined });
  room.on("message", ({ user, data }) => said.push([user, data]));
  room.on("presence", ({ members }) => (globalThis.users = members.map(({ user }) => user)));
  room.respond((_, { user }) => user);
  room.on("status", (status) => (globalThis.roomStatus = status));
})`;

export function sign(lab, claims) {
  const secret = readFileSync(path.join(lab.env.DEV_DATA, "secret"), "ascii");
  const exp = Math.floor(Date.now() / 1000) + 3600;
  const text = [{ alg: "HS256" }, { ns: "demo", exp, ...claims }]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  const mac = createHmac("sha256", secret.trim()).update(text);
  return `${text}.${mac.digest("base64url")}`;
}

/** Its users may join the rooms whose names begin with the stage's user. */
export async function startRooms(stage, files) {
  const app = await startApp(stage, files);
  const tokenOf = (sub, rights = ALL_RIGHTS, claims = {}) =>
    sign(stage.lab, {
      sub,
      baton_rooms: { [`${stage.user}*`]: rights },
      ...claims,
    });
  return {
    ...app,
    tokenOf,
    open: (user, options, ready) =>
      app.open({ token: tokenOf(user), ...options }, ready),
    /** A device in Node.js, at another relay. */
    client: (user, rights) =>
      app.client("server", { user, token: tokenOf(user, rights) }),
    backend: (route, body) =>
      fetch(`${app.relay.url.replace("ws", "http")}/v1/${route}`, {
        method: "POST",
        headers: {
          Authorization: `Bearer ${sign(stage.lab, { sub: "app", baton_scope: "baton:backend baton:forget" })}`,
        },
        body: JSON.stringify(body),
      }),
  };
}

export const shows = (tag, text) =>
  `document.querySelector("${tag}")?.textContent.includes("${text}")`;

/** Two users meet on the page of docs/build/rooms.md. Returns their tabs. */
export async function chat(browser, url) {
  const alice = await browser.open(`${url}?alice`);
  await alice.until(shows("h1", "alice"));
  const bob = await browser.open(`${url}?bob`);
  await alice.until(shows("h1", "alice and bob"));
  await bob.until(shows("h1", "alice and bob"));
  await bob.evaluate(`{
    const input = document.querySelector("input");
    input.value = "hello";
    input.dispatchEvent(new Event("change"));
  }`);
  await alice.until(shows("pre", "bob: hello"));
  return [alice, bob];
}
