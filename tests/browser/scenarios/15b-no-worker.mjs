import { CONNECTS_MS, staysOut, succession } from "../succession.mjs";

const WAYS = [
  { title: "closed", leave: (page) => page.close() },
  {
    title: "killed",
    leave: (page) => page.kill(),
    after: (page) => void page.close(),
  },
  {
    title: "frozen",
    needs: "freeze",
    before: (_leader, another) => another.activate(),
    leave: (page) => page.freeze(),
    after: "stays out",
  },
];

/** Ends the device's first tab, which has the connection for all of them. */
async function hostGoes(stage, device, way) {
  const { samples, pages } = await succession(stage, {
    times: 1,
    page: { device, wired: true, options: { transports: ["tab"] } },
    ...way,
  });
  const { open } = await stage.lab.ask(`wires?device=${device}`);
  stage.expect(open === 1, `${device} has ${open} connections`);
  for (const page of pages) {
    await page.close();
  }
  return samples;
}

export default {
  title: "without SharedWorker: the leading tab is closed, killed or frozen",
  run: async (stage, { full }) => {
    const more = [];
    const ways = WAYS.filter(({ needs }) => !stage.lacks(needs));
    for (const { title, after, ...way } of ways) {
      const samples = [];
      for (let time = 0; time < (full ? 50 : 1); time++) {
        const name = `${title}-${time}`;
        const there = stage.as(`${stage.user}-${name}`);
        const stays = (page) => staysOut(there, page);
        samples.push(
          ...(await hostGoes(there, `no-worker-${name}`, {
            after: after === "stays out" ? stays : after,
            ...way,
          })),
        );
      }
      more.push({
        title: `without SharedWorker: the leading tab, which has the connection, is ${title}`,
        bound: CONNECTS_MS,
        samples,
      });
    }
    return { more };
  },
};
