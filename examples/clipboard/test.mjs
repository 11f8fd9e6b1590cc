import assert from "node:assert/strict";

const SECRET = "The door's code is 4711 — schön";

async function unlock(page, passphrase) {
  await page.until("unlock.onsubmit");
  await page.evaluate(`{
    phrase.value = ${JSON.stringify(passphrase)};
    unlock.requestSubmit();
  }`);
  await page.until("!share.hidden");
}

export default {
  "other devices read the text, and the relay can't": async (site) => {
    const [laptop, phone] = [await site.laptop.open(), await site.phone.open()];
    await Promise.all([
      unlock(laptop, "correct horse"),
      unlock(phone, "wrong horse"),
    ]);
    await laptop.evaluate(
      `text.value = ${JSON.stringify(SECRET)}, send.click()`,
    );
    await phone.until('note.textContent.includes("another passphrase")');
    assert.equal(await phone.evaluate("text.value"), "");
    await unlock(phone, "correct horse");
    await phone.until(`text.value == ${JSON.stringify(SECRET)}`);
    await site.shot(phone, "page");

    // Everything that the relay has of this user.
    const answer = await fetch(`${site.env.BATON_HTTP}/v1/state`, {
      method: "POST",
      headers: { Authorization: `Bearer ${site.env.BATON_BACKEND_TOKEN}` },
      body: JSON.stringify({ op: "list", user: site.user }),
    });
    const { keys } = await answer.json();
    assert.deepEqual(
      keys.map(({ key }) => key),
      ["clipboard/text"],
    );
    const value = Buffer.from(keys[0].value_base64, "base64");
    const seen = JSON.stringify(keys) + value;
    assert.doesNotMatch(seen, /door|horse/);
  },
};
