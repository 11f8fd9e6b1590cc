/* Says in the console why there's no connection, and what to do. */
import { hasToken } from "./options.js";
import type { Core } from "./core.js";
import { CONNECTING, NO_TOKEN, NO_TOKEN_SOURCE } from "../host/protocol.js";
import { NO_PROOFS } from "../trust/trust.js";
import {
  CLOSE_BUSY,
  CLOSE_FINAL,
  CLOSE_FORGOTTEN,
  CLOSE_TOKEN,
} from "../wire/wire.js";

function adviceFor({ status, claims, linkOptions }: Core): string {
  const { code, reason } = status;
  const { urls, prover } = linkOptions;
  if (reason == NO_PROOFS) {
    return "An older relay can't check the key, and would admit a copied token";
  }
  const keyDiffers = prover
    ? !claims.includes(prover.jkt)
    : claims.includes('"jkt"');
  if (code == CLOSE_TOKEN && keyDiffers) {
    return "Connect with the option deviceKey, and put the jkt that `token` gets into the claim cnf.jkt";
  }
  if (code == CLOSE_TOKEN) {
    return "The relay refuses the token: check that it's fresh, and signed with a key that the relay knows";
  }
  if (reason.startsWith(NO_TOKEN) || reason == NO_TOKEN_SOURCE) {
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

/** Advises when an attempt has failed, not just a connection; once an outage. */
export function adviseOnFailure(core: Core): void {
  let given = "";
  let before = CONNECTING;
  core.events.add("host", () => {
    const { status, linkOptions } = core;
    const { state, reason, code } = status;
    const hasFailed =
      state == "closed" || (state == "offline" && before.state != "online");
    // connect() has said that the token is missing.
    if (state == "online" || (code == CLOSE_TOKEN && !hasToken(core.options))) {
      given = "";
    } else if (hasFailed && status != before && adviceFor(core) != given) {
      given = adviceFor(core);
      console.warn(
        `Baton can't connect to ${linkOptions.urls.join(", ")} (${reason || "no answer"}). ${given}.`,
      );
    }
    before = status;
  });
}
