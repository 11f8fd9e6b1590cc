/* Only the compiler checks this file. */
import {
  connect,
  type Baton,
  type BatonError,
  type Changes,
  type Room,
  type SlotTerm,
  type Term,
} from "../../src/index.js";
import type { BatonPanel } from "../../src/panel.js";
import {
  useBaton,
  useLeader,
  useMessages,
  usePresence,
  useRoom,
  useSharedState,
} from "../../src/react.js";

interface Chat {
  text: string;
}
interface Cursor {
  line: number;
}

declare function expect<T>(value: T): void;

export async function typed(panel: BatonPanel): Promise<void> {
  const baton = await connect<Chat, Cursor>("/ws", {
    token: () => localStorage.getItem("token"),
  });
  panel.baton = baton;
  baton.on("message", ({ data }) => expect<Chat>(data));
  baton.on("presence", ({ devices }) =>
    expect<Cursor | "">(devices[0].activity),
  );
  baton.lead<Cursor>("user", (term) =>
    baton.send("all", { text: `${term.state?.line}` }, term),
  );
  baton.lead<Cursor>("sync", (term) => term.state?.line, { per: "device" });
  baton.on("leader", ({ scope, role }) => {
    expect<"device" | "user">(scope);
    expect(role == "sync");
  });
  await baton.send("all", new Blob());
  await baton.update({ activity: null });
  // @ts-expect-error: it's no Chat
  await baton.send("all", { line: 1 });
  const room = await baton.join<Cursor, Chat>("board");
  room.lead("host", (term) => room.send({ role: "scribe" }, { line: 1 }, term));
  room.lead<Cursor>("host", (term) => term.state?.line, { priority: 5 });
  room.on("message", ({ data }) => expect<Cursor>(data));
  // @ts-expect-error: it's no Chat
  await room.update({ activity: { line: 1 } });
}

export function useTyped(): void {
  const { baton } = useBaton<Chat, Cursor>("/ws");
  const { room } = useRoom<Cursor, Chat>(baton, "board");
  useMessages(baton, ({ data }) => expect<Chat>(data));
  useMessages(room, ({ data, user }) => expect<[Cursor, string]>([data, user]));
  useMessages<Chat>(useBaton("/ws").baton, ({ data }) => expect<Chat>(data));
  useLeader<Cursor>(baton, "user", ({ state }) => state?.line);
  useLeader<Cursor>(room, ({ state }) => state?.line);
  useSharedState(room, "doc", "title", "");
  expect<Cursor | "">(usePresence(baton)[0].activity);
  expect<Chat | "">(usePresence(room)[0].devices[0].activity);
}

export async function untyped(
  baton: Awaited<ReturnType<typeof connect>>,
  room: Awaited<ReturnType<Baton["join"]>>,
  changes: Changes,
  status: string,
): Promise<void> {
  expect<[Baton, Room]>([baton, room]);
  expect<string | undefined>(changes.activity);
  expect<string>(usePresence(baton)[0].activity);
  expect<BatonError>(Object.assign(new Error(), { status }));
  expect<Partial<Baton>>({
    join: async () => room,
    update: async (given: Changes) => expect(given),
  });
  expect<Partial<Room>>({ lead: (run: (term: Term) => unknown) => () => run });
  baton.lead("user", (term) => (term.state = 1));
  await baton.update({ activity: { line: 1 } });
}

export function handWritten(
  baton: Baton,
  room: Room,
  signal: AbortSignal,
): void {
  const rest = { epoch: 1, signal, state: 1, right: () => 1, async ready() {} };
  const term: Term = { ...rest, scope: "user" };
  const slot: SlotTerm = { ...rest, scope: "upload", slot: 0 };
  void baton.send("all", 1, term);
  void baton.state("doc").set("a", 1, { term: slot });
  baton.lead("user", (given: Term<Cursor>) => given.state?.line);
  room.lead((given: Term<Cursor>) => given.state?.line);
  baton.lead("user", (given) => given.respond(() => expect<Term>(given)));
  baton.lead("a", (given) => given.respond(() => given.slot), { slots: 1 });
  room.lead((given) => given.respond(() => 1));
  room.lead<Cursor>((given) => given.respond(() => given.state?.line));
  useLeader(room, (given) => given.respond(() => 1));
}
