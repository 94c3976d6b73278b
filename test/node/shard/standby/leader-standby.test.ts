import { describe, expect, it } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { codeOf } from "../../../../node/base/errors.ts";
import { Prng } from "../../../../node/base/prng.ts";
import { MAX_FEATURE_LEVEL, MIN_FEATURE_LEVEL } from "../../../../node/meta/protocol-version.ts";
import type { SourcePosition } from "../../../../node/meta/tables/standby.ts";
import { encodeRecord } from "../../../../node/shard/standby/standby-record.ts";
import { MAX_PIECE_BYTES, type StagedPiece } from "../../../../node/shard/standby/standby-slot.ts";
import { seeds } from "../../../support/random-budget.ts";
import { cutOf, type Line, positionOf, Site, streamOf } from "../../../support/standby/standby-machines.ts";
import { TABLE } from "../../../support/storage/test-log.ts";

/** The number of internal keys in a standby's slot: the standby record, and the position in the source's log. */
const OWN_KEY_COUNT = 2;

interface Part {
  readonly claim?: number;
  readonly cut?: number;
  readonly after: SourcePosition;
  readonly last: SourcePosition;
  readonly bytes: Buffer;
}

function piecesOf({ claim = 1, cut = 2, after, last, bytes }: Part, pieceBytes = MAX_PIECE_BYTES): StagedPiece[] {
  const count = Math.max(1, Math.ceil(bytes.length / pieceBytes));
  return Array.from({ length: count }, (_, number) => ({
    claim,
    after,
    number,
    bytes: bytes.subarray(number * pieceBytes, (number + 1) * pieceBytes),
    end: number === count - 1 ? { cut: cutOf(cut), last } : undefined,
  }));
}

async function stageAll(site: Site, pieces: readonly StagedPiece[], slot = 0): Promise<void> {
  for (const piece of pieces) await site.replica(slot).standby.stage(piece);
}

function refusalOf(call: Promise<unknown>): Promise<string | undefined> {
  return call.then(() => "none", codeOf);
}

/** Resolves at the end of the next turn that logs an entry of the slot, before that entry is executed. */
function nextWrite(site: Site, slot = 0): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  return promise.finally(site.replica(slot).onWritten(resolve));
}

/** Creates a source and a standby with one slot, and then runs `lines` on the source. `part` has the entries that result. */
async function setUp(lines: readonly Line[] = [["SET", "a", 1]], sourceLevel = MAX_FEATURE_LEVEL) {
  const source = await (await Site.create({ level: sourceLevel })).lead(7);
  await source.exec(["SET", "first", 1]);
  const site = await (await (await Site.create({ isStandby: true })).lead(1)).fillFrom(source);
  const after = source.replica().last;
  for (const line of lines) await source.exec(line);
  const bodies = source.entriesAfter(after.index);
  const part = { after, last: source.replica().last, bytes: streamOf(bodies) };
  return { source, site, standby: site.replica().standby, part, bodies };
}

/** Commands whose log entries are too large for the standby to apply in one batch. */
const TWO_BATCHES: readonly Line[] = [
  ["INCR", "n"],
  ["SET", "large", Buffer.alloc(300_000, 1)],
  ["INCR", "n"],
];

function drawTransaction(random: Prng): Line[] {
  const below = (bound: number) => random.nextBelow(bound);
  const key = (name: string) => `${name}${below(4)}`;
  const members = (count: number) => Array.from({ length: count }, () => `m${below(100_000)}`);
  const set = key("set");
  const stream = key("stream");
  const choices: (() => Line[])[] = [
    () => [["SADD", set, ...members(20)]],
    () => [["SPOP", set, 3]],
    () => [
      ["SPOP", key("set")],
      ["INCR", key("count")],
      ["SMOVE", set, key("set"), "m1"],
      ["SPOP", set, 2],
    ],
    () => Array.from({ length: 60 }, () => ["XADD", stream, "MAXLEN", "~", 50, "*", "f", below(100)]),
    () => [["SET", key("lease"), 1, "PX", 100 + below(400)]],
    () => [["PEXPIRE", key("lease"), 500]],
    () => [["INCR", key("lease")]],
    () => [
      ["HSET", "hash", key("f"), 1],
      ["HPEXPIRE", "hash", 200, "FIELDS", 1, key("f")],
    ],
    () => [[below(3), "APPEND", key("text"), below(100)]],
    () => [["MSET", key("a"), below(9), key("b"), below(9), key("c"), below(9)]],
  ];
  const rare: (() => Line[])[] = [() => [[below(3), "FLUSHDB"]], () => [["SWAPDB", 1, below(3)]], () => [["FLUSHALL"]]];
  const from = below(25) === 0 ? rare : choices;
  return present(from[below(from.length)], "a choice")();
}

