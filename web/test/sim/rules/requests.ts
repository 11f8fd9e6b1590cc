/* Only a holder handles a request to a role, and at most once (guarantee 107). */
import { describe } from "../history.js";
import type { Page } from "../page.js";
import type { RoleTerm } from "../role.js";
import type { World } from "../world.js";
import type { Violations } from "./rule.js";

/** Each term has its own handler, so the tab's gets no request to a role. */
export function checkHandler(
  { world, tab }: Page,
  value: unknown,
  record?: RoleTerm,
): void {
  const { history } = world;
  const request = history.roleRequests.find((one) => one.value == value);
  if (!request) {
    return;
  }
  const details = `${tab.name} handles ${value}`;
  if (request.handledBy) {
    history.fail("requests: one is handled twice", details);
  }
  if (!record?.term.right() || !request.role.addresses(request, record)) {
    history.fail("requests: a tab without the role handles one", details);
  }
  request.handledBy = record;
}

/** From `quietSince` on, there are no faults, and each asked role has a holder. */
export function* checkAnswers(
  { history }: World,
  quietSince: number,
): Violations {
  for (const { call, value, handledBy } of history.roleRequests) {
    if (call.outcome == "resolved") {
      if (call.result != handledBy?.state + value) {
        yield ["requests: an answer isn't the handler's", describe(call)];
      }
    } else if (call.outcome == "rejected" && handledBy && !call.maybeDone) {
      yield ["requests: a handled one counts as not done", describe(call)];
    } else if (call.at >= quietSince) {
      yield ["requests: a holder isn't reached", describe(call)];
    }
  }
}
