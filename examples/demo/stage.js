// Draws the devices and the servers, as they last reported themselves.
import { $, copy, element, setText } from "./dom.js";
import { machineName, userName } from "./world.js";

const NETWORKS = { online: "", cut: "no signal", offline: "offline" };

function figureOf(device, isGuest) {
  const figure = copy("device");
  figure.id = isGuest ? "guest" : device.name;
  figure.classList.add(device.name);
  $(".name", figure).textContent = isGuest ? "Bob" : device.name;
  $(".tabs", figure).append(
    ...device.tabs.map(({ name }) => element("li", "", name)),
  );
  return figure;
}

function tabClass(tab, front, leader) {
  if (!tab.frame || tab.state.status === "frozen") {
    return tab.frame ? "frozen" : "closed";
  }
  return tab === leader ? "front leads" : tab === front ? "front" : "";
}

/** The words on a screen. */
function activity({ front, network }, leads) {
  if (leads) {
    return "Syncing";
  }
  if (network !== "online") {
    return "Offline";
  }
  return front?.state.online ? "Ready" : "Connecting";
}

function drawScreen(figure, device, { counter, leader }) {
  const { colour = "", members = [] } = device.front?.state ?? {};
  const leads = leader?.device === device;
  figure.style.setProperty("--colour", colour);
  setText($(".activity", figure), activity(device, leads));
  setText($(".detail", figure), leads ? `write ${counter.accepted}` : "");

  const { text = "", user } = device.message ?? {};
  setText($(".message b", figure), user ? `${userName(user)} ` : "");
  setText($(".message span", figure), text);
  $(".message", figure).hidden = !text;

  const faces = $(".members", figure);
  const names = members.map(userName);
  if (faces.title !== names.join(", ")) {
    faces.title = names.join(", ");
    faces.replaceChildren(...names.map((name) => element("i", "", name[0])));
  }
}

function drawDevice(figure, device, world) {
  const { front, network, capabilities } = device;
  figure.classList.toggle("leads", world.leader?.device === device);
  figure.classList.toggle("absent", !front);
  figure.classList.toggle("away", network !== "online");
  device.tabs.forEach((tab, at) => {
    $(".tabs", figure).children[at].className = tabClass(
      tab,
      front,
      world.leader,
    );
  });
  drawScreen(figure, device, world);

  const battery = $(".battery", figure);
  battery.hidden = device !== world.laptop;
  battery.classList.toggle("low", !capabilities.charging);
  battery.style.setProperty("--level", `${capabilities.battery}%`);
  setText(battery, `${capabilities.battery} %`);
  setText($(".wire span", figure), NETWORKS[network]);
}

function drawMachines(list, machines, leading) {
  machines.forEach((machine, at) => {
    const { name, state } = machine;
    const chip = list.children[at] ?? list.appendChild(copy("machine"));
    const isUp = state === "up";
    const isBroken = state === "down" || state === "cut off";
    chip.className = isBroken ? "down" : machine === leading ? "first" : "";
    setText($("b", chip), machineName(name));
    const role = machine === leading ? "leads" : "up";
    const fault = state === "down" ? "killed" : isBroken ? "stalled" : "waits";
    setText($("span", chip), isUp ? role : fault);
  });
}

function drawProof({ accepted, fenced, overlaps }) {
  const refused = fenced > 0 ? `, ${fenced} refused` : "";
  $("#proof").classList.toggle("bad", overlaps > 0);
  setText($("#overlaps"), overlaps > 0 ? `${overlaps} times` : "never");
  setText($("#writes"), `${accepted + fenced} writes${refused}`);
}

export class Stage {
  #world;
  #figures = new Map();
  #isDue = false;

  constructor(world) {
    this.#world = world;
    for (const device of [...world.devices, world.guest]) {
      this.#figures.set(device, figureOf(device, device === world.guest));
    }
    $("#devices").append(...this.#figures.values());
    world.addEventListener("change", () => this.#drawSoon());
    new ResizeObserver(() => this.#drawSoon()).observe($("#devices"));
  }

  /* A report must return at once, because it's part of a measured time. */
  #drawSoon() {
    if (!this.#isDue) {
      this.#isDue = true;
      requestAnimationFrame(() => this.#draw());
    }
  }

  #draw() {
    const world = this.#world;
    this.#isDue = false;
    this.#figures.forEach((figure, one) => drawDevice(figure, one, world));
    drawMachines($("#relays"), world.relays);
    drawMachines($("#nodes"), world.nodes, world.leadingNode);
    drawProof(world.counter);
    this.#moveCrown();
  }

  #moveCrown() {
    const crown = $("#crown");
    const tab = $(".tabs .leads");
    crown.classList.toggle("held", Boolean(tab));
    crown.ariaLabel = `${this.#world.leader?.title ?? "No tab"} leads`;
    if (tab) {
      const stage = $("#devices").getBoundingClientRect();
      const { left, top, width } = tab.getBoundingClientRect();
      const [x, y] = [left + width / 2 - stage.left, top - stage.top];
      crown.style.translate = `${Math.round(x)}px ${Math.round(y)}px`;
    }
  }
}
