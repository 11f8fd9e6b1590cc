/* Sends a connection the changes of its group: views, kept messages and keys.
 * After relay/hub/presence/hub_view.c, and hub_kept.c, hub_copies.c and hub_catchup.c. */
import { START_MS } from "../scheduler.js";
import { STREAM } from "./cluster.js";
import type { Connection } from "./connection.js";
import {
  FEATURE_ROLES,
  type Cursor,
  type TabHello,
  type Uint64,
} from "./frames.js";
import {
  deliveryOf,
  isForDevice,
  receiversAt,
  type Message,
} from "./messages.js";

/* Few, so that updates have several parts. */
const KEYS_PER_PART = 3;

interface RoleView {
  name: string;
  device: string;
  tab: string;
  epoch: number;
  is_role: boolean;
  per_device: boolean;
}

export class Feed {
  /** The views that the client has, as JSON by device. */
  #devices?: Map<string, string>;
  #leaderEpoch?: number;
  readonly #roles = new Map<string, RoleView>();
  /** The client's place in the kept messages. */
  #cursor: number;
  #kept: "unstarted" | "recovering" | "current" = "unstarted";
  readonly #copies = new Set<Uint64>();
  #subscription?: { since: number; answered: boolean };

  constructor(
    readonly connection: Connection,
    readonly hello: TabHello,
  ) {
    this.#cursor =
      hello.kept?.stream == STREAM ? hello.kept.revision : this.#revision;
  }

  get #revision(): number {
    return this.connection.group.cluster.revision;
  }

  subscribe({ stream, revision }: Cursor): void {
    this.#subscription = {
      since: stream == STREAM ? revision : 0,
      answered: false,
    };
    this.connection.refreshSoon();
  }

  refresh(): void {
    this.#sendView();
    if (this.#kept == "unstarted") {
      const stream = this.hello.kept?.stream;
      this.#kept = stream == STREAM ? "recovering" : "current";
      this.#sendCursor({
        gap: !!stream && stream != STREAM,
        current: stream != STREAM,
      });
    }
    if (this.connection.tabs.pages.length) {
      this.#sendMessages();
    }
    this.#sendKeys();
  }

  /** Sends an early copy, unless it would pass an earlier message of its sender. */
  offerCopy(
    message: Message,
    previous: Message | undefined,
    after: number,
  ): void {
    const { connection } = this;
    const isNext = previous
      ? this.#copies.has(previous.send.id)
      : this.#cursor >= after;
    if (
      isNext &&
      connection.tabs.pages.length &&
      !this.#copies.has(message.send.id)
    ) {
      this.#copies.add(message.send.id);
      const receivers = receiversAt(connection, message);
      if (receivers.length) {
        connection.send(deliveryOf(message, receivers, { keep: true }));
      }
    }
  }

  /** A new tab needs the copies from the first one on. */
  forgetCopies(): void {
    this.#copies.clear();
  }

  #sendView(): void {
    const { presence, election } = this.connection.group;
    const known = this.#devices;
    const views = presence.views();
    const current = new Map(
      views.map((view) => [view.device, JSON.stringify(view)]),
    );
    const gone = [...(known?.keys() ?? [])].filter(
      (device) => !current.has(device),
    );
    const devices = [
      ...views.filter(
        ({ device }) => known?.get(device) != current.get(device),
      ),
      ...gone.map((device) => ({
        device,
        mask: 1,
        presence: "PRESENCE_OFFLINE",
      })),
    ];
    const { holder, epoch } = election.baton("LEVEL_GROUP");
    const leader = epoch != this.#leaderEpoch && {
      device: holder?.device,
      tab: holder?.tab.open.name,
      session: holder?.id,
      epoch,
    };
    this.#devices = current;
    this.#leaderEpoch = epoch;
    const roles =
      this.hello.features & FEATURE_ROLES ? this.#changedRoles() : [];
    if (devices.length || leader || roles.length) {
      const recovered = !!known || this.hello.stream == STREAM;
      this.connection.send({
        view: {
          stream: STREAM,
          revision: this.#revision,
          whole: !known,
          recovered,
          devices,
          leader,
          roles,
        },
      });
    }
  }

  #changedRoles(): RoleView[] {
    const changed: RoleView[] = [];
    for (const [key, slot] of this.connection.group.slots) {
      const { holder, epoch } = slot.baton("LEVEL_DEVICE");
      const known = this.#roles.get(key);
      if (holder && epoch != known?.epoch) {
        const { slot, name: tab, is_role, per_device } = holder.tab.open;
        const name = slot.replace(/\/0$/, "");
        const view = {
          name,
          device: holder.device,
          tab,
          epoch,
          is_role,
          per_device,
        };
        this.#roles.set(key, view);
        changed.push(view);
      } else if (!holder && known) {
        const device = known.per_device ? known.device : "";
        this.#roles.delete(key);
        changed.push({ ...known, device, tab: "", epoch: 0 });
      }
    }
    return changed;
  }

  #sendCursor(flags: { gap?: boolean; current?: boolean }): void {
    if (this.hello.kept) {
      this.connection.send({
        kept: { stream: STREAM, revision: this.#cursor, ...flags },
      });
    }
  }

  #sendMessages(): void {
    const { connection } = this;
    const { messages, dropped } = connection.group.data;
    const recovered = this.#kept == "recovering";
    const since = Math.max(this.#cursor, dropped);
    if (this.#cursor < dropped) {
      this.#sendCursor({ gap: true });
    }
    let skipped = false;
    for (const message of messages.filter(({ revision }) => revision > since)) {
      const receivers = receiversAt(connection, message);
      skipped =
        !receivers.length &&
        (!isForDevice(message, connection) ||
          message.from.device == connection.device);
      if (!skipped) {
        connection.send(
          deliveryOf(message, receivers, {
            revision: message.revision,
            recovered,
          }),
        );
      }
    }
    this.#cursor = this.#revision;
    this.#kept = "current";
    if (skipped || recovered) {
      this.#sendCursor({ current: recovered });
    }
  }

  #sendKeys(): void {
    const { group, scheduler } = this.connection;
    const { since = Infinity, answered = true } = this.#subscription ?? {};
    if (answered && (group.data.versions.at(-1)?.revision ?? 0) <= since) {
      return;
    }
    const changed = group.data
      .latest()
      .filter(({ revision }) => revision > since);
    for (let first = true; first || changed.length; first = false) {
      const keys = changed.splice(0, KEYS_PER_PART);
      const start = first && { first, since, whole: !since };
      const end = !changed.length && {
        revision: this.#revision,
        wall_ms: START_MS + scheduler.now,
      };
      this.connection.send({
        shared: { stream: STREAM, keys, ...start, ...end },
      });
    }
    this.#subscription = { since: this.#revision, answered: true };
  }
}
