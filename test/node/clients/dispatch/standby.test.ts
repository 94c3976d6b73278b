/** Tests the replies to clients of a standby, on three linked nodes. Node 0 leads, node 1 follows, and node 2 only forwards. */

import { expect, test, vi } from "vitest";
import { ENTRY_HEADER_BYTES } from "../../../../node/binlog/entry.ts";
import { FILLING } from "../../../../node/calls/replies/refusals.ts";
import { dataCommands } from "../../../../node/commands/registry.ts";
import { LONG_WRITE_ARGUMENTS } from "../../../../node/commands/steps/write-slices.ts";
import { isPlainWrite } from "../../../../node/commands/table/command.ts";
import type { ExpiredFields } from "../../../../node/engine/cleanup/expirer.ts";
import { ERRORS } from "../../../../node/resp/error-texts.ts";
import { CLAIM, StandbyNodes } from "../../../support/nodes/standby-nodes.ts";
import { waitFor } from "../../../support/wait-for.ts";

const PROMOTED = { standby: undefined };
const has = (text: string) => (reply: unknown) => JSON.stringify(reply ?? null).includes(text);
const isRefused = has(ERRORS.standbyTable);
const members = (count: number): string[] => Array.from({ length: count }, (_, index) => `m${index}`);

async function openWith(...lines: readonly (string | readonly string[])[]): Promise<StandbyNodes> {
  const nodes = await StandbyNodes.open();
  await nodes.write(...lines);
  await nodes.copy();
  return nodes;
}

test("until it is promoted, a standby refuses every write with an error that says how to promote it", async () => {
  const nodes = await openWith("SET 1 before", "PFADD h a b");
  const client = nodes.client(2);
  const { index } = nodes.leader.log;
  const writes = dataCommands.filter(isPlainWrite).map(({ name, arity }) => {
    const words = name.split("|");
    return [...words, ...Array<string>(Math.abs(arity) - words.length).fill("1")].join(" ");
  });
  const lines = [...writes, "XREADGROUP GROUP g c STREAMS 1 >", "EVAL return(redis.call('DEL',1)) 0"];
  const replies = await client.pipeline(...lines);
  expect(lines.filter((_, at) => !isRefused(replies[at]))).toEqual([]);
  expect(await client.call(["EVAL", "#!lua\nreturn 1", "0"])).toSatisfy(isRefused);
  expect((await client.pipeline("MULTI", "SET a 1", "EXEC"))[1]).toSatisfy(isRefused);
  expect(await client.pipeline("GET 1", "PFCOUNT h")).toEqual(["before", 2]);
  expect(await client.call("INFO server")).toContain("table_read_only:1\r\ntable_standby:following");
  expect(await client.call("ROLE")).toContain("master");
  expect(nodes.leader.log.index).toBe(index);
  nodes.publish(PROMOTED);
  expect(await client.pipeline("SET 1 after", "GET 1")).toEqual(["OK", "after"]);
  expect(await client.call("INFO server")).not.toMatch(/table_read_only|table_standby/);
  expect(nodes.complaints).toEqual([]);
});

test("during a standby's initial copy, only data commands get LOADING", async () => {
  const nodes = await StandbyNodes.open();
  const client = nodes.client(1);
  await client.pipeline("READONLY", "MULTI", "GET a");
  nodes.publish({ standby: "filling" });
  const lines = ["EXEC", "GET a", "SET a 1", "DBSIZE", "SCAN 0", "EVAL return(1) 0", "FUNCTION LIST", "WATCH a"];
  const replies = await client.pipeline(...lines);
  expect(lines.filter((_, at) => !has(FILLING)(replies[at]))).toEqual([]);
  expect(await client.pipeline("PING", "INFO")).toEqual(["PONG", expect.stringContaining("table_standby:filling")]);
  nodes.publish({});
  expect(await client.call("GET a")).toBe(null);
});

test("the first log entry of a standby's empty slot does not advance the slot's time", async () => {
  const nodes = await StandbyNodes.open();
  await nodes.caughtUp();
  const [first] = nodes.node(0).plane.replicas.find(nodes.leader.table, 0)?.entriesFrom(1, 1) ?? [];
  expect([first?.length, nodes.leader.state.nowMs]).toEqual([ENTRY_HEADER_BYTES, 0]);
});

test("a standby hides expired keys by the wall clock, but deletes them only after its promotion", async () => {
  const nodes = await openWith("SET extended v PX 1000", "SET brief v PX 1000", "HSET h f v g w");
  const client = nodes.client(2);
  const { leader } = nodes;
  const { plane } = nodes.node(0);
  const removeSome = vi.spyOn(plane.engine.expirer.fields as ExpiredFields, "removeSome");
  await nodes.write("HPEXPIRE h 10 FIELDS 1 f");
  nodes.source.clock.advance(20);
  await nodes.replicate("SET later v");
  const before = { ...leader.state };
  await plane.save();
  await waitFor(() => removeSome.mock.calls.length > 0, { what: "the expirer to find the field" });
  plane.time.logSlotTimes();
  expect([leader.isExpiryDue(), leader.advanceTime()]).toEqual([false, false]);
  expect(await client.pipeline("GET extended", "HLEN h")).toEqual([null, 1]);
  expect([leader.state, leader.log.index]).toEqual([before, before.index]);
  await nodes.replicate("PERSIST extended");
  expect(await client.call("GET extended")).toBe("v");
  nodes.publish(PROMOTED);
  await waitFor(() => leader.recordCount === 3 && plane.engine.expirer.expiredFieldCount === 1, { what: "expiry" });
  expect(nodes.complaints).toEqual([]);
});

