/** Tests commands that move a large value to another slot, on nodes that replicate. */

import { expect, onTestFinished, test, vi } from "vitest";
import { firstKeysOf } from "../../../../node/meta/tables/split-keys.ts";
import { SlotShard } from "../../../../node/shard/slot-shard.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { openNodes } from "../../../support/nodes/open-nodes.ts";
import { TABLE } from "../../../support/storage/test-log.ts";
import { longText } from "../../../support/storage/test-run.ts";
import { waitFor } from "../../../support/wait-for.ts";

const MIB = 1024 * 1024;
const SLOTS = [0, 1, 2, 3];
const MOVE = "redis.call('rename', KEYS[1], KEYS[2]) return redis.call('append', KEYS[2], '!')";

test.each([
  ["an asynchronous table", { isConsistent: false }, MIB],
  ["a Range table", { table: { firstKeys: firstKeysOf(["b", "c", "d"]), orderedKeys: true as const } }, MIB],
  // The value has more pieces than may be uncommitted at once, and is too large for a short transaction.
  ["a consistent table", { isConsistent: true }, 9 * MIB],
])(
  "a value larger than the cache can be renamed across slots directly, in MULTI and in a script: %s",
  async (_name, options, sizeBytes) => {
    const nodes = await openNodes({ slots: SLOTS.length, cacheBytes: MIB / 2, ...options });
    const client = new RespClient(nodes.node(2).server.port);
    onTestFinished(() => client.close());
    const text = longText(sizeBytes);
    await client.askAll([["SET", "a", text]]);
    expect(await client.ask("RENAME", "a", "b")).toBe("OK");
    await client.askAll([["MULTI"], ["RENAME", "b", "c"], ["APPEND", "c", "?"]]);
    expect(await client.ask("EXEC")).toEqual(["OK", sizeBytes + 1]);
    expect(await client.ask("EVAL", MOVE, 2, "c", "a")).toBe(sizeBytes + 2);
    expect((await client.ask("GET", "a")) === `${text}?!`).toBe(true);
    expect(await client.ask("DBSIZE")).toBe(1);
    for (const slot of SLOTS) {
      const [one, other] = [0, 1].map((node) => nodes.node(node).plane.replicas.find(TABLE, slot));
      const isApplied = () =>
        one?.shard.state.index === one?.last.index && other?.shard.state.index === one?.last.index;
      await waitFor(isApplied, { what: "both replicas to execute the log" });
      expect(await other?.digest()).toEqual(await one?.digest());
    }
    expect(nodes.complaints).toEqual([]);
  },
);

test("RENAME does not restart for an element that exceeds a consistent table's limit on uncommitted bytes", async () => {
  const nodes = await openNodes({ slots: SLOTS.length, cacheBytes: 64 * MIB, isConsistent: true });
  const client = new RespClient((await nodes.elected()).server.port);
  onTestFinished(() => client.close());
  await client.askAll([["RPUSH", "a", Buffer.alloc(17 * MIB), "last"]]);
  const begin = vi.spyOn(SlotShard.prototype, "beginLong");
  onTestFinished(() => begin.mockRestore());
  expect(await client.ask("RENAME", "a", "b")).toBe("OK");
  expect(begin).toHaveBeenCalledTimes(1);
  expect(await client.ask("LINDEX", "b", 1)).toBe("last");
});

test.each(["PUTPAGES", "SETPAGES"])("no client and no script can send %s", async (name) => {
  const nodes = await openNodes({ slots: 1, cacheBytes: MIB });
  const client = new RespClient(nodes.node(0).server.port);
  onTestFinished(() => client.close());
  const unknown = { error: expect.stringMatching(/unknown (Redis )?command/i) };
  expect(await client.call([name, "k", 0, 0, ""])).toEqual(unknown);
  expect(await client.call(["EVAL", `return redis.call('${name}', 'k', 0, 0, '')`, 0])).toEqual(unknown);
});
