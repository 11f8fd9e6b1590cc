/* The goodbyes that closing leaders couldn't send. The device's next page sends
 * them, so that a successor leads sooner and gets term.state. A closing page
 * can't wait for a transaction, so they are hints (local.ts). */
import type { Will } from "../host/protocol.js";
import { memberOf } from "../rooms/names.js";
import { readHint, writeHint } from "./local.js";
import { releasedPrefix, withLongNames } from "./released.js";
import type { Location } from "./store.js";

const KEY = "baton-goodbyes";
/* A goodbye is void after seconds, so only those of the last pages matter. */
const GOODBYES_MAX = 64;

interface Goodbye {
  client: string;
  user?: string;
  will: Will;
}

const stored = (): Goodbye[] => readHint(KEY) ?? [];

export function storeGoodbye(location: Location, will: Will): void {
  const user = memberOf(location.scope) || will.user;
  const goodbye = { client: releasedPrefix(location), user, will };
  writeHint(KEY, [...stored(), goodbye].slice(-GOODBYES_MAX));
}

/** Removes the goodbyes of such a client, and returns them. */
export function takeGoodbyes(location: Location): Will[] {
  const own = releasedPrefix(location);
  const all = stored();
  const wills = [
    ...all.filter(({ client }) => client == own).map(({ will }) => will),
    ...(readHint<Will[]>(own) ?? []).map((released) =>
      withLongNames({ ...released, open: withLongNames(released.open) }),
    ),
  ];
  if (wills.length) {
    writeHint(own, []);
    writeHint(
      KEY,
      all.filter(({ client }) => client != own),
    );
  }
  return wills;
}

export const dropGoodbyes = (of: string): void =>
  writeHint(
    KEY,
    stored().filter(({ user }) => user != of),
  );
