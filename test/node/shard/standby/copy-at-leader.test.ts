import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { nextTurn } from "../../../../node/base/clock.ts";
import { incomingGenerationRange } from "../../../../node/engine/format/key-codec.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import { INTERNAL_DATABASE } from "../../../../node/meta/tables/databases.ts";
import { KIND_MARK } from "../../../../node/shard/standby/copy-marks.ts";
import { fillCopy, makeSource, STRINGS } from "../../../support/replication/source-copy.ts";
import { TestDataPlane, TestDisk } from "../../../support/storage/test-data-plane.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

const OLD = ["$3\r\nold\r\n", "$-1\r\n", "$-1\r\n"];
const NEW = ["$-1\r\n", "$3\r\nnew\r\n", "$2\r\nat\r\n"];

async function startLeader(options = {}): Promise<TestDataPlane> {
  const node = await new TestDataPlane(new TestDisk(), options).lead(1);
  await node.run(0, "SET", "before", "old");
  await node.endTurn();
  return node;
}

/** Reads one key of the old data, one key of the copy, and the standby's internal position record. */
async function readState(node: TestDataPlane): Promise<string[]> {
  const replies = await node.read(0, ["before", "copied"]);
  node.database = INTERNAL_DATABASE;
  const record = await node.read(0, ["position"]);
  node.database = 0;
  return [...replies, ...record];
}

async function countIncoming({ disk }: TestDataPlane): Promise<number> {
  const iterator = disk.store.iterate(incomingGenerationRange());
  return (await iterator.next(100).finally(() => iterator.close())).length;
}

