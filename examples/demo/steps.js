// The guided steps. An action gets the World, with all faults undone, and a
// Trial of guide.js. It returns its headline: a time and that time's meaning.
import { DRAINED, FULL, machineName, userName } from "./world.js";

const COLOURS = {
  Indigo: "#4f55d6",
  Teal: "#0b7f86",
  Rose: "#c93a63",
  Violet: "#8445c9",
};

const NEEDS_CLUSTER =
  "This needs three nodes and two relays, and you run one of each. " +
  'Stop Baton, start it with "baton dev --nodes 3", and reload this page.';

const message = (text) => ({ id: crypto.randomUUID(), text });

/** Notes the next leader and its first write. Returns the time of the first. */
async function succession(world, trial) {
  const old = world.leader;
  const writes = new Map(
    world.devices.flatMap(({ tabs }) => tabs.map((t) => [t, t.state.accepted])),
  );
  let next;
  const ms = await trial.when(
    "the next leader",
    () => (next = world.leader) && next !== old,
    () => `${next.title} leads, with epoch ${next.state.user}.`,
  );
  await trial.when(
    "its first write",
    () => next.state.accepted > writes.get(next),
    () => "The backend accepts its first write.",
  );
  return ms;
}

/** Starts the clock, runs `fault` on the leader, and times its successor. */
async function replace(world, trial, what, fault) {
  const { leader } = world;
  await trial.start(what(leader));
  const [ms] = await Promise.all([succession(world, trial), fault(leader)]);
  return [ms, "until another tab led"];
}

/** Notes when the leader's term ends. */
function stopping(trial, leader, text) {
  const hasStopped = () => !leader.state.user;
  return trial.when("the leader to stop", hasStopped, () => text);
}

/** Notes for each device when `has` is true. Returns the last time. */
async function arrival(trial, devices, has, text) {
  const times = devices.map((device) =>
    trial.when(
      `the ${device.name}`,
      () => has(device),
      () => `The ${device.name} ${text}.`,
    ),
  );
  return Math.max(...(await Promise.all(times)));
}

/** Returns a function that logs whether the leader has stopped since now. */
function survival({ leader }, trial) {
  const { stops, title } = leader;
  return () =>
    trial.remark(
      leader.stops === stops
        ? `${title} never stopped leading.`
        : `${title} had to stop meanwhile, to be safe.`,
    );
}

const shows = (colour) => (device) => device.front.state.colour === colour;
const has = (sent) => (device) => device.message?.id === sent.id;

function close(world, trial) {
  const what = ({ title }) => `${title} closes.`;
  return replace(world, trial, what, (leader) => leader.close());
}

function crash(world, trial) {
  const what = ({ title }) => `${title} crashes, without a goodbye.`;
  return replace(world, trial, what, (leader) => leader.crash());
}

async function freeze(world, trial) {
  const { leader } = world;
  const { fenced } = leader.state;
  const what = ({ title }) => `${title} freezes.`;
  const result = await replace(world, trial, what, () => leader.acts.freeze());
  await trial.ask("Wake it up");
  leader.acts.resume();
  await world.until("its late write", () => leader.state.fenced > fenced);
  trial.remark("It woke and wrote with its old epoch. The backend refused.");
  return result;
}

async function drain(world, trial) {
  await world.laptop.setBattery(FULL);
  await world.settle();
  const what = () => "The laptop reports 5 % and no charger.";
  const [ms] = await replace(world, trial, what, (leader) =>
    Promise.all([
      stopping(trial, leader, "It finishes its work and hands over."),
      world.laptop.setBattery(DRAINED),
    ]),
  );
  return [ms, "until a better device led"];
}

async function cut(world, trial) {
  const what = ({ device }) => `The ${device.name}'s network goes silent.`;
  const [ms] = await replace(world, trial, what, (leader) =>
    Promise.all([
      stopping(trial, leader, "It hears nothing, and stops by itself."),
      leader.device.setNetwork("cut"),
    ]),
  );
  return [ms, "until another device led"];
}

/** Returns the action, for faults that one node and one relay can't hide. */
const withCluster = (run) => (world, trial) =>
  world.nodes.length > 1 ? run(world, trial) : trial.remark(NEEDS_CLUSTER);

/** Returns an action that breaks the Raft leader by a command of the server. */
const breakNode = (command, what) => async (world, trial) => {
  await world.allNodes();
  const { name } = world.leadingNode;
  const tellSurvival = survival(world, trial);
  await trial.start(`The cluster's leader, ${machineName(name)}, ${what}.`);
  await world.ask(command, { name });
  await world.phone.front.acts.save();
  const ms = trial.note("The other two nodes store a write of the phone.");
  await world.until("a node to lead", () => {
    const next = world.leadingNode;
    return next && next.name !== name;
  });
  tellSurvival();
  return [ms, "until writes worked again"];
};

