// A TCP proxy that acts as a slow or stalled network link. Unlike DevTools'
// throttling, it also affects workers and WebSockets.
import { once } from "node:events";
import net from "node:net";

import { pause } from "../../examples/kit/wait.mjs";

const PACKET_BYTES = 1460;

/**
 * The link's connections share each direction's rate, and its buffer has no
 * limit. The returned link has the fields of `speed`, which may be changed.
 * While its `ignoresNew` is set, new connections get no answer. `chunks` counts
 * the pieces of data in both directions.
 * @param {number} port
 * @param {{rtt_ms?: number, kbits?: number, jitter_ms?: number, handshakes?: number}} [speed]
 *   a round trip takes up to `jitter_ms` longer; a new connection costs
 *   `handshakes` round trips, which is 1 for TCP and 2 with TLS
 * @param {(data: Buffer) => void} [sent] sees the data from clients
 */
export async function startLink(port, speed = {}, sent = () => {}) {
  const link = {
    rtt_ms: 0,
    kbits: Infinity,
    jitter_ms: 0,
    handshakes: 1,
    ...speed,
    ignoresNew: false,
    chunks: 0,
  };
  const free = { up: 0, down: 0 };
  const sockets = new Set();
  const keep = (socket) => sockets.add(socket.on("error", () => {}));
  let held, release;
  function pass(from, to, way, opens, dialled) {
    let last = dialled;
    from.on("close", () => last.then(() => held).then(() => to.end()));
    from.on("data", (data) => {
      const rtt_ms = link.rtt_ms + Math.random() * link.jitter_ms;
      const bytes = link.kbits < Infinity ? PACKET_BYTES : data.length;
      link.chunks++;
      for (let at = 0; at < data.length; at += bytes) {
        const packet = data.subarray(at, at + bytes);
        free[way] =
          Math.max(free[way], Date.now()) + (packet.length * 8) / link.kbits;
        const due = Math.max(free[way], opens) + rtt_ms / 2;
        const delay = due > Date.now() && pause(due - Date.now());
        last = last
          .then(() => delay)
          .then(() => held)
          .then(() => to.write(packet));
      }
    });
  }
  const server = net.createServer({ noDelay: true }, (near) => {
    keep(near);
    if (link.ignoresNew) {
      return;
    }
    const far = new net.Socket().setNoDelay();
    keep(far);
    const handshakes_ms = link.handshakes * link.rtt_ms;
    const dialled = pause(handshakes_ms).then(
      () => far.destroyed || far.connect(port, "127.0.0.1"),
    );
    pass(near, far, "up", Date.now() + handshakes_ms, dialled);
    pass(far, near, "down", 0, dialled);
    near.on("data", sent);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  link.port = server.address().port;
  /** Queues another program's upload. Resolves when it has left. */
  link.upload = (bytes) => {
    free.up = Math.max(free.up, Date.now()) + (bytes * 8) / link.kbits;
    return pause(free.up - Date.now());
  };
  /** Buffers all data until hold(false), without an error at either end. */
  link.hold = (on) => {
    if (on) {
      held ??= new Promise((done) => (release = done));
    } else {
      held = undefined;
      release?.();
    }
  };
  link.stop = () => {
    server.close();
    sockets.forEach((socket) => socket.destroy());
  };
  return link;
}