describe("a base copy installed on a leader", () => {
  test("is invisible until it is applied, and then replaces the slot's state at the next log index", async () => {
    const [node, source] = [await startLeader(), await makeSource()];
    const replica = node.replica(0);
    await replica.becomeLeader(7);
    const copy = await fillCopy(replica, source);
    expect(await readState(node)).toEqual(OLD);
    const { interruptionCount } = replica.shard;
    let touchCount = 0;
    replica.shard.onTouched({ database: 0, key: Buffer.from("copied") }, () => touchCount++);
    await copy.apply(STRINGS);
    await copy.abort();
    expect(await readState(node)).toEqual(NEW);
    expect(replica.last).toMatchObject({ term: 7, index: 2 });
    expect([replica.applied, replica.firstIndex, replica.durableIndex]).toEqual([replica.last, 3, 2]);
    expect(replica.readHistory().slice(-2)).toEqual([
      { term: 1, index: 1 },
      { term: 7, index: 2 },
    ]);
    expect(replica.shard.state.nowMs).toBe(source.state.nowMs);
    expect(replica.shard.recordCount).toBe(source.state.keyCount);
    expect(replica.shard.interruptionCount).toBeGreaterThan(interruptionCount);
    expect(touchCount).toBeGreaterThan(0);
    // Create another large list. Its tree must not get the id of a tree that came with the copy.
    await node.run(0, "RPUSH", "other", ...Array.from({ length: 100 }, () => "o".repeat(100)));
    expect(await node.run(0, "LINDEX", "list", 50)).toContain("l".repeat(100));
    expect(node.fatals).toEqual([]);
  });

  test("sets the standby's position in the source's log, which survives a power cut", async () => {
    const [node, { state, entries }] = [await startLeader(), await makeSource()];
    node.plane.executors.setStandby(TABLE, "following");
    const { standby } = node.replica(0);
    const cut = { number: 1, timeMs: 0, digest: Buffer.alloc(16, 7) };
    await standby.claim(3);
    const stager = await standby.stageCopy(3, state);
    await stager.write(entries);
    await stager.finish(cut);
    const status = { claim: 3, applied: state.position, cut };
    expect(await standby.apply(3, 1)).toEqual(status);
    const restarted = await new TestDataPlane(await node.die(1)).lead(1);
    restarted.plane.executors.setStandby(TABLE, "following");
    expect(await restarted.replica(0).standby.status()).toEqual(status);
    expect(await restarted.read(0, ["before", "copied"])).toEqual(NEW.slice(0, 2));
  });

  test("on a standby, truncating the log saves no lost writes", async () => {
    const node = await startLeader();
    node.plane.executors.setStandby(TABLE, "following");
    node.replica(0).becomeFollower(2);
    expect(await node.replica(0).cutBehind({ index: 0 })).toEqual({ kind: "cut", lostCount: 0, path: undefined });
    expect([node.replica(0).last.index, node.plane.lostEntryCount]).toEqual([0, 0]);
  });

  test("keeps the source's numbered databases, and its internal records survive FLUSHALL", async () => {
    const node = await startLeader();
    await (await fillCopy(node.replica(0), await makeSource({ database: 3 }))).apply(STRINGS);
    node.database = 3;
    expect(await node.read(0, ["copied"])).toEqual([NEW[1]]);
    await node.run(0, "FLUSHALL");
    expect(await readState(node)).toEqual(["$-1\r\n", "$-1\r\n", NEW[2]]);
  });

  test("is applied either completely or not at all if the power fails", async () => {
    const source = await makeSource();
    const seen = new Set<string>();
    for (let writeCount = 0; writeCount <= 2; writeCount++) {
      for (const isFlushed of [false, true]) {
        const node = await startLeader();
        if (isFlushed) await node.plane.save();
        const copy = await fillCopy(node.replica(0), source);
        const { store } = node.disk;
        const write = store.write;
        const stalled = Promise.withResolvers<void>();
        let leftCount = writeCount;
        store.write = (batch, options) => {
          if (leftCount-- > 0) return write.call(store, batch, options);
          stalled.resolve();
          return new Promise(() => {});
        };
        await Promise.race([copy.apply(STRINGS), stalled.promise]);
        store.write = write;
        node.disk.endProcess();
        await node.disk.losePower(1);
        const restarted = await new TestDataPlane(node.disk).lead(1);
        const state = await readState(restarted);
        expect(state).toEqual(writeCount < 2 ? OLD : NEW);
        expect(await countIncoming(restarted)).toBe(0);
        seen.add(state.join());
        // If the switch to the copy was lost, the next entry may reuse its log index. That must survive a restart.
        await restarted.run(0, "SET", "later", "1");
        await restarted.endTurn();
        await restarted.plane.save();
        const again = await new TestDataPlane(await restarted.die(2)).lead(1);
        expect([await readState(again), await again.read(0, ["later"])]).toEqual([state, ["$1\r\n1\r\n"]]);
      }
    }
    expect(seen.size).toBe(2);
  });

  test("is refused while the slot is fenced, and can be applied afterwards", async () => {
    const node = await startLeader();
    const replica = node.replica(0);
    const copy = await fillCopy(replica, await makeSource());
    const release = Promise.withResolvers<void>();
    const flushing = node.plane.engine.lock.runAlone(() => release.promise);
    const applying = copy.apply(STRINGS);
    while (replica.isServing) await nextTurn();
    replica.setFenced(true);
    release.resolve();
    await flushing;
    await expect(applying).rejects.toMatchObject({ code: "NotLeading" });
    await expect(copy.apply(STRINGS)).rejects.toMatchObject({ code: "NotLeading" });
    replica.setFenced(false);
    expect(await readState(node)).toEqual(OLD);
    await copy.apply(STRINGS);
    expect(await readState(node)).toEqual(NEW);
    expect(node.plane.engine.slot(TABLE, 0)?.databases?.keyCounts[INTERNAL_DATABASE]).toBe(STRINGS.length);
  });

  test("is refused after the term changes, and abort() then discards its data", async () => {
    const node = await startLeader();
    const copy = await fillCopy(node.replica(0), await makeSource());
    await node.replica(0).becomeLeader(2);
    await expect(copy.apply(STRINGS)).rejects.toMatchObject({ code: "NotLeading" });
    expect(await countIncoming(node)).toBe(1);
    await copy.abort();
    expect([await countIncoming(node), await readState(node)]).toEqual([0, OLD]);
  });

  test.each([
    ["with", true],
    ["without", false],
  ])("gets a newly built ordered index: source %s an index", async (_, hasIndex) => {
    const node = await startLeader({ hasOrderedKeys: () => true });
    await (await fillCopy(node.replica(0), await makeSource({ hasIndex }))).apply(STRINGS);
    const space = present(node.plane.engine.slot(TABLE, 0), "the slot");
    expect(space.hasKeyIndex).toBe(false);
    while (!space.hasKeyIndex) await node.clock.advanceAsync(250);
    expect(space.index?.runs.list.reduce((sum, { entryCount }) => sum + entryCount, 0)).toBe(3);
  });

  test("is refused if the disk lacks space for it", async () => {
    const [node, { state, entries }] = [await startLeader(), await makeSource()];
    const copy = await node.replica(0).openCopy({ ...state, sizeBytes: 2 ** 52 });
    await copy.write(entries);
    await expect(copy.finish()).rejects.toMatchObject({ code: "NoRoom", message: expect.stringContaining("enlarge") });
    expect(await countIncoming(node)).toBe(0);
  });

  test("is refused if its mark names a feature level above the cluster's", async () => {
    const write = async (markLevel: number) => {
      const [node, { state }] = [await startLeader({ level: () => MIN_FEATURE_LEVEL }), await makeSource()];
      await (await node.replica(0).openCopy(state)).write([{ key: Buffer.of(KIND_MARK), value: Buffer.of(markLevel) }]);
    };
    await expect(write(MAX_FEATURE_LEVEL)).rejects.toMatchObject({
      code: "EntryTooNew",
      message: expect.stringContaining(`needs feature level ${MAX_FEATURE_LEVEL}`),
    });
    // A replicator of 0.8.0 sends this mark before a copy that may have kept expiry entries.
    await write(8);
  });

  test.each([[[]], [[9, 0, 0, 0, 0, 0]], [[2, 0]]])("is refused if it contains a malformed key: %j", async (key) => {
    const [node, { state }] = [await startLeader(), await makeSource()];
    const copy = await node.replica(0).openCopy(state);
    const entry = { key: Buffer.from(key), value: Buffer.of(1) };
    await expect(copy.write([entry])).rejects.toMatchObject({ code: "BadEntries" });
  });
});
