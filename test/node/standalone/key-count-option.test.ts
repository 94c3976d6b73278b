import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import type { RunningNode } from "../../../node/node.ts";
import { RespClient } from "../../support/clients/resp-client.ts";
import { createWholeNode } from "../../support/nodes/whole-node.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

let dataDir: string;
let node: RunningNode | undefined;
beforeEach(() => {
  dataDir = makeFolder();
});
afterEach(async () => {
  await node?.stop();
});

/** Starts a node, runs one command, and stops the node. */
async function runOnce(values: Record<string, string>, command: string): Promise<unknown> {
  node = createWholeNode({ dataDir, standaloneSlots: "2", ...values });
  await node.start();
  const client = await RespClient.connect(node.clientPort);
  const reply = await client.call(command);
  client.close();
  await node.stop();
  return reply;
}

const APPROXIMATE = { keyCount: "Approximate" };
const readVersion = () => JSON.parse(readFileSync(join(dataDir, "identity.json"), "utf8")).formatVersion;

test.each([
  ["Approximate", APPROXIMATE, {}, 4, 33],
  ["Exact", {}, APPROXIMATE, 3, 32],
])("a directory that was created with %s refuses the other choice", async (stored, first, other, version, length) => {
  await runOnce(first, "SET k v");
  expect(readVersion()).toBe(version);
  await expect(runOnce(other, "PING")).rejects.toMatchObject({
    code: "InvalidOption",
    message: expect.stringMatching(`was created with ${stored}, .*start with --key-count ${stored}, .*pika import`),
  });
  expect(readVersion()).toBe(version);
  expect(await runOnce(first, "GET k")).toBe("v");
  // Only approximate slots report whether their counts are exact.
  expect(await runOnce(first, "PIKA KEYSPACE")).toHaveLength(length);
});

test("a directory keeps the choice Approximate even if no key was written", async () => {
  await runOnce(APPROXIMATE, "PING");
  await expect(runOnce({}, "PING")).rejects.toThrow("was created with Approximate");
});

test.each([
  [{ orderedKeys: "true" }, "--ordered-keys cannot be used with --key-count Approximate"],
  [{ managers: "http://127.0.0.1:1" }, "set spec.keyCount of a PikaTable"],
])("--key-count Approximate is refused with %o, before anything is stored", async (values, message) => {
  await expect(runOnce({ ...APPROXIMATE, ...values }, "PING")).rejects.toThrow(message);
  expect(existsSync(join(dataDir, "identity.json"))).toBe(false);
});
