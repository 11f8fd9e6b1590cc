/* Repeats the goodbye of a device's last page as an HTTP request. A browser may
 * end the connection with that page, but finishes a request with `keepalive`. */
import { concat } from "../bytes.js";
import type { Core } from "./core.js";
import type { Will, Credentials } from "../host/protocol.js";
import { toBytes, type TabProof } from "../wire/wire.js";

/* A browser allows so many bytes for all of a page's requests with `keepalive`
 * together. The page, its contenders for slots and its rooms may each send one. */
let quota = 65_536;

/** With a device's key, a goodbye needs the proof of its token and session. */
type Signed = Credentials & { proof?: TabProof };

/** To a relay, it's a short connection that resumes the session and leaves. */
function post({ url, token, proof }: Signed, core: Core, { open, bye }: Will) {
  const { device, room: inRoom } = core.linkOptions;
  const user = inRoom && core.user;
  const { name, session, secret, slot, per_device } = open;
  const tabs = [{ tab: 1, name, session, secret, slot, per_device }];
  const to = new URL(url.replace("ws", "http"));
  to.search += `${to.search && "&"}leave`;
  const bodyWith = (state?: Uint8Array) =>
    concat([
      toBytes({
        hello: { version: 1, token, device, tabs, user },
        leave: { ...bye!, state, tab: 1 },
      }),
      toBytes({ proof }),
    ]);
  const send = async (body: Uint8Array<ArrayBuffer>) => {
    // Beyond the quota, an ordinary request may still leave before the page ends.
    const keepalive = body.length <= quota;
    const taken = keepalive ? body.length : 0;
    quota -= taken;
    try {
      // No header needs a preflight, and the answer doesn't matter.
      await fetch(to, { method: "POST", keepalive, referrer: "", body });
    } finally {
      quota += taken;
    }
  };
  // Without the state, the relay passes on the deposited one.
  const whole = bodyWith(bye!.state);
  const short = bodyWith();
  const sent =
    bye!.state?.length && whole.length <= quota
      ? send(whole).catch(() => send(short)) // the app may have used the quota
      : send(short);
  sent.catch(() => undefined);
}

/**
 * Signs ahead, because a closing page can't wait for a signature. The returned
 * function takes the newest credentials, and returns the newest signed ones.
 */
function signer(core: Core): (credentials: Credentials) => Signed | undefined {
  const { prover, device } = core.linkOptions;
  let signed: Signed | undefined;
  let asked = "";
  return (credentials) => {
    const wanted = `${core.session} ${credentials.url} ${credentials.token}`;
    if (prover && core.session && wanted != asked) {
      asked = wanted;
      prover.signGoodbye(credentials.token, core.session, device).then(
        (proof) => asked == wanted && (signed = { ...credentials, proof }),
        () => undefined, // the deposit remains
      );
    }
    return prover ? signed : credentials;
  };
}

export function repeatGoodbyeByHttp(core: Core): void {
  let credentials: Credentials | false = false;
  let will: Will | undefined;
  // An app's own class may take another way than fetch().
  if (core.options.webSocket) {
    return;
  }
  const sign = signer(core);
  const send = () => {
    const signed = credentials && sign(credentials);
    // Also if the app ends the tab during that event.
    const { type, persisted } = (globalThis.event ?? {}) as PageTransitionEvent;
    if (will && signed && type == "pagehide" && !persisted) {
      post(signed, core, will);
      will = undefined;
    }
  };
  core.events.add("host", ({ alone }) => {
    credentials = alone ?? credentials;
    if (credentials && core.holds) {
      sign(credentials);
    }
  });
  core.events.add("will", (newest) => {
    will = newest;
    send();
  });
  // Firefox may cancel the session's listener, but then it runs the next one. This
  // one has the goodbye from `beforeunload`.
  globalThis.addEventListener?.("pagehide", send, { signal: core.closed });
}
