/* No two rights overlap, epochs only rise, and a scope with candidates gets a
 * leader (guarantees 22, 63 and 90). */
import { seconds, type TermRecord } from "../history.js";
import type { World } from "../world.js";
import type { Violations } from "./rule.js";

/** A running page must have aborted the signal. A paused one can't. */
export function stillLeads(
  { client, term, rightUntil }: TermRecord,
  now: number,
): boolean {
  const { tab } = client.page;
  return (
    !term.signal.aborted &&
    tab.state != "ended" &&
    (tab.responsive || rightUntil > now)
  );
}

export function checkNewTerm(
  { history, scheduler }: World,
  next: TermRecord,
): void {
  for (const former of history.terms) {
    if (
      former.scope == next.scope &&
      (former.client.page.judged || next.client.page.judged)
    ) {
      const details = `${next.client.name} follows ${former.client.name} in ${next.scope} at ${seconds(scheduler.now)}`;
      if (stillLeads(former, scheduler.now)) {
        history.fail("rights: two overlap", details);
      } else if (next.term.epoch < former.term.epoch) {
        history.fail("rights: an epoch goes back", details);
      }
    }
  }
}

export function* checkLeaders(world: World): Violations {
  const led = world.history.terms
    .filter((record) => stillLeads(record, world.scheduler.now))
    .map(({ scope }) => scope);
  for (const { page, group, inRoom, handle, name } of world.liveClients()) {
    const scopes = inRoom
      ? [group.name]
      : [group.name, `${group.name}/${handle.device}`];
    const vacant = scopes.find((scope) => !led.includes(scope));
    if (page.settings.leads && vacant) {
      yield ["rights: no tab leads", `${name} is a candidate for ${vacant}`];
    }
  }
}
