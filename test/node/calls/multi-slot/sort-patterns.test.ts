/**
 * Tests SORT with BY and GET patterns, which read keys that are not among its arguments.
 * The tests cover where such a SORT may run, and which commands may overtake it.
 */

import { expect, test } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { commandNamed } from "../../../../node/commands/registry.ts";
import { SEVERAL_SLOTS, slotOfKeys } from "../../../../node/commands/table/key-slots.ts";
import { hashLayout, slotOf } from "../../../../node/meta/slot.ts";
import { command } from "../../../support/clients/resp-client.ts";
import { openHarness } from "../../../support/nodes/open-nodes.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { waitFor } from "../../../support/wait-for.ts";

const SORT = commandNamed("sort");
const slotOfLine = (line: string, slots: number) =>
  slotOfKeys(SORT.keys, Argv.of("SORT", ...line.split(" ")), hashLayout(slots));
const slotOfKey = (key: string) => slotOf(Buffer.from(key), 0, key.length, hashLayout(64));

test.each([
  "{a}k BY nosort GET # GET fixed",
  "{a}k BY {a}* GET x{a}y*->{b} STORE {a}to",
  "a BY {a}*{b}",
  "{a}k BY w_* BY {a}*",
  "{a}k BY w_* BY nosort",
  "{a}k BY w_* LIMIT x y",
])("the command needs only the slot of its key: SORT %s", (line) => {
  expect(slotOfLine(line, 64)).toBe(slotOfKey("a"));
});

test.each(["BY w_*", "GET {b}*", "GET *{a}", "BY {a*}", "GET {}{a}*", "GET # GET a*", "STORE {b}to"])(
  "the command counts as cross-slot unless the table has only one slot: SORT {a}k %s",
  (options) => {
    expect([slotOfLine(`{a}k ${options}`, 64), slotOfLine(`{a}k ${options}`, 1)]).toEqual([SEVERAL_SLOTS, 0]);
  },
);

test("a SORT pattern that counts as single-slot never expands to a key of another slot", () => {
  const random = new RandomSource(1);
  const text = () => random.picks(["{", "}", "a", "{a}", "b"], 0, 4).join("");
  const accepted = Array.from({ length: 2000 }, () => `${text()}*${text()}`).filter(
    (pattern) => slotOfLine(`a GET ${pattern}`, 64) >= 0,
  );
  expect(accepted.length).toBeGreaterThan(100);
  expect(
    accepted.map((pattern) => pattern.replace("*", text())).filter((key) => slotOfKey(key) !== slotOfKey("a")),
  ).toEqual([]);
});

test("every node refuses a cross-slot SORT pattern with CROSSSLOT, and accepts a pattern with the key's hash tag", async () => {
  const harness = await openHarness({ nodeCount: 2 });
  for (const node of [0, 1]) {
    const client = await harness.client(node);
    client.send("SORT k BY w_*\r\nMULTI\r\nSORT_RO k GET w_*\r\nEXEC\r\n");
    await waitFor(() => client.received.includes("EXECABORT"));
    expect(client.received.match(/-CROSSSLOT Keys in request don't hash to the same slot\r/g)).toHaveLength(2);
    client.received = "";
    client.send("SADD {u}k 1 2\r\nMSET {u}w1 9 {u}w2 3\r\nSORT {u}k BY {u}w*\r\n");
    await client.expect(`:${node === 0 ? 2 : 0}\r\n+OK\r\n*2\r\n$1\r\n2\r\n$1\r\n1\r\n`);
  }
});

test("SORT_RO is not retried after a broken link if it could see a write that was pipelined after it", async () => {
  const harness = await openHarness({ nodeCount: 2, tables: [{ name: "default", slots: 1 }] });
  const { links } = harness;
  const client = await harness.client(1);
  links.hold("answers");
  client.send(command("SORT_RO", "k", "GET", "w*") + command("SET", "w1", "later"));
  await waitFor(() => links.arrived.length === 2);
  links.cut();
  await waitFor(() => client.received.includes("outcome unknown"));
  expect(client.received).toMatch(/^-TRYAGAIN /);
});
