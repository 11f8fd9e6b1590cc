/* The least client around LocalTabs, for a simulated or real page. */
import { LocalTabs, type LocalKind } from "../../src/local/tabs.js";
import type { Leader, Message, Options } from "../../src/types.js";

export function elector(
  tab: string,
  options: Options = {},
  kind: LocalKind = "alone",
) {
  const end = new AbortController();
  const errors: unknown[] = [];
  const leaders: Leader[] = [];
  const messages: Message[] = [];
  const gaps: true[] = [];
  const owner = {
    options,
    device: "here",
    tab,
    closed: end.signal,
    changed: () => undefined,
    failed: (error: unknown) => errors.push(error),
    showLeader: (leader: Leader) => leaders.push(leader),
    missed: () => gaps.push(true),
    deliver: (message: Message) => messages.push(message),
  };
  const tabs = new LocalTabs(owner, kind);
  return { tabs, errors, leaders, messages, gaps, close: () => end.abort() };
}
