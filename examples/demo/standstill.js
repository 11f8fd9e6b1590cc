// A page can't freeze itself. So a demo tab holds back all its timers,
// including those of the library.
const held = new Map();
let still = false;

for (const kind of ["Timeout", "Interval"]) {
  const set = globalThis[`set${kind}`];
  const clear = globalThis[`clear${kind}`];
  globalThis[`set${kind}`] = (act, ms, ...data) => {
    const id = set(() => whenAwake(() => act(...data), id), ms);
    return id;
  };
  globalThis[`clear${kind}`] = (id) => {
    held.delete(id);
    clear(id);
  };
}

/**
 * Runs `act` now, or when the page wakes up; of several with the same `id`,
 * only the last.
 */
function whenAwake(act, id) {
  if (still) {
    held.set(id, act);
  } else {
    act();
  }
}

/**
 * Like a browser that freezes a hidden tab: after the event, nothing in it
 * runs.
 */
export function freeze() {
  document.dispatchEvent(new Event("freeze"));
  still = true;
}

export function wakeUp() {
  still = false;
  document.dispatchEvent(new Event("resume"));
  for (const [id, act] of held) {
    held.delete(id);
    act();
  }
}