async function killRelay(world, trial) {
  const { leader } = world;
  const { relay } = leader.state;
  const tellSurvival = survival(world, trial);
  const { name } = leader.device;
  await trial.start(`The ${name}'s relay gets kill -9.`);
  const [ms] = await Promise.all([
    trial.when(
      "the other relay",
      () => leader.state.online && leader.state.relay !== relay,
      () => `The ${name} is connected to ${machineName(leader.state.relay)}.`,
    ),
    world.ask("kill", { name: relay }),
  ]);
  await leader.acts.save();
  trial.note("The cluster stores its next write.");
  tellSurvival();
  return [ms, "until it had another relay"];
}

const paint = (colour) => async (world, trial) => {
  const { laptop, desktop, phone } = world;
  if (world.devices.every(shows(colour))) {
    trial.remark("All devices have this colour already. Pick another one.");
    return undefined;
  }
  await trial.start("The phone sets the colour.");
  const [ms] = await Promise.all([
    arrival(trial, [laptop, desktop], shows(colour), "shows it"),
    phone.front.acts.paint(colour),
  ]);
  return [ms, "until all devices had it"];
};

async function catchUp(world, trial) {
  const { laptop, desktop, phone } = world;
  const colours = Object.values(COLOURS);
  const now = colours.indexOf(phone.front.state.colour);
  const colour = colours[(now + 1) % colours.length];
  const sent = message("Lunch?");
  const hasBoth = (device) => shows(colour)(device) && has(sent)(device);
  await phone.setNetwork("offline");
  await world.until("the phone to notice", () => !phone.front.state.online);
  await trial.start("The laptop sends a message and a colour.");
  await Promise.all([
    arrival(trial, [desktop], hasBoth, "has both"),
    laptop.front.acts.send(sent),
    laptop.front.acts.paint(colour),
  ]);
  trial.remark("The phone is offline and has neither.");
  await trial.ask("Reconnect the phone");
  await trial.start("The phone's network returns.");
  const [one, other] = await Promise.all([
    arrival(trial, [phone], shows(colour), "shows the new colour"),
    arrival(trial, [phone], has(sent), "gets the missed message"),
    phone.setNetwork("online"),
  ]);
  return [Math.max(one, other), "until the phone had caught up"];
}

async function invite(world, trial) {
  const { devices, guest } = world;
  world.hasGuest = true;
  await world.settle();
  await world.meet();
  await world.until("Bob in the room", () =>
    devices.every(({ front }) => front.state.members?.includes(guest.user)),
  );
  const sent = message("Hi Alice!");
  await trial.start("Bob sends a message to the room.");
  const [ms] = await Promise.all([
    arrival(trial, devices, has(sent), "has it"),
    guest.front.acts.greet(sent),
  ]);
  const sender = userName(world.phone.message.user);
  trial.remark(`The relay vouches for the sender: ${sender}.`);
  return [ms, "until Alice had it everywhere"];
}

/** A step has one action with a button, or several `choices`. */
export const STEPS = [
  {
    id: "close",
    title: "Close the leader",
    text: "Only the crowned tab writes to the backend. Close it, and the next one continues.",
    code: 'baton.lead("sync", (term) => sync(term))',
    action: { label: "Close the leading tab", run: close },
  },
  {
    id: "battery",
    title: "Drain a battery",
    text: "The best device leads. If its battery runs low, it hands over to a better one.",
    code: "baton.update({ battery: 5, charging: false })",
    action: { label: "Drain the laptop", run: drain },
  },
  {
    id: "network",
    title: "Cut a network",
    text: "A device without a network can't say goodbye. It must stop before the next one begins.",
    code: "fetch(url, { signal: term.signal })",
    action: { label: "Cut the leader's network", run: cut },
  },
  {
    id: "node",
    title: "Kill a node",
    text: "In a cluster, three nodes keep the list of tabs, and any two are enough. This kills a real process.",
    code: "kill -9 $(cat .baton/$node/pid)",
    action: {
      label: "Kill the leading node",
      run: withCluster(breakNode("kill", "gets kill -9")),
    },
  },
  {
    id: "colour",
    title: "Share a colour",
    text: "A user's devices share a small state. Pick a colour for the phone.",
    code: 'baton.state("prefs").set("colour", colour)',
    choices: Object.entries(COLOURS).map(([label, colour]) => ({
      label,
      colour,
      run: paint(colour),
    })),
  },
  {
    id: "offline",
    title: "Miss a message",
    text: "The phone goes offline while the laptop sends a message and changes the colour.",
    code: 'baton.send("all", { text: "Lunch?" })',
    action: { label: "Send it without the phone", run: catchUp },
  },
  {
    id: "room",
    title: "Meet in a room",
    text: "Bob is another user. He shares a room with Alice, but not her colour or her own messages.",
    code: 'const room = await baton.join("board-7")',
    action: { label: "Let Bob join", run: invite },
  },
  {
    id: "more",
    title: "Break more things",
    isExtra: true,
    choices: [
      { label: "Crash the leader", run: crash },
      { label: "Freeze the leader", run: freeze },
      { label: "Kill its relay", run: withCluster(killRelay) },
      {
        label: "Stall a node",
        run: withCluster(breakNode("stall", "stops answering")),
      },
    ],
  },
];