/**
 * Returns four large transactions, one for each special path of the replay: a value that is built in a draft, a time-sliced batch
 * of commands, an entry with its own buffer, and a command that runs in steps.
 */
function largeTransactions(round: number): Line[][] {
  return [
    [["SADD", "{big}set", ...Array.from({ length: 5000 }, (_, i) => `${round}-${i}`)]],
    Array.from({ length: 300 }, () => ["SPOP", "{big}set"]),
    [["SET", "{big}text", Buffer.alloc(round === 1 ? 1_200_000 : 300_000, round)]],
    [["SUNIONSTORE", "{big}union", "{big}set"]],
  ];
}

describe("a standby's slot", () => {
  it("does not count staged log entries in its size once they are applied", async () => {
    const { source, site, standby, part } = await setUp(TWO_BATCHES);
    await stageAll(site, piecesOf(part));
    await standby.apply(1, 2);
    const sizeOf = (one: Site) => one.replica().shard.data.usedBytes as number;
    expect(sizeOf(site)).toBeLessThan(1.1 * sizeOf(source));
  });

  it.each(seeds({ first: 1, count: 2 }))(
    "ends up with the source's data on every replica, despite restarts and failovers: seed %i",
    async (seed) => {
      const random = new Prng(seed);
      const source = await (await Site.create({ slots: 2 })).lead(9);
      for (let i = 0; i < 20; i++) await source.exec(...drawTransaction(random));
      let [leader, follower] = [
        await (await (await Site.create({ slots: 2, isStandby: true })).lead(1)).fillFrom(source),
        await Site.create({ slots: 2, isStandby: true }),
      ];
      await follower.copyFrom(leader);
      let term = 1;
      let halfAppliedCount = 0;
      const disturb = async (isRestart: boolean) => {
        leader.follow(++term);
        await follower.catchUpWith(leader);
        if (isRestart) await leader.restart();
        else [leader, follower] = [follower, leader];
        follower.follow(term);
        await leader.lead(++term);
      };

      for (let round = 0; round < 5; round++) {
        const cut = 2 + round;
        const starts = source.slots.map((slot) => source.replica(slot).last);
        for (let i = 0; i < 40; i++) {
          if (i === 20 && round % 2 === 1) for (const lines of largeTransactions(round)) await source.exec(...lines);
          source.clock.jumpWall(random.nextBelow(40));
          if (random.nextBelow(10) === 0) source.replica(i % 2).shard.advanceTime();
          await source.exec(...drawTransaction(random));
        }
        for (const [slot, after] of starts.entries()) {
          const { last } = source.replica(slot);
          const bytes = streamOf(source.entriesAfter(after.index, slot));
          const pieceBytes = Math.min(MAX_PIECE_BYTES, 1 + random.nextBelow(bytes.length) + (bytes.length >> 3));
          const pieces = piecesOf({ cut, after, last, bytes }, pieceBytes);
          await stageAll(leader, pieces.slice(0, random.nextBelow(pieces.length + 1)), slot);
          if (random.nextBelow(4) === 0) await disturb(false);
          await stageAll(leader, pieces, slot);
          if (random.nextBelow(2) === 0) await leader.machine.plane.save();
          const interrupted = refusalOf(leader.replica(slot).standby.apply(1, cut));
          await nextWrite(leader, slot);
          await disturb((round + seed) % 3 === 0 || (round === 3 && seed % 2 === 0));
          expect(await interrupted).toBe("NotLeading");
          const { standby } = leader.replica(slot);
          const { applied } = await standby.status();
          if (applied !== undefined && applied.index > after.index && applied.index < last.index) halfAppliedCount++;
          const done = { claim: 1, applied: last, cut: cutOf(cut), staged: undefined, sealed: undefined };
          expect(await Promise.all([standby.apply(1, cut), standby.apply(1, cut)])).toEqual([done, done]);
          expect(await refusalOf(stageAll(leader, pieces, slot))).toBe("OutOfStep");
        }
        await follower.catchUpWith(leader);
        for (const slot of source.slots) {
          const { visible } = await source.contents(slot);
          expect(await leader.contents(slot)).toEqual({ visible, internalCount: OWN_KEY_COUNT });
          expect(await follower.replica(slot).digest()).toBe(await leader.replica(slot).digest());
        }
      }
      expect(halfAppliedCount).toBeGreaterThan(1);
      expect([...leader.machine.watch.violations, ...follower.machine.watch.violations]).toEqual([]);
    },
  );

  it("records the source position of a large entry when it applies the entry", async () => {
    const { site, source, standby } = await setUp([]);
    for (const [i, lines] of [...largeTransactions(0), [["SET", "huge", Buffer.alloc(9_000_000, 2)]]].entries()) {
      const after = source.replica().last;
      await source.exec(...lines);
      const { last } = source.replica();
      await stageAll(site, piecesOf({ cut: 2 + i, after, last, bytes: streamOf(source.entriesAfter(after.index)) }));
      expect((await standby.apply(1, 2 + i)).applied).toEqual(last);
    }
    expect(await site.contents()).toEqual({ ...(await source.contents()), internalCount: OWN_KEY_COUNT });
  });

  it("refuses entries of this release's feature level while its cluster is held at the previous one", async () => {
    const source = await (await Site.create()).lead(7);
    const held = await (await (await Site.create({ isStandby: true, level: MIN_FEATURE_LEVEL })).lead(1)).fillFrom(
      source,
    );
    const after = source.replica().last;
    await source.exec(["SET", "a", 1]);
    const part = { after, last: source.replica().last, bytes: streamOf(source.entriesAfter(after.index)) };
    expect(await refusalOf(stageAll(held, piecesOf(part)))).toBe("EntryTooNew");
  });

  it.each([1, 3])(
    "keeps the feature level of the source's entries, and recovers them after a restart: level %i",
    async (level) => {
      const { site, source, part } = await setUp(TWO_BATCHES, level);
      await stageAll(site, piecesOf(part));
      await site.machine.plane.save();
      await site.restart();
      await (await site.lead(2)).replica().standby.apply(1, 2);
      expect(site.entriesAfter(site.replica().last.index - 4).map((body) => body.readUInt16BE(40))).toEqual([
        level,
        level,
        level,
        MAX_FEATURE_LEVEL,
      ]);
      await site.restart();
      expect((await (await site.lead(3)).contents()).visible).toEqual((await source.contents()).visible);
    },
  );

  it("hides staged entries from clients until they are applied", async () => {
    const { site, standby, part } = await setUp();
    const before = await site.contents();
    const { index } = site.replica().last;
    await stageAll(site, piecesOf(part));
    expect((await site.contents()).visible).toEqual(before.visible);
    expect((await standby.status()).staged).toEqual({ kind: "entries", cut: cutOf(2), last: part.last });
    await standby.apply(1, 2);
    expect(site.replica().last.index).toBe(index + 3);
  });

  it("advances to the next cut even if the source has no new entries for the slot", async () => {
    const { site, standby, part } = await setUp([]);
    await stageAll(site, piecesOf(part));
    expect(await standby.apply(1, 2)).toMatchObject({ applied: part.after, cut: cutOf(2) });
  });

  it.each([7, 1000])(
    "ignores staged entries beyond the stated last position: pieces of %i bytes",
    async (pieceBytes) => {
      const { site, standby, part, bodies } = await setUp(Array.from({ length: 5 }, () => ["INCR", "n"]));
      const last = positionOf(present(bodies[1], "an entry"));
      const wrong = piecesOf({ ...part, last: { ...last, crc: 1 } }, pieceBytes);
      expect(await refusalOf(stageAll(site, wrong))).toBe("BadEntries");
      await stageAll(site, piecesOf({ ...part, last, bytes: part.bytes.subarray(0, -3) }, pieceBytes));
      expect((await standby.apply(1, 2)).applied).toEqual(last);
      expect(await site.exec(["GET", "n"])).toBe("$1\r\n2\r\n");
      expect((await site.contents()).internalCount).toBe(OWN_KEY_COUNT);
    },
  );

  it("rejects entries that it cannot execute, or that do not continue from its position", async () => {
    const { site, standby, part, bodies } = await setUp([["SET", "abc", "de"]]);
    const stageChanged = (change: (body: Buffer) => unknown) => {
      const body = Buffer.from(present(bodies[0], "an entry"));
      change(body);
      return refusalOf(stageAll(site, piecesOf({ ...part, bytes: streamOf([body]), last: positionOf(body) })));
    };
    const changes: Record<string, [string, (body: Buffer) => unknown]> = {
      level: ["EntryTooNew", (body) => body.writeUInt16BE(MAX_FEATURE_LEVEL + 1, 40)],
      command: ["EntryTooNew", (body) => body.write("ZAP", 56)],
      read: ["BadEntries", (body) => body.write("\0\0\0\x04MGET\0\0\0\x02", 52)],
      database: ["BadEntries", (body) => body.writeUInt8(17 << 3, 48)],
      slot: ["BadEntries", (body) => body.writeUInt16BE(1, 2)],
      term: ["BadEntries", (body) => body.writeUInt8(255, 8)],
      index: ["BadEntries", (body) => body.writeUInt8(9, 23)],
      previousCrc: ["BadEntries", (body) => body.writeUInt32BE(1, 36)],
      flags: ["BadEntries", (body) => body.writeUInt8(4, 1)],
      count: ["BadEntries", (body) => body.writeUInt32BE(2, 44)],
    };
    const { last } = site.replica();
    for (const [name, [code, change]] of Object.entries(changes)) expect(await stageChanged(change), name).toBe(code);
    for (const bytes of [part.bytes.subarray(0, -1), Buffer.alloc(4), Buffer.alloc(4, 255)]) {
      expect(await refusalOf(stageAll(site, piecesOf({ ...part, bytes })))).toBe("BadEntries");
    }
    const after = { ...part.after, crc: 1 };
    expect(await refusalOf(stageAll(site, piecesOf({ ...part, after })))).toBe("OutOfStep");
    expect(await refusalOf(stageAll(site, piecesOf(part, 30).slice(1)))).toBe("OutOfStep");
    expect(await refusalOf(standby.apply(1, 2))).toBe("OutOfStep");
    expect(site.replica().last).toEqual(last);
  });

  it("accepts calls only from the replicator with the highest claim", async () => {
    const { site, standby, part } = await setUp();
    await stageAll(site, piecesOf(part, 30).slice(0, 1));
    expect(await refusalOf(standby.claim(1))).toBe("Unclaimed");
    await standby.claim(2);
    expect((await site.contents()).internalCount).toBe(OWN_KEY_COUNT);
    const pieces = piecesOf({ ...part, claim: 2 }, 30);
    expect(await refusalOf(stageAll(site, pieces.slice(1)))).toBe("OutOfStep");
    await stageAll(site, pieces);
    expect((await standby.claim(3)).staged?.last).toEqual(part.last);
    const calls = [stageAll(site, pieces), standby.apply(2, 2), standby.discard(2), standby.seal(4, cutOf(2))];
    expect(new Set(await Promise.all(calls.map(refusalOf)))).toEqual(new Set(["Unclaimed"]));
    expect((await standby.apply(3, 2)).applied).toEqual(part.last);
  });

  it("stops applying when it is fenced, and stages nothing new until the half-applied entries are discarded", async () => {
    const { site, standby, part } = await setUp(TWO_BATCHES);
    const replica = site.replica();
    await stageAll(site, piecesOf(part));
    const applying = refusalOf(standby.apply(1, 2));
    await nextWrite(site);
    replica.setFenced(true);
    expect(await applying).toBe("NotLeading");
    replica.setFenced(false);
    const applied = present((await standby.status()).applied, "a position");
    expect(applied.index).toBe(part.after.index + 1);
    const empty = piecesOf({ after: applied, last: applied, bytes: Buffer.alloc(0) });
    expect(await refusalOf(stageAll(site, empty))).toBe("OutOfStep");

    const discarding = standby.discard(1);
    await nextWrite(site);
    replica.setFenced(true);
    replica.setFenced(false);
    await discarding;
    expect(await standby.status()).toMatchObject({ applied, staged: undefined, cut: cutOf(1) });
  });

  it("accepts writes after a promotion only once it has applied its whole log", async () => {
    const { site, standby, part } = await setUp();
    const { shard } = site.replica();
    await stageAll(site, piecesOf(part));
    const staged = site.replica().last;
    const applying = refusalOf(standby.apply(1, 2));
    await nextWrite(site);
    expect(site.replica().appendedIndex).toBe(staged.index + 1);
    expect(shard.markWatch([{ database: 0, key: Buffer.from("a") }])?.position).toEqual(staged);
    site.machine.plane.executors.setStandby(TABLE, undefined);
    expect(shard.isServing).toBe(false);
    expect(await applying).toBe("NotStandby");
    expect(await site.exec(["INCR", "a"])).toBe(":2\r\n");
  });

  it("refuses new entries when disk space is low, but still applies staged entries and can be sealed", async () => {
    const { site, standby, part } = await setUp();
    await stageAll(site, piecesOf(part));
    site.machine.plane.room.watermarkBytes = Number.MAX_SAFE_INTEGER;
    expect(await refusalOf(stageAll(site, piecesOf(part)))).toBe("NoRoom");
    await standby.apply(1, 2);
    await standby.seal(1, cutOf(2));
    expect(await standby.status()).toMatchObject({ applied: part.last, sealed: cutOf(2) });
  });

  it("can retry an apply whose log write failed", async () => {
    const { site, source, standby, part } = await setUp(TWO_BATCHES);
    await stageAll(site, piecesOf(part));
    site.machine.disk.files.failWriteWith = "ENOSPC";
    expect(await refusalOf(standby.apply(1, 2))).toBe("NoRoom");
    site.machine.disk.files.failWriteWith = undefined;
    await standby.apply(1, 2);
    expect((await site.contents()).visible).toEqual((await source.contents()).visible);
  });

  it("accepts no more changes once it is sealed for promotion", async () => {
    const { site, standby, part } = await setUp();
    await stageAll(site, piecesOf(part));
    await standby.seal(1, cutOf(1));
    const { last } = site.replica();
    await standby.seal(5, cutOf(1));
    expect(await standby.claim(5)).toMatchObject({ claim: 1, staged: undefined, sealed: cutOf(1) });
    expect(await refusalOf(stageAll(site, piecesOf(part)))).toBe("OutOfStep");
    expect(await refusalOf(standby.apply(1, 2))).toBe("OutOfStep");
    expect([site.replica().last, (await site.contents()).internalCount]).toEqual([last, OWN_KEY_COUNT]);
    site.follow(2);
    expect(await refusalOf(standby.status())).toBe("NotLeading");
    site.machine.plane.executors.setStandby(TABLE, undefined);
    expect(await refusalOf(standby.status())).toBe("NotStandby");
  });

  it("can follow a promoted standby of another cluster that has the same table id", async () => {
    const { site: middle, standby, part } = await setUp();
    const next = await (await (await Site.create({ isStandby: true, cluster: "e" })).lead(1)).fillFrom(middle);
    const after = middle.replica().last;
    await stageAll(middle, piecesOf(part));
    await standby.apply(1, 2);
    await standby.seal(1, cutOf(2));
    middle.machine.plane.executors.setStandby(TABLE, undefined);
    await middle.exec(["INCR", "a"]);
    const { last } = middle.replica();
    await stageAll(next, piecesOf({ after, last, bytes: streamOf(middle.entriesAfter(after.index)) }));
    expect(await next.replica().standby.apply(1, 2)).toMatchObject({ applied: last, sealed: undefined });
    expect((await next.contents()).visible).toEqual((await middle.contents()).visible);
  });

  it("encodes its state record as docs/formats/standby.md shows", () => {
    const record = encodeRecord({ claim: 3, pieceCount: 0, cut: cutOf(0) });
    const hex = `01 01 0000000000000003 00000000 0000000000000000 0000018bcfe56800 ${"00".repeat(16)}`;
    expect(record.toString("hex")).toBe(hex.replaceAll(" ", ""));
  });
});
