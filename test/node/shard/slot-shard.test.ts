import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { BLOCK, type DataCommand } from "../../../node/commands/table/command.ts";
import { MISS } from "../../../node/engine/transaction.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { testCommand } from "../../support/commands/test-command.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import { budget } from "../../support/random-budget.ts";
import { commandOf, leadSlots, type TestDataPlane } from "../../support/storage/test-data-plane.ts";
import { ONE_SLOT, TABLE } from "../../support/storage/test-log.ts";

function flush({ plane: { engine } }: TestDataPlane, slot: number): Promise<void> {
  return engine.flusher.flush(present(engine.slot(TABLE, slot), "the slot"));
}

function repairDisk({ disk, plane }: TestDataPlane): void {
  disk.files.failWriteWith = undefined;
  plane.room.makeRoom();
}

test("only a command that changes data creates a log entry", async () => {
  const node = await leadSlots();
  expect(node.execute(0, "SET", "a", "1").reply).toBe("+OK\r\n");
  expect(node.execute(0, "GET", "a").reply).toBe("$1\r\n1\r\n");
  expect(node.execute(0, "DEL", "none").reply).toBe(":0\r\n");
  expect(node.execute(0, "SETNX", "a", "2").reply).toBe(":0\r\n");
  expect(await node.endTurn()).toBeUndefined();
  expect(node.shard(0).log.index).toBe(1);
  expect(node.shard(0).state).toMatchObject({ index: 1, term: 1, crc: node.shard(0).log.crc });
});

test("a command that throws unexpectedly returns an internal error and changes nothing", async () => {
  const node = await leadSlots();
  node.execute(0, "SET", "a", "1");
  const fault = new Error("a broken invariant");
  const set = commandOf(Argv.of("SET", "a", "2"));
  const command: DataCommand = {
    ...set,
    execute: (context) => {
      set.execute(context);
      throw fault;
    },
  };
  const argv = Argv.of("SET", "a", "2");
  const reply = new ReplyWriter(testMemory);
  const shard = node.shard(0);
  for (const run of [
    () => shard.execute({ command, argv }, reply),
    () => shard.executeAll({ steps: [{ command, argv }], table: ONE_SLOT }, reply),
  ]) {
    expect(run()).toBe("refused");
    expect(shard.refusal).toEqual({ reason: "limit", error: "ERR internal error: a broken invariant" });
    expect(reply.length).toBe(0);
  }
  expect(node.failures).toEqual([fault, fault]);
  expect(node.execute(0, "GET", "a").reply).toBe("$1\r\n1\r\n");
  expect(shard.log.index).toBe(1);
});

test("a write is refused if the log cannot allocate memory for it, and later commands still work", async () => {
  const node = await leadSlots();
  const fails = () => {
    throw new RangeError("Array buffer allocation failed");
  };
  const spies = [
    vi.spyOn(node.plane.log.writer, "append").mockImplementation(fails),
    vi.spyOn(node.plane.log.writer, "appendAll").mockImplementation(fails),
  ];
  expect(node.execute(0, "SET", "a", "1").outcome).toBe("refused");
  expect(node.executeAll(0, ["SET", "a", "1"]).outcome).toBe("refused");
  for (const spy of spies) spy.mockRestore();
  expect(node.execute(0, "GET", "a").reply).toBe("$-1\r\n");
  expect(node.execute(0, "SET", "a", "2").reply).toBe("+OK\r\n");
});

test("a replica serves commands only if it leads, has applied its log, and is not fenced", async () => {
  const node = await leadSlots();
  node.execute(0, "SET", "a", "1");
  node.plane.executors.endTurn();
  const again = await node.restart();
  expect(again.execute(0, "GET", "a").outcome).toBe("refused");
  expect(again.shard(0).refusal).toEqual({ reason: "recovering" });
  await again.leadAll();
  expect(again.execute(0, "GET", "a").reply).toBe("$1\r\n1\r\n");
  again.shard(0).setFenced(true);
  expect(again.execute(0, "GET", "a").outcome).toBe("refused");
  expect(again.shard(0).refusal).toEqual({ reason: "fenced" });
  again.shard(0).setFenced(false);
  expect(again.execute(0, "GET", "a").outcome).toBe("done");
  again.shard(0).setRole("follower");
  expect(again.execute(0, "GET", "a").outcome).toBe("refused");
  expect(again.shard(0).refusal).toEqual({ reason: "notLeader" });
});

