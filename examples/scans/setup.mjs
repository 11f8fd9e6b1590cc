// Starts the example's programs, and gives them work.
const LOOK_MS = 5000;

/** Starts `n` processes of a program. Returns them by their devices' names. */
export function spawn(site, program, n) {
  const names = Array.from({ length: n }, (_, at) => `${program}-${at}`);
  return new Map(
    names.map((name) => [name, site.spawn(`${program}.mjs`, [name])]),
  );
}

/** Returns jobs of which each 10th is urgent, and each 50th fails. */
export function batch(n, takes) {
  return Array.from({ length: n }, (_, at) => ({
    target: at % 50 === 49 ? "no address" : `https://host-${at}.example/`,
    priority: at % 10 === 0 ? 1 : 0,
    takes: takes(at),
  }));
}

export function submit(site, jobs) {
  const body = JSON.stringify({ jobs });
  return fetch(`${site.env.APP_URL}api/submit`, { method: "POST", body });
}

export async function start(site) {
  spawn(site, "scheduler", 2);
  for (const [name, { pid }] of spawn(site, "worker", 6)) {
    console.log(`${name} has the pid ${pid}`);
  }
  console.log(`Kill some, and watch ${site.env.APP_URL}api/metrics`);
  const takes = () => 10 + 100 * Math.random() ** 3;
  let submitted = 0;
  const more = async () => {
    if (site.backend.results.length < submitted) {
      return;
    }
    submitted += 1200;
    await submit(site, batch(1200, takes));
    console.log("1,200 jobs are submitted");
  };
  const pool = (await site.connect()).state("pool");
  pool.subscribe("slots", (slots = 1) => {
    const done = site.backend.results.length;
    console.log(`${done} jobs are done; slots: ${slots}`);
  });
  const timer = setInterval(more, LOOK_MS);
  site.atEnd(() => clearInterval(timer));
  await more();
}
