const texts = (selector, field = "textContent") =>
  `[...document.querySelectorAll("${selector}")].map((one) => one.${field})`;
const NOTES = texts("textarea", "value");
const CURSORS = texts(".cursor:not([hidden])");

const POINT = `{
  const { left, top, width, height } = board.getBoundingClientRect();
  const at = { clientX: left + width / 2, clientY: top + height / 4 };
  board.dispatchEvent(new PointerEvent("pointermove", at));
}`;
const write = (text) => `{
  const area = [...document.querySelectorAll("textarea")].find(({ value }) => !value);
  area.value = "${text}";
  area.dispatchEvent(new Event("input"));
}`;

async function open({ laptop, phone, user }) {
  const pages = [await laptop.open(`#${user}`), await phone.open(`#${user}`)];
  for (const page of pages) {
    await page.until(`${texts("#members li")} == "alice,bob"`);
    await page.until(`${NOTES}.length == 2`);
  }
  return pages;
}

export default {
  "each user sees the other's cursor, and the lead passes on": async (site) => {
    const [alice, bob] = await open(site);
    await alice.evaluate(POINT);
    await bob.until(`${CURSORS} == "alice"`);
    await bob.until(`${texts(".cursor", "style.cssText")}[0].includes("0.25")`);
    await site.shot(bob, "page");
    await alice.close();
    await bob.until(`${texts("#members .leads")} == "bob"`);
    await bob.until(`${texts("#members li")} == "bob" && ${CURSORS} == ""`);
  },

  "a note that was written offline arrives later": async (site) => {
    const [alice, bob] = await open(site);
    site.phone.offline();
    await bob.until('line.textContent.startsWith("Offline")');
    await bob.evaluate("add.click()");
    await bob.until(`${NOTES}.length == 3`);
    await bob.evaluate(write("from the train"));
    site.phone.online();
    await alice.until(`${NOTES}.includes("from the train")`);
  },
};