test("a leader stops serving when its lease expires", async () => {
  const node = await leadSlots();
  node.plane.executors.lease.set(node.clock.monotonicMs() + 100);
  expect(node.execute(0, "GET", "a").outcome).toBe("done");
  node.clock.advance(100);
  node.plane.executors.endTurn();
  expect(node.execute(0, "GET", "a").outcome).toBe("refused");
  expect(node.shard(0).refusal).toEqual({ reason: "fenced" });
});

test("if the lease expires in mid-tick, that tick's writes are logged, and serving stops with the next tick", async () => {
  const node = await leadSlots();
  node.plane.executors.lease.set(node.clock.monotonicMs() + 100);
  node.execute(0, "SET", "a", 1);
  node.clock.advance(100);
  expect([node.shard(0).isServing, node.plane.executors.lease.isHeld]).toEqual([true, false]);
  expect(await node.endTurn()).toBeUndefined();
  expect(node.shard(0).isServing).toBe(false);
});

test("an expired lease is noticed in the next tick even if endTurn was not called", async () => {
  const node = await leadSlots();
  node.plane.executors.lease.set(node.clock.monotonicMs() + 100);
  expect(node.shard(0).isServing).toBe(true);
  await new Promise((resolve) => setImmediate(resolve));
  node.clock.advance(100);
  expect(node.shard(0).isServing).toBe(false);
});

test("a slot's time never goes back when the wall clock does", async () => {
  const node = await leadSlots();
  node.execute(0, "SET", "a", "1", "PX", 1000);
  node.clock.advance(5000);
  node.plane.executors.endTurn();
  node.execute(0, "SET", "b", "1");
  node.plane.executors.endTurn();
  node.clock.jumpWall(-60_000);
  expect(node.execute(0, "GET", "a").reply).toBe("$-1\r\n");
  const before = node.shard(0).state.nowMs;
  const again = await (await node.restart()).leadAll();
  expect(again.execute(0, "GET", "a").reply).toBe("$-1\r\n");
  again.execute(0, "SET", "c", "1");
  expect(again.shard(0).state.nowMs).toBe(before);
});

test.each(["keeps running", "restarts"])(
  "keys still expire after the wall clock is set back, on a node that %s",
  async (how) => {
    const hourMs = 3_600_000;
    let node = await leadSlots();
    const pass = (byMs: number) => {
      node.clock.advance(byMs);
      node.plane.executors.endTurn();
    };
    node.clock.jumpWall(hourMs);
    node.execute(0, "SET", "a", "1", "PX", 1000);
    node.plane.executors.endTurn();
    node.clock.jumpWall(-hourMs);
    if (how === "restarts") node = await (await node.restart()).leadAll();
    expect(node.execute(0, "GET", "a").reply).toBe("$1\r\n1\r\n");
    node.execute(0, "SET", "b", "1", "PX", 3000);
    pass(1000);
    expect(node.execute(0, "PTTL", "a").reply).toBe(":500\r\n");
    pass(1000);
    expect(node.execute(0, "GET", "a").reply).toBe("$-1\r\n");
    pass(5000);
    expect(node.execute(0, "GET", "b").reply).toBe("$-1\r\n");
    // The slot's time runs at half speed, so the clock catches up after two hours. Then both agree again.
    pass(3 * hourMs);
    node.execute(0, "SET", "c", "1");
    expect(node.shard(0).state.nowMs).toBe(node.clock.wallMs());
  },
);

test("EXEC replies to its commands in order, and logs their writes as one entry", async () => {
  const node = await leadSlots();
  const { reply } = node.executeAll(0, ["SET", "a", "1"], ["GET", "a"], ["INCR", "a"], ["GET", "a"]);
  expect(reply).toBe("+OK\r\n$1\r\n1\r\n:2\r\n$1\r\n2\r\n");
  node.plane.executors.endTurn();
  expect(node.shard(0).log.index).toBe(1);
  expect((await (await node.restart()).leadAll()).execute(0, "GET", "a").reply).toBe("$1\r\n2\r\n");
});

