/* Says in the console why there's no connection, and what to do; loaded when an
 * attempt has failed. It also clears an erased user's stored state, because this
 * page may not have loaded that part. */
import { eraseRoomsOf, scrubItems } from "../storage/erase.js";
import type { Core } from "./part.js";
import { openStore } from "../state/store.js";
import type { HostStatus } from "../host/talk.js";
import {
  CLOSE_BUSY,
  CLOSE_FINAL,
  CLOSE_FORGOTTEN,
  TOKEN_REFUSED,
} from "../wire/wire.js";

/** The last advice in each outage. */
const given = new WeakMap<object, string>();

function adviceFor(urls: string[], { code, reason }: HostStatus): string {
  if (/too old for deviceKey/.test(reason)) {
    return "An older relay can't check the key, and would admit a copied token";
  }
  if (/cnf\.jkt|device's key/.test(reason)) {
    return "Connect with the option deviceKey, and put the jkt that `token` gets into the claim cnf.jkt";
  }
  if (code == TOKEN_REFUSED) {
    return "The relay refuses the token: check that it's fresh, and signed with a key that the relay knows";
  }
  if (/^no (token|tab gave)/.test(reason)) {
    return "Check the function that you gave as `token`: it must return the token as text";
  }
  if (code == CLOSE_FORGOTTEN) {
    return "The user was erased: connect() again if they are to start anew";
  }
  const insecure = urls.some((url) => url.startsWith("ws:"));
  if (insecure && globalThis.location?.protocol == "https:") {
    return "A page with HTTPS needs a relay with wss://";
  }
  if (code >= CLOSE_FINAL) {
    return "Correct that, and call connect() again; an address looks like wss://relay.example";
  }
  return code >= CLOSE_BUSY
    ? "Baton keeps trying; if this lasts, look at the relay's limits"
    : "Check the address, that the relay runs, and that its --origin allows this page; Baton keeps trying";
}

async function erase(
  { home, closed, subject }: Core,
  user: string,
): Promise<void> {
  scrubItems({ home, user, subject });
  await (await openStore(`${home}/state`, closed))?.erase(user);
  await eraseRoomsOf({ home, user, subject });
}

/** Each advice appears once for an `outage`. */
export function advise(
  outage: object,
  urls: string[],
  status: HostStatus,
  core: Core,
): void {
  if (status.code == CLOSE_FORGOTTEN) {
    erase(core, status.user).catch((error) => core.failed(error));
  }
  const advice = adviceFor(urls, status);
  if (advice != given.get(outage)) {
    given.set(outage, advice);
    const why = status.reason || "no answer";
    console.warn(
      `Baton can't connect to ${urls.join(", ")} (${why}). ${advice}.`,
    );
  }
}
