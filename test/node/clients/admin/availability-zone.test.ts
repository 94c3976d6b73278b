import { afterEach, expect, test } from "vitest";
import { RespClient } from "../../../bench/harness/resp-client.ts";
import { Harness } from "../../../support/nodes/server-harness.ts";

let harness: Harness | undefined;
let client: RespClient | undefined;
afterEach(async () => {
  client?.close();
  await harness?.stop();
});

test("INFO, HELLO and CONFIG GET show the zone once the node knows it, and nothing new before", async () => {
  let zone = "";
  harness = await new Harness({ zone: () => zone }).start();
  const connected = await RespClient.connect(harness.nodes[0]?.port ?? 0);
  client = connected;
  const ask = async () => ({
    info: /^availability_zone:.*/m.exec(String(await connected.call("INFO", "server")))?.[0],
    hello: ((await connected.call("HELLO")) as unknown[]).slice(14).map(String),
    config: ((await connected.call("CONFIG", "GET", "availability-zone")) as unknown[]).map(String),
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
