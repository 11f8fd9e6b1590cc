// After an ordinary close, TCP goes on sending, and could deliver an abandoned
// write after later ones. A reset drops the unsent bytes.
import type { ClientRequest } from "node:http";
import type { Socket } from "node:net";

/** Node's handle of a socket. With TLS, its parent is the handle for TCP. */
interface Handle {
  _parent?: Handle;
  close: unknown;
  reset?: unknown;
}

/** Ends a request, and resets its connection. */
export function reset(request: ClientRequest, why: string): void {
  // resetAndDestroy() does the same, but refuses a socket with TLS.
  const socket: (Socket & { _handle?: Handle }) | null = request.socket;
  const tcp = socket?._handle?._parent ?? socket?._handle;
  // A finished request has returned its socket to the pool.
  if (tcp?.reset && !request.destroyed && socket?.readyState == "open") {
    tcp.close = tcp.reset;
  }
  request.destroy(new Error(why));
}
