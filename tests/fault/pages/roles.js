// A client's use of named roles, for app.js. roles.py judges its records.
const RIGHT_MS = 500;

/* With --slow-apps. A local lease must grow to fit its task. A relay's doesn't
 * grow, so that task fits from the start. */
const TASK_MS = { group: 500, device: 2500, local: 2500 };

let terms = 0;

/** Stops the page, as a long computation does. @param {number} ms */
export function block(ms) {
  // WebKit gives up on a long synchronous request.
  for (let left = ms; left > 0; left -= 4000) {
    const request = new XMLHttpRequest();
    request.open("GET", `/wait?ms=${Math.min(left, 4000)}`, false);
    request.send();
  }
}

export class Role {
  #client;
  #name;
  #note;
  #holds = false;

  /**
   * @param {string} name
   * @param {"group" | "device" | "local"} among "local": without a URL
   * @param {(what: string, fields: object) => void} note
   */
  constructor(client, name, among, note) {
    this.#client = client;
    this.#name = name;
    this.#note = (what, fields) => note(what, { among, ...fields });
    this.among = among;
    this.#note("contends");
    client.lead(
      name,
      (term) => this.#lead(term),
      among == "device" ? { per: "device" } : {},
    );
  }

  /** @param {string} id unique in the run */
  ask(id) {
    return this.#client.request({ role: this.#name }, id);
  }

  /** Offline, the cluster's answer would wait or fail. No rule needs it. */
  resign() {
    if (this.#holds) {
      this.#client.resign(this.#name).catch(() => {});
    }
  }

  #lead(term) {
    const names = { term: ++terms, epoch: term.epoch, local: !!term.local };
    // The clock is read first, so that a pause can only shorten the right.
    const noteRight = () => {
      const from_ms = Date.now();
      const right = term.right();
      if (right) {
        this.#note("right", { ...names, from_ms, until_ms: from_ms + right });
      }
    };
    const timer = setInterval(noteRight, RIGHT_MS);
    this.#holds = true;
    term.signal.addEventListener("abort", () => {
      clearInterval(timer);
      this.#holds = false;
      this.#note("right_ends", { ...names, until_ms: Date.now() });
    });
    noteRight();
    if (!globalThis.settings.isSlow || this.#finishesTask(term)) {
      term.respond((id) => {
        this.#note("handles", { ...names, id, holds: !term.signal.aborted });
        return id;
      });
    }
  }

  /** The task counts only if the term still has its right afterwards. */
  #finishesTask(term) {
    block(TASK_MS[this.among]);
    const isFinished = term.right() > 0;
    this.#note(isFinished ? "task_finished" : "task_lost");
    return isFinished;
  }
}
