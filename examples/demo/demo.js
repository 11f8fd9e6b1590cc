// The demo's page. world.js runs the tabs, steps.js breaks things, and the
// other files draw.
import { $ } from "./dom.js";
import { Guide } from "./guide.js";
import { Stage } from "./stage.js";
import { STEPS } from "./steps.js";
import { Timeline } from "./timeline.js";
import { World } from "./world.js";

// Global, for use in the browser's console.
const world = (globalThis.world = new World());
const timeline = new Timeline(world);
new Stage(world);
new Guide(world, STEPS, (sign) => timeline.mark(sign));
$("#group").textContent = `playground/${world.user}`;

// A clone has the manual's site only after ./dev docs.
fetch($("#manual").href, { method: "HEAD" }).then(({ ok }) => {
  $("#manual").hidden = !ok;
  $("#no-manual").hidden = ok;
}, console.warn);

try {
  await world.start();
  await world.settle();
} catch (error) {
  $("#trouble").textContent = error.message;
}
