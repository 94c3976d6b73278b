import { expect, test } from "vitest";
import { openHarness } from "../../../support/nodes/open-nodes.ts";

test("INFO, HELLO and CONFIG GET show the availability zone only once the node knows it", async () => {
  let zone = "";
  const harness = await openHarness({ zone: () => zone });
  const client = await harness.client();
  const ask = async () => ({
    info: /^availability_zone:.*/m.exec(String(await client.ask("INFO", "server")))?.[0],
    hello: ((await client.ask("HELLO")) as unknown[]).slice(14).map(String),
    config: ((await client.ask("CONFIG", "GET", "availability-zone")) as unknown[]).map(String),
  });
  expect(await ask()).toEqual({ info: undefined, hello: [], config: ["availability-zone", ""] });
  zone = "eu-1a";
  expect(await ask()).toEqual({
    info: "availability_zone:eu-1a",
    hello: ["availability_zone", "eu-1a"],
    config: ["availability-zone", "eu-1a"],
  });
  zone = "a\r\nrole:slave";
  expect((await ask()).info).toBe("availability_zone:a  role:slave");
});

test("CONFIG SET accepts the node's own zone, and no other", async () => {
  const client = await (await openHarness({ zone: () => "eu-1a" })).client();
  await client.send("CONFIG SET availability-zone eu-1a\r\n").expect("+OK\r\n");
  await client
    .send("CONFIG SET availability-zone eu-1b\r\n")
    .expect(
      "-ERR CONFIG SET failed (possibly related to argument 'availability-zone') - can't set immutable config\r\n",
    );
});