test("a failed log write rolls back the tick's changes in every slot", async () => {
  const node = await leadSlots();
  node.execute(0, "SET", "a", "1");
  node.execute(1, "SET", "b", "1");
  node.plane.executors.endTurn();
  await flush(node, 0);
  node.disk.files.failWriteWith = "ENOSPC";
  node.execute(0, "SET", "a", "2");
  node.execute(1, "DEL", "b");
  node.execute(2, "SET", "c", "1");
  expect(await node.endTurn()).toMatch(/^MISCONF Errors writing to the log: ENOSPC/);
  repairDisk(node);
  expect(node.execute(0, "GET", "a").reply).toBe("$1\r\n1\r\n");
  expect(node.execute(1, "GET", "b").reply).toBe("$1\r\n1\r\n");
  expect(node.execute(2, "GET", "c").reply).toBe("$-1\r\n");
  node.execute(0, "SET", "a", "3");
  expect(await node.endTurn()).toBeUndefined();
  expect((await (await node.restart()).leadAll()).execute(0, "GET", "a").reply).toBe("$1\r\n3\r\n");
});

test("on a full disk, commands that add data are refused, but DEL still works", async () => {
  const node = await leadSlots();
  node.execute(0, "SET", "a", "1");
  node.plane.room.noteFailedWrite("ENOSPC");
  expect(node.execute(0, "SET", "a", "2").outcome).toBe("refused");
  expect(node.shard(0).refusal).toEqual({ reason: "limit", error: expect.stringMatching(/^OOM the disk is full/) });
  expect(node.executeAll(0, ["GET", "a"], ["SET", "a", "2"]).outcome).toBe("refused");
  expect(node.execute(0, "DEL", "a").reply).toBe(":1\r\n");
});

test("a key's watch version changes only on a write, an expiry, FLUSHDB or a rollback", async () => {
  const node = await leadSlots();
  const version = () => node.shard(0).watchVersion({ database: 0, key: Buffer.from("k") });
  const changes = (change: () => void) => {
    const before = version();
    expect(version()).toBe(before);
    change();
    return version() !== before;
  };
  expect(changes(() => node.execute(0, "SET", "k", "1"))).toBe(true);
  expect(changes(() => node.execute(0, "SET", "other", "1"))).toBe(false);
  expect(changes(() => node.execute(0, "GET", "k"))).toBe(false);
  expect(changes(() => node.execute(0, "PEXPIRE", "k", 1000))).toBe(true);
  const expires = () => {
    node.clock.advance(2000);
    node.plane.executors.endTurn();
  };
  expect(changes(expires)).toBe(true);
  expect(changes(expires)).toBe(false);
  node.execute(0, "SET", "k", "1");
  node.plane.executors.endTurn();
  const fails = () => {
    node.disk.files.failWriteWith = "EIO";
    node.execute(0, "SET", "other", "2");
    node.plane.executors.endTurn();
    node.disk.files.failWriteWith = undefined;
  };
  expect(changes(fails)).toBe(true);
  await node.shard(0).undone();
  expect(changes(() => node.execute(0, "FLUSHDB"))).toBe(true);
  node.execute(0, "SET", "other", "1");
  expect(changes(() => node.execute(0, "FLUSHDB"))).toBe(false);
});

test("onTouched calls its callback once after the key's next write commits, unless it was cancelled", async () => {
  const node = await leadSlots();
  const seen: string[] = [];
  const hook = (name: string) => () => seen.push(`${name}:${node.shard(0).state.index}`);
  node.shard(0).onTouched({ database: 0, key: Buffer.from("k") }, hook("a"));
  const forget = node.shard(0).onTouched({ database: 0, key: Buffer.from("k") }, hook("b"));
  forget();
  node.execute(0, "SET", "other", "1");
  node.execute(0, "SET", "k", "1");
  node.execute(0, "SET", "k", "2");
  expect(seen).toEqual(["a:2"]);
});

function customCommand(execute: DataCommand["execute"], flags: DataCommand["flags"] = ["write"]): DataCommand {
  return testCommand({ name: "x", arity: -1, flags, execute });
}

