/* One run: the plan's steps, the end of all faults, and the verdict. */
import type { History } from "./history.js";
import type { Library } from "./library.js";
import type { Step } from "./plan.js";
import { Random } from "./random.js";
import { SLOW_START_MS } from "./role.js";
import { checkActivities } from "./rules/activities.js";
import {
  checkCallsEnded,
  checkRejections,
  checkStatuses,
} from "./rules/calls.js";
import { checkClaims, checkLocalState } from "./rules/local.js";
import {
  checkArrivals,
  checkDeliveries,
  checkLatest,
} from "./rules/messages.js";
import { checkAnswers } from "./rules/requests.js";
import { checkLeaders } from "./rules/rights.js";
import { checkHolders, checkTasks, watchVacancies } from "./rules/roles.js";
import type { Rule } from "./rules/rule.js";
import {
  checkAppends,
  checkConvergence,
  checkSavedAppends,
  checkSavedWrites,
  checkWriteEffects,
} from "./rules/writes.js";
import { Scheduler, type Log } from "./scheduler.js";
import { World, type Traits } from "./world.js";

/* Guarantee 90: calls succeed 30 s after the last fault, and 15 s later for a
 * relay that stays broken. */
const PROGRESS_MS = 45_000;
/* Each tab may lose a few attempts, and may have resigned before. */
const TASKS_MS = 120_000;
/* Long enough for a lost session and an offline device to show. */
const QUIET_MS = 6000;
const POLL_MS = 1000;

export interface Run extends Traits {
  seed: number;
  plan: Step[];
  library: Library;
  released?: Library;
  logger?: (scheduler: Scheduler) => Log;
}

async function perform(world: World, step: Step): Promise<void> {
  const { scheduler, profiles } = world;
  await ("ms" in step.wait
    ? scheduler.sleep(step.wait.ms)
    : scheduler.skipTasks(step.wait.tasks));
  const profile = profiles[step.browser % profiles.length];
  const pages = world
    .pagesOf(profile)
    .filter(({ tab }) => tab.responsive && !tab.leaving);
  step.act({
    world,
    profile,
    page: pages[step.page % pages.length],
    random: new Random(step.seed),
  });
}

function judge(world: World, rules: Rule[]): void {
  for (const rule of rules) {
    for (const [kind, details] of rule(world)) {
      world.history.fail(kind, details);
    }
  }
}

/** Gives the library the promised time to satisfy the rules. */
async function eventually(
  world: World,
  rules: Rule[],
  withinMs = PROGRESS_MS,
): Promise<void> {
  const { scheduler } = world;
  const deadline = scheduler.now + withinMs;
  for (let ms = POLL_MS; scheduler.now < deadline; ms *= 1.5) {
    await scheduler.sleep(Math.min(ms, deadline - scheduler.now + 1));
    if (rules.every((rule) => rule(world).next().done)) {
      return;
    }
  }
  judge(world, rules);
}

/** Opens a page wherever stored writes and kept messages would wait for one. */
function revisit(world: World, random: Random): void {
  const live = world.liveClients();
  const deserted = world.history.clients.filter(
    (client) =>
      !client.removed && !live.some((other) => other.sharesStorageWith(client)),
  );
  for (const profile of world.profiles) {
    for (const user of profile.users) {
      if (
        deserted.some(
          ({ page }) => page.profile == profile && page.settings.user == user,
        )
      ) {
        world.open(profile, random, {
          user,
          leads: false,
          joins: world.hasRoom,
          setupMs: 0,
          ...(world.hasRoles && { local: "also", roles: [] }),
        });
      }
    }
  }
}

/** Each client that says `online` has to prove it. */
function probe(world: World): void {
  for (const client of world.liveClients().filter(({ online }) => online)) {
    client.page.tab.post(() => {
      client.send("all", true);
      client.write("set", "probe");
    });
  }
  for (const role of world.history.roles.filter(({ client }) => client.live)) {
    for (const to of role.targets().filter((to) => role.holderAt(to))) {
      role.client.page.tab.post(() => role.ask(to));
    }
  }
}

