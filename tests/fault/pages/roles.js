// A client's use of named roles, for app.js. roles.py judges its records.
const RIGHT_MS = 500;

let terms = 0;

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
    term.respond((id) => {
      this.#note("handles", { ...names, id, holds: !term.signal.aborted });
      return id;
    });
    noteRight();
  }
}
