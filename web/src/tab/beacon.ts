/* Repeats the goodbye of a device's last page as an HTTP request. A browser may
 * end the connection with that page, but finishes a request with `keepalive`.
 * Loaded when the only page of a host holds a baton. */
import type { Core } from "./part.js";
import type { Kin, Ticket } from "../host/talk.js";
import { toBytes, type TabOpen } from "../wire/wire.js";

/* A browser allows so many bytes for all of a page's requests with `keepalive`
 * together. The page, its contenders for slots and its rooms may each send one. */
let room = 65_536;

/** With a device's key, a goodbye needs the proof of its token and session. */
type Pass = Ticket & { proof?: Uint8Array };

/** To a relay, it's a short connection that resumes the session and leaves. */
function post({ url, token, proof }: Pass, core: Core, { open, bye }: Kin) {
  const { device, room: inRoom } = core.linkOptions;
  const user = inRoom && core.user;
  const { name, session, secret, slot } = open;
  const tabs = [{ tab: 1, name, session, secret, slot } as TabOpen];
  const to = new URL(url.replace("ws", "http"));
  to.search += `${to.search && "&"}leave`;
  const bodyWith = (state?: Uint8Array) =>
    new Uint8Array([
      ...toBytes({
        hello: { version: 1, token, device, tabs, revision: 0, user },
        leave: { ...bye!, state, tab: 1 },
      }),
      ...(proof ?? []),
    ]);
  const send = async (body: Uint8Array<ArrayBuffer>) => {
    // Without room, an ordinary request may still leave before the page ends.
    const keepalive = body.length <= room;
    const taken = keepalive ? body.length : 0;
    room -= taken;
    try {
      // No header needs a preflight, and the answer doesn't matter.
      await fetch(to, { method: "POST", keepalive, referrer: "", body });
    } finally {
      room += taken;
    }
  };
  // Without the state, the relay passes on the deposited one.
  const whole = bodyWith(bye!.state);
  const short = bodyWith();
  const sent =
    bye!.state?.length && whole.length <= room
      ? send(whole).catch(() => send(short)) // the app may have used the room
      : send(short);
  sent.catch(() => undefined);
}

/**
 * Signs ahead, because a closing page can't wait for a signature. The returned
 * function takes the newest ticket, and returns the newest pass.
 */
function signer(core: Core): (ticket: Ticket) => Pass | undefined {
  const { prover, device } = core.linkOptions;
  let signed: Pass | undefined;
  let asked = "";
  return (ticket) => {
    const wanted = `${core.session} ${ticket.url} ${ticket.token}`;
    if (prover && core.session && wanted != asked) {
      asked = wanted;
      prover.signGoodbye(ticket.token, core.session, device).then(
        (proof) => asked == wanted && (signed = { ...ticket, proof }),
        () => undefined, // the deposit remains
      );
    }
    return prover ? signed : ticket;
  };
}

export function arm(core: Core, first: Ticket): void {
  let ticket: Ticket | false = first;
  let will: Kin | undefined;
  // An app's own class may take another way than fetch().
  if (core.options.webSocket) {
    return;
  }
  const passFor = signer(core);
  const send = () => {
    const pass = ticket && passFor(ticket);
    // Also if the app or a part ends the tab during that event.
    const { type, persisted } = (globalThis.event ?? {}) as PageTransitionEvent;
    if (will && pass && type == "pagehide" && !persisted) {
      post(pass, core, will);
      will = undefined;
    }
  };
  passFor(first);
  core.on("host", ({ alone }) => (ticket = alone ?? ticket) && passFor(ticket));
  core.on("will", (newest) => {
    will = newest;
    send();
  });
  // Firefox may cancel the core's listener, but then it runs the next one. This
  // one has the goodbye from `beforeunload`.
  globalThis.addEventListener?.("pagehide", send, { signal: core.closed });
}