async function script(
  world: World,
  plan: Step[],
  random: Random,
): Promise<void> {
  const { scheduler } = world;
  const announce = (text: string) => scheduler.log?.("fault", "run", text);
  for (const step of plan) {
    await perform(world, step);
  }
  await scheduler.sleep(Math.max(0, world.healedAt - scheduler.now) + 1);
  world.profiles.forEach(
    (profile) => profile.releasedShare && world.upgrade(profile, random),
  );
  announce("the faults are over");
  await scheduler.sleep(QUIET_MS);
  if (world.traits.hasSlowApps) {
    await eventually(world, [checkTasks], TASKS_MS);
    world.startsSlowly = false;
    await scheduler.sleep(SLOW_START_MS + QUIET_MS);
  }
  await eventually(world, [
    checkCallsEnded,
    checkStatuses,
    checkActivities,
    checkLeaders,
    checkHolders,
  ]);

  announce("each user returns to each browser");
  revisit(world, random);
  await eventually(world, [
    checkCallsEnded,
    checkSavedWrites,
    checkSavedAppends,
    checkArrivals,
  ]);

  announce("each client sends and writes");
  const probedAt = scheduler.now;
  probe(world);
  await eventually(world, [
    checkCallsEnded,
    checkStatuses,
    checkArrivals,
    checkConvergence,
    checkLocalState,
    checkActivities,
  ]);
  judge(world, [
    checkDeliveries,
    checkLatest,
    checkWriteEffects,
    checkAppends,
    checkRejections,
    checkClaims,
    () => checkAnswers(world, probedAt),
  ]);
}

function poll(world: World): void {
  world.history.clients.forEach((client) => client.poll());
  world.scheduler.after(POLL_MS, () => poll(world));
}

function recordUncaught(
  { scheduler, history, profiles, released }: World,
  error: unknown,
): void {
  const { actor } = scheduler;
  const isReleased =
    history.pages.some(({ tab, judged }) => tab.name == actor && !judged) ||
    profiles.some(({ browser }) =>
      browser.workers.some(
        ({ name, url }) => name == actor && url == released?.url,
      ),
    );
  const stack = (error as Error | undefined)?.stack ?? String(error);
  scheduler.log?.("app", actor, "uncaught:", stack);
  if (!isReleased) {
    history.fail(
      `uncaught: ${String(error).replace(/\d+/g, "N").slice(0, 80)}`,
      `in ${actor || "the simulation"}: ${stack}`,
    );
  }
}

/** Only one run can be under way in a process. */
export async function simulate({
  seed,
  plan,
  library,
  released,
  logger,
  ...traits
}: Run): Promise<History> {
  const random = new Random(seed);
  const scheduler = new Scheduler(new Random(random.uint32()));
  scheduler.log = logger?.(scheduler);
  const world = new World(scheduler, random, library, released, traits);
  const uncaught = (error: unknown) => recordUncaught(world, error);
  process.on("unhandledRejection", uncaught).on("uncaughtException", uncaught);
  try {
    poll(world);
    if (traits.hasRoles) {
      watchVacancies(world);
    }
    if (!(await scheduler.run(script(world, plan, random)))) {
      world.history.fail(
        "ends: the library spins",
        `${scheduler.tasksRun} tasks have run`,
      );
    }
  } finally {
    process
      .off("unhandledRejection", uncaught)
      .off("uncaughtException", uncaught);
  }
  return world.history;
}

/** Returns the run without the steps that a failure of this kind doesn't need. */
export async function shrink(run: Run, kind: string): Promise<Run> {
  let shortest = run;
  for (let i = run.plan.length - 1; i >= 0; i--) {
    const { plan } = shortest;
    const pause = { ...plan[i], name: "wait", act: () => undefined };
    const attempts = [
      plan.toSpliced(i, 1),
      ...(plan[i].name == "wait" ? [] : [plan.with(i, pause)]),
    ];
    for (const attempt of attempts) {
      const { failures } = await simulate({
        ...run,
        plan: attempt,
        logger: undefined,
      });
      if (failures.some((failure) => failure.kind == kind)) {
        shortest = { ...run, plan: attempt };
        break;
      }
    }
  }
  return shortest == run ? run : shrink(shortest, kind);
}
