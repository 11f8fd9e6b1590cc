// Socket.IO servers and pages in the test's process. Each ends with its test.
import { once } from "node:events";
import http from "node:http";

import { attach } from "@baton/socket.io";
import { connect } from "@baton/socket.io/client";
import { Server } from "socket.io";
import { io as dial } from "socket.io-client";

import { eventually } from "../../../examples/kit/wait.mjs";
import { startLink } from "../../../tests/browser/link.mjs";

export { eventually };

const EVENT = "baton:tunnel";

export async function listen(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server.address().port;
}

/** The app's login takes a socket's user from `auth`. */
export async function serve(t, options, settings = {}) {
  const server = http.createServer();
  const io = new Server(server, settings);
  const errors = [];
  const baton = attach(io, {
    user: (socket) => socket.handshake.auth.user,
    onError: (error) => errors.push(error),
    ...options,
  });
  t.after(() => {
    void io.close();
    server.closeAllConnections();
  });
  return { io, baton, errors, port: await listen(server) };
}

/** A way to `app` that can hold all data back, without an error at either end. */
export async function cable(t, app) {
  const { port, hold, stop } = await startLink(app.port);
  t.after(stop);
  return { ...app, hold, port };
}

export function socketTo(t, app, user, settings = {}) {
  const socket = dial(`http://127.0.0.1:${app.port}`, {
    auth: { user },
    forceNew: true,
    transports: ["websocket"],
    reconnectionDelay: 50,
    ...settings,
  });
  t.after(() => socket.disconnect());
  return socket;
}

/** A page that wants to lead both scopes. `terms` has its last term of each. */
export async function open(t, app, user, { device, began, ...settings } = {}) {
  const socket = socketTo(t, app, user, settings);
  const client = await connect(socket, { device });
  t.after(() => client.close());
  const page = { socket, client, terms: {}, states: [], heard: [] };
  client.on("status", ({ state }) => page.states.push(state));
  socket.on("ring", (what) => page.heard.push(what));
  for (const scope of ["device", "user"]) {
    client.lead(scope, (term) => {
      page.terms[scope] = term;
      began?.(term);
    });
  }
  /** The server's socket for this page. */
  page.far = () => app.io.sockets.sockets.get(socket.id);
  /** Returns the term, once the page and its server agree on it. */
  page.leads = (scope = "user") =>
    eventually(`a page of ${user} leads its ${scope}`, () => {
      const term = page.terms[scope];
      const known = app.baton.leads(page.far(), scope);
      return term?.right() && known?.epoch === term.epoch && term;
    });
  return page;
}

/** A page without the library. `got` has the server's messages. */
export function bare(t, app, user, settings) {
  const socket = socketTo(t, app, user, settings);
  const got = [];
  socket.on(EVENT, (message) => got.push(message));
  const tell = (message) => socket.emit(EVENT, message);
  const next = (op, id) =>
    eventually(`${op} of ${id}`, () =>
      got.find((one) => one.op === op && one.id === id),
    );
  return {
    socket,
    got,
    tell,
    next,
    async open(id) {
      tell({ op: "open", id, user });
      await next("open", id);
    },
    send: (id, n, bytes) =>
      tell({ op: "frame", id, n, data: Buffer.from(bytes).toString("base64") }),
  };
}
