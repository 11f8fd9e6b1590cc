/* @baton/socket.io, the server's side. */
import type { Namespace, Server, Socket } from "socket.io";

import { Resolver } from "../../../web/src/resolver.js";
import { signingSecret } from "../../node/src/secret.js";
import { signToken } from "../../node/src/sign.js";
import { Page, roomOf, type Setup } from "./page.js";
import { SCOPES } from "./tab-rights.js";
import { EVENT } from "./talk.js";
import type { Address, Baton, Io, Options, Role, Scope } from "./types.js";

export type * from "./types.js";

const QUIET_MS = 10_000;
const STALE = "STALE_EPOCH";

/** As a key, because signToken() refuses a text that looks like a file of keys. */
function sign(secret: string, namespace: string | undefined, user: string) {
  const k = signingSecret(secret).toString("base64url");
  return signToken({ keys: [{ alg: "HS256", k }] }, { user, namespace });
}

/** When a relay is gone, thousands of sockets have the same error. */
function logSeldom(): (error: unknown) => void {
  let next = 0;
  return (error) => {
    if (performance.now() >= next) {
      next = performance.now() + QUIET_MS;
      console.error("@baton/socket.io:", error);
    }
  };
}

function setupOf(options: Options<Socket>): Setup {
  const { user, secret, namespace, token, address, onError } = options;
  const relays = [options.relay].flat();
  const isUrl = (url: string) => /^(ws|http)s?:/.test(url) && URL.canParse(url);
  if (!relays.length || !relays.every(isUrl)) {
    throw new TypeError('attach() needs `relay`, such as "ws://HOST:PORT"');
  }
  if (typeof user != "function") {
    throw new TypeError("attach() needs `user`, a function of the socket");
  }
  if (token ? secret : !secret || typeof secret != "string") {
    throw new TypeError("attach() needs either `secret`, as text, or `token`");
  }
  return {
    relays: relays.map((url) => ({ url, resolver: new Resolver(url) })),
    user: async (socket) => nameOf((await user(socket)) ?? ""),
    token: token ?? ((name) => sign(secret!, namespace, name)),
    address: address ?? ((socket) => socket.handshake.address),
    failed: onError ?? logSeldom(),
  };
}

/** As "[object Object]", all users would be one. */
function nameOf(user: unknown): string {
  if (typeof user != "string" && !Number.isSafeInteger(user)) {
    throw new TypeError(`a user is text or a whole number, not ${typeof user}`);
  }
  return String(user);
}

function checked(scope: Scope | Role): Scope | Role {
  if (
    typeof scope == "string" ? !SCOPES.includes(scope) : !isRole(scope?.role)
  ) {
    throw new TypeError(
      `a scope is "user", "device" or { role: NAME }, not ${JSON.stringify(scope)}`,
    );
  }
  return scope;
}

const isRole = (name: unknown): boolean =>
  typeof name == "string" && !/^(|user|device|room|leader|backup)$/.test(name);

function addressOf(of?: string | Address): Address {
  const address: Address = of && typeof of == "object" ? of : { device: of };
  if (address.role !== undefined) {
    checked({ role: address.role });
  }
  return address;
}

/**
 * Lets the sockets of a Socket.IO server or namespace take part in Baton's
 * leader elections. Call it on every server instance.
 */
export function attach<S extends object, To>(
  io: Io<S, To>,
  options: Options<S>,
): Baton<S, To> {
  const setup = setupOf(options as unknown as Options<Socket>);
  const given = io as unknown as Server | Namespace;
  const namespace = "of" in given ? given.of("/") : given;
  const pages = new WeakMap<object, Page>();

  const adopt = (socket: Socket) => {
    // The app's middlewares could delay, reorder or refuse the frames. So they
    // are taken before those, and kept from the later ones.
    socket.prependAny((event: unknown, message: unknown, ack: unknown) => {
      if (event === EVENT && socket.connected) {
        if (!pages.has(socket)) {
          pages.set(socket, new Page(socket, setup));
        }
        pages.get(socket)!.hear(message);
        if (typeof ack == "function") {
          ack(); // with the option `retries`, the page waits for it
        }
      }
    });
    socket.use(([event], next) => event === EVENT || next());
  };
  namespace.sockets.forEach(adopt);
  namespace.prependListener("connect", adopt);

  const leads = (socket: S, scope: Scope | Role = "user") =>
    pages.get(socket)?.term(checked(scope));
  return {
    leads,
    toLeader: (user, of) => io.to(roomOf(nameOf(user), addressOf(of))),
    fence(socket, events, scope = "user") {
      const fenced = new Set([events].flat());
      checked(scope);
      const holder =
        typeof scope == "string" ? `${scope}'s leader` : `role ${scope.role}`;
      return ([event, epoch, ...rest], next) => {
        const term = leads(socket, scope);
        if (!fenced.has(String(event)) || (term && term.epoch === epoch)) {
          next();
          return;
        }
        const role = pages
          .get(socket)
          ?.roles()
          .find((role) => pages.get(socket)?.term({ role })?.epoch === epoch);
        const hint = role
          ? `. This epoch belongs to another role: pass { role: ${JSON.stringify(role)} } to fence()`
          : "";
        const message = `${event} needs the current epoch of the ${holder} as its first argument${hint}`;
        const ack = [epoch, ...rest].at(-1);
        if (typeof ack == "function") {
          ack({ error: STALE, message });
        }
        next(Object.assign(new Error(message), { status: STALE }));
      };
    },
  };
}