test("a command that misses the cache, blocks or throws leaves no write and no partial reply", async () => {
  const node = await leadSlots();
  const reply = new ReplyWriter(testMemory);
  reply.ok();
  const before = reply.length;
  const write: DataCommand["execute"] = ({ tx, reply }) => {
    tx.writeRecord({ buf: Buffer.from("k"), start: 0, end: 1 }, Buffer.from([1]), Buffer.from("v"), 0, 1);
    reply.ok();
  };
  const shard = node.shard(0);
  const missing = customCommand((context) => {
    write(context);
    throw MISS;
  });
  // The test throws MISS itself, so the engine has no read to start. A plain rollback replaces `rollbackMiss`.
  vi.spyOn(shard.data, "rollbackMiss").mockImplementationOnce(async () => shard.data.rollback());
  expect(shard.execute({ command: missing, argv: Argv.of("x") }, reply)).toEqual({ loaded: expect.any(Promise) });
  expect(shard.execute({ command: customCommand(() => BLOCK), argv: Argv.of("x") }, reply)).toBe("block");
  const failing = customCommand((context) => {
    write(context);
    throw new TypeError("broken");
  });
  expect(shard.execute({ command: failing, argv: Argv.of("x") }, reply)).toBe("refused");
  expect(shard.refusal).toEqual({ reason: "limit", error: "ERR internal error: broken" });
  expect(node.failures).toEqual([new TypeError("broken")]);
  expect(reply.length).toBe(before);
  expect(node.shard(0).recordCount).toBe(0);
  expect(shard.log.index).toBe(0);
  expect(shard.execute({ command: customCommand(write, ["readonly"]), argv: Argv.of("x") }, reply)).toBe("refused");
  expect(shard.refusal).toEqual({ reason: "limit", error: expect.stringContaining("flag write") });
  expect(node.shard(0).recordCount).toBe(0);
});

test("after any crash, the data reflects a prefix of the writes that includes every acknowledged write", async () => {
  const key = fc.constantFrom("a", "b", "c");
  const step = fc.oneof(
    { weight: 6, arbitrary: fc.record({ kind: fc.constant("set" as const), slot: fc.nat(2), key, value: fc.nat(9) }) },
    { weight: 3, arbitrary: fc.record({ kind: fc.constant("incr" as const), slot: fc.nat(2), key }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("del" as const), slot: fc.nat(2), key }) },
    { weight: 4, arbitrary: fc.constant({ kind: "turn" as const }) },
    { weight: 1, arbitrary: fc.constant({ kind: "failingTurn" as const }) },
    { weight: 2, arbitrary: fc.record({ kind: fc.constant("flush" as const), slot: fc.nat(2) }) },
    { weight: 1, arbitrary: fc.constant({ kind: "kill" as const }) },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("power" as const), seed: fc.nat() }) },
  );
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 50 }), async (steps) => {
      let node = await leadSlots({ fsync: "always", segmentBytes: 2000 });
      const contents = () => [0, 1, 2].map((slot) => node.execute(slot, "MGET", "a", "b", "c").reply);
      let acknowledged = contents();
      for (const at of steps) {
        if (at.kind === "set") node.execute(at.slot, "SET", at.key, at.value);
        else if (at.kind === "incr") node.execute(at.slot, "INCR", at.key);
        else if (at.kind === "del") node.execute(at.slot, "DEL", at.key);
        else if (at.kind === "flush") {
          await flush(node, at.slot);
          // A flush first writes the pending log entries if it depends on them, which acknowledges those writes.
          if (!node.plane.log.writer.hasUnwritten) acknowledged = contents();
        } else if (at.kind === "turn") {
          expect(await node.endTurn()).toBeUndefined();
          acknowledged = contents();
        } else if (at.kind === "failingTurn") {
          node.disk.files.failWriteWith = "ENOSPC";
          await node.endTurn();
          repairDisk(node);
          expect(contents()).toEqual(acknowledged);
        } else {
          node = await (await node.restart(at.kind === "power" ? at.seed : undefined)).leadAll();
          expect(contents()).toEqual(acknowledged);
        }
      }
    }),
    { numRuns: budget(200) },
  );
});