test("a slot whose time is ahead because of the source's clock is reported only after the promotion", async () => {
  const nodes = await StandbyNodes.open(3_600_000);
  await nodes.write("SET a 1");
  await nodes.copy();
  expect(nodes.node(0).plane.findSlotsAhead()).toEqual([]);
  nodes.publish(PROMOTED);
  expect(nodes.node(0).plane.findSlotsAhead()).toHaveLength(1);
});

test("CLIENT TRACKING on a standby invalidates the keys of replicated writes, and all keys after a full copy", async () => {
  const nodes = await openWith("MSET a 1 b 1");
  const client = nodes.client(2);
  await client.pipeline("HELLO 3", "CLIENT TRACKING ON", "GET a", "GET b", "EXISTS large");
  await nodes.replicate("SET a 2");
  expect(await client.takePushes(1)).toEqual([["invalidate", ["a"]]]);
  await nodes.replicate(["SADD", "large", ...members(LONG_WRITE_ARGUMENTS + 1)]);
  expect(await client.takePushes(1)).toEqual([["invalidate", ["large"]]]);
  await nodes.copy();
  expect(await client.takePushes(1)).toEqual([["invalidate", null]]);
});

test("WATCH on a standby aborts a transaction only if a replicated write changes the watched key", async () => {
  const nodes = await openWith("MSET a 1 b 1");
  const [watching, other] = [nodes.client(2), nodes.client(0)];
  await Promise.all([watching.call("WATCH a"), other.call("WATCH b")]);
  await nodes.replicate("SET a 2");
  expect((await watching.pipeline("MULTI", "GET a", "EXEC"))[2]).toBe(null);
  expect((await other.pipeline("MULTI", "GET a", "EXEC"))[2]).toEqual(["2"]);
});

test("a replicated XADD wakes a blocked XREAD on the standby, and reaches its followers", async () => {
  const nodes = await openWith("XADD x 1-1 f v");
  const read = nodes.client(2).call("XREAD BLOCK 0 STREAMS x $");
  const admin = nodes.client(2);
  await waitFor(async () => String(await admin.call("INFO clients")).includes("blocked_clients:1"), { what: "a wait" });
  await nodes.replicate("XADD x 2-1 g w");
  expect(await read).toEqual([["x", [["2-1", ["g", "w"]]]]]);
  await nodes.caughtUp();
  const readAsFollower = vi.spyOn(nodes.node(1).plane.executors, "readAsFollower");
  expect(await nodes.client(1).pipeline("READONLY", "XLEN x")).toEqual(["OK", 2]);
  expect(readAsFollower).toHaveLastReturnedWith("done");
});

test.each([
  ["SMEMBERS set", 1],
  ["SUNION set none", 2],
])(
  "a long read on a standby returns a consistent result while replicated writes change its key: %s",
  async (line, runCount) => {
    const all = members(20_000);
    const nodes = await openWith(["SADD", "set", ...all]);
    await nodes.write(["SREM", "set", ...all.slice(0, 10_000)], "SADD set new");
    const cut = await nodes.stage();
    const { leader } = nodes;
    const beginLong = leader.beginLong.bind(leader);
    const begun = vi.spyOn(leader, "beginLong").mockImplementationOnce((...parts) => {
      const run = beginLong(...parts);
      const step = run.step.bind(run);
      vi.spyOn(run, "step").mockImplementationOnce((reply) => {
        // The command's first step takes its snapshot or lock. Its second step waits until the source's entries are applied.
        expect(step(reply)).not.toBe("done");
        const applied = nodes.slot.apply(CLAIM, cut).then(() => undefined);
        vi.spyOn(run, "loaded").mockReturnValueOnce(applied);
        return "miss";
      });
      return run;
    });
    const reply = (await nodes.client(0).call(line)) as string[];
    const expected = runCount === 1 ? all : [...all.slice(10_000), "new"];
    expect(reply.toSorted().join()).toBe(expected.toSorted().join());
    expect([begun.mock.calls.length, nodes.complaints]).toEqual([runCount, []]);
  },
);

test("a standby's leader that is promoted while applying entries accepts writes only after it has applied them all", async () => {
  const nodes = await openWith("SET a 1");
  await nodes.write("INCR a", "INCR a");
  const cut = await nodes.stage();
  const { leader } = nodes;
  const replay = leader.replay.bind(leader);
  const states: boolean[] = [];
  vi.spyOn(leader, "replay").mockImplementationOnce((...parts) => {
    nodes.publish(PROMOTED);
    states.push(leader.isServing);
    return replay(...parts);
  });
  await expect(nodes.slot.apply(CLAIM, cut)).rejects.toMatchObject({ code: "NotStandby" });
  expect([states, await nodes.client(2).call("INCR a"), nodes.complaints]).toEqual([[false], 4, []]);
});

test("a node drops its cached function libraries of a standby only at the promotion", async () => {
  const nodes = await openWith("SET a 1");
  const { copies } = nodes.node(2).calls.scripting;
  await copies.refresh(nodes.leader.table);
  nodes.publish({});
  expect(copies.find(nodes.leader.table, true)).toBeDefined();
  nodes.publish(PROMOTED);
  expect(copies.find(nodes.leader.table, true)).toBeUndefined();
});
