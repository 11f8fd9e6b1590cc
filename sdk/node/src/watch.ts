import { BatonError } from "./errors.js";
import type { Refusal, Route } from "./route.js";
import type { Change, WatchOptions } from "./types.js";
import { decode } from "./wire.js";

/** A relay refuses a stream within 6 s, which the patience covers. It sends a line each second. */
const SILENCE = { waitMs: 5000, nextMs: 5000 };

type Said = Change | (Refusal & { type: "end" });

const fieldsOf = (block: string): { id?: string; data?: string } =>
  Object.fromEntries(block.split("\n").map((line) => line.split(/: (.*)/s)));

/** Yields the fields of each complete block. */
async function* blocks(pieces: AsyncIterable<string>) {
  let rest = "";
  for await (const piece of pieces) {
    const texts = (rest + piece).split("\n\n");
    rest = texts.pop()!;
    yield* texts.map(fieldsOf);
  }
}

export async function* watch(route: Route, options: WatchOptions) {
  const { users = [], rooms = [], types = [], after = "" } = options;
  const query = new URLSearchParams();
  users.forEach((user) => query.append("user", user));
  rooms.forEach((room) => query.append("room", room));
  if (types.length) {
    query.set("types", types.join());
  }
  for (let id = after; ;) {
    const headers = id ? { "Last-Event-ID": id } : {};
    const pieces = route.stream(`/v1/watch?${query}`, { ...SILENCE, headers });
    try {
      for await (const block of blocks(pieces)) {
        const event = decode<Said>(block.data ?? "null");
        if (block.data && !event) {
          throw route.failure("an event is no JSON");
        }
        if (event?.type == "end") {
          throw new BatonError(event.error, event.message, event.code);
        }
        id = block.id ?? id;
        if (event) {
          route.succeeded();
          route.signal?.throwIfAborted();
          yield { ...event, id };
        }
      }
      throw route.failure("the stream has ended");
    } catch (error) {
      await route.retry(error);
    }
  }
}
