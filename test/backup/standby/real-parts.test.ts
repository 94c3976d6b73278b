/**
 * Tests the replicator with a real archiver, archive reader and replicas, in one process.
 * Only the manager and the network links are faked.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ArchiveCopies } from "../../../backup/standby/copies/archive-copies.ts";
import type { StandbyManager } from "../../../backup/standby/ports.ts";
import { Replicator } from "../../../backup/standby/replicator.ts";
import { ArchiveFollower } from "../../../backup/standby/source/archive-follower.ts";
import { Argv } from "../../../node/base/argv.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { CommandRegistry, loggedCommands } from "../../../node/commands/registry.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import {
  type Promotion,
  type StandbyReport,
  type StandbySource,
  standbyReportSchema,
} from "../../../node/meta/api/standby-api.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { hashSlot } from "../../../node/shard/hash/slot-hash.ts";
import { MAX_PIECE_BYTES, type StandbySlot } from "../../../node/shard/standby/standby-slot.ts";
import { ArchiverWorld, DAY_MS, SLOTS } from "../../support/backup/archiver-world.ts";
import { MemoryObjectStore } from "../../support/backup/memory-object-store.ts";
import { testMemory } from "../../support/limits/test-memory.ts";
import type { ReplicaMachine } from "../../support/replication/replica-machine.ts";
import { Site } from "../../support/standby/standby-machines.ts";
import { retryMisses } from "../../support/storage/test-run.ts";

const registry = new CommandRegistry<never>(loggedCommands);
const EQUAL = "the standby equals its source";

class Standby {
  readonly store: MemoryObjectStore;
  readonly copyCauses = new Set<string | undefined>();
  promote: Promotion | undefined;
  promoted: StandbyReport["promoted"];
  /**
   * A log index of the source. The standby's slot 0 fails over while it is applying the part of a cut that contains this index.
   */
  failOverAt = Number.POSITIVE_INFINITY;
  halfAppliedCount = 0;
  readonly #world: ArchiverWorld;
  readonly #site: Site;
  #source: StandbySource | undefined;
  #replicator: Replicator | undefined;
  #term = 1;

  constructor(world: ArchiverWorld, site: Site) {
    this.#world = world;
    this.#site = site;
    this.store = Object.assign(new MemoryObjectStore(), { objects: world.store.objects });
  }

  /** Starts the replicator, and returns a function that stops it. */
  start(): () => Promise<void> {
    const scratchDirectory = mkdtempSync(join(tmpdir(), "pika-standby-"));
    const deps = { store: this.store, clock: this.#world.clock, logger: silentLogger, scratchDirectory };
    const replicator = new Replicator(
      { run: "0".repeat(16) },
      {
        ...deps,
        archive: new ArchiveFollower({ table: "orders", clusterId: undefined }, deps),
        copies: new ArchiveCopies(deps),
        slots: { at: (_table, slot) => this.#slot(slot) },
        manager: this.#manager,
      },
    );
    this.#replicator = replicator;
    const stopping = new AbortController();
    const ended = replicator.run(stopping.signal);
    const stop = async (): Promise<void> => {
      stopping.abort();
      await this.#world.finish(ended);
    };
    onTestFinished(() => stop().finally(() => rmSync(scratchDirectory, { recursive: true, force: true })));
    return stop;
  }

  async catchUp(): Promise<void> {
    const nowMs = this.#world.clock.wallMs();
    await this.#world.until(() => (this.#replicator?.report.reachedMs ?? 0) >= nowMs);
  }

  readonly #manager: StandbyManager = {
    report: async (report) => {
      this.#source ??= standbyReportSchema.parse(report).source;
      this.promoted ??= report.promoted;
      return {
        epoch: 1,
        ...(this.#source && { tableId: 1, source: this.#source }),
        spec: { url: "memory://archive", table: "orders", delaySeconds: 0, promote: this.promote },
        isPromoted: this.promoted !== undefined,
      };
    },
  };

  #slot(slot: number): StandbySlot {
    const replica = this.#site.replica(slot);
    const { standby } = replica;
    const apply: StandbySlot["apply"] = async (claim, cutNumber) => {
      const { staged } = await standby.status();
      if (slot !== 0 || (staged?.last.index ?? 0) < this.failOverAt) return standby.apply(claim, cutNumber);
      this.failOverAt = Number.POSITIVE_INFINITY;
      const written = Promise.withResolvers<void>();
      const stopWatching = replica.onWritten(written.resolve);
      const interrupted = Promise.allSettled([standby.apply(claim, cutNumber)]);
      await written.promise.finally(stopWatching);
      replica.becomeFollower(++this.#term);
      await interrupted;
      await replica.becomeLeader(++this.#term);
      if ((await standby.status()).applied?.index !== staged?.last.index) this.halfAppliedCount++;
      throw new OperatingError("NotLeading", "the leader has changed");
    };
    return {
      status: () => standby.status(),
      claim: (claim) => standby.claim(claim),
      stage: (piece) => standby.stage(piece),
      stageCopy: (claim, state) => {
        this.copyCauses.add(this.#replicator?.report.copy?.cause);
        return standby.stageCopy(claim, state);
      },
      apply,
      discard: (claim) => standby.discard(claim),
      seal: (claim, cut) => standby.seal(claim, cut),
      retime: (mode) => standby.retime(mode),
      confirm: async () => ({ behindCount: 0 }),
    };
  }
}

/** Sends writes that expose a wrong replay: their effects depend on the time, the random seed, or how often they run. */
async function writeMixture(world: ArchiverWorld, options: { isReplicated?: boolean } = {}): Promise<number> {
  await world.clock.advanceAsync(2);
  const machine = world.machine(world.leader);
  machine.plane.executors.endTurn();
  const nowMs = world.clock.wallMs();
  for (const slot of world.slots) {
    const replica = machine.replica(slot);
    const lines = [
      ["INCR", "count"],
      ["SADD", "set", ...Array.from({ length: 40 }, (_, member) => `${nowMs}-${member}`)],
      ["SPOP", "set", 15],
      ["SET", "lease", 1, "PX", 30 * DAY_MS],
      // This value is large enough to end a batch of `apply`.
      ["SET", "large", Buffer.alloc(slot === 0 ? 300_000 : 1, nowMs)],
      ["XADD", "stream", "*", "field", 1],
      ["JSON.SET", "document", "$", `{"at":${nowMs}}`],
      ["BF.ADD", "filter", nowMs],
    ];
    for (const line of lines) {
      const argv = Argv.of(...line);
      const execute = () =>
        replica.shard.execute({ command: registry.resolve(argv) as DataCommand, argv }, new ReplyWriter(testMemory));
      expect(await retryMisses(execute)).toBe("done");
    }
  }
  return world.write(3, options);
}

async function hashSlots(machine: ReplicaMachine): Promise<string[]> {
  const hashes: string[] = [];
  for (let slot = 0; slot < SLOTS; slot++) {
    const stored = await machine.replica(slot).openStored();
    // Consume the internal keys first, so that the hash leaves them out. A standby has internal keys that its source lacks.
    await stored.databases[INTERNAL_DATABASE]?.next(256, MAX_PIECE_BYTES);
    hashes.push((await hashSlot(stored, { pause: () => undefined })).hash);
  }
  return hashes;
}

async function setUp() {
  const world = await ArchiverWorld.create();
  await writeMixture(world);
  world.startArchiver();
  await world.archived();
  await writeMixture(world);
  const site = await (await Site.create({ slots: SLOTS, isStandby: true })).lead(1);
  const standby = new Standby(world, site);
  const stop = standby.start();
  const hashSource = () => world.finish(hashSlots(world.machine(world.leader)));
  const expectEqual = async (): Promise<void> => {
    await standby.catchUp();
    expect(await hashSlots(site.machine), EQUAL).toEqual(await hashSource());
  };
  await expectEqual();
  return { world, site, standby, stop, hashSource, expectEqual };
}

test("a standby follows its source through failovers on both sides and an archive gap, and can be promoted to a given time", async () => {
  const { world, site, standby, stop, hashSource, expectEqual } = await setUp();
  standby.failOverAt = world.machine(0).replica(0).last.index + 1;
  await writeMixture(world);
  await expectEqual();
  expect(standby.halfAppliedCount).toBe(1);

  await writeMixture(world, { isReplicated: false });
  await expectEqual();
  await world.failOver(1);
  await writeMixture(world);
  await expectEqual();
  expect(standby.copyCauses).toContain("LostWrites");

  await world.archivers[0]?.stop();
  await writeMixture(world);
  await world.write(100);
  for (const machine of world.machines) await world.finish(machine.dropLog());
  world.startArchiver();
  await expectEqual();
  expect(standby.copyCauses).toContain("Gap");

  await stop();
  const timeMs = await writeMixture(world);
  const hashes = await hashSource();
  await writeMixture(world);
  standby.promote = { timeMs };
  standby.start();
  await world.until(() => standby.promoted);
  expect(standby.promoted).toEqual({ reachedMs: timeMs });
  expect(await hashSlots(site.machine), EQUAL).toEqual(hashes);
});

test("a restarted replicator promotes the standby, with a shortfall, while the object store hangs", async () => {
  const { world, site, standby, stop, hashSource } = await setUp();
  const hashes = await hashSource();
  await stop();
  standby.store.before = () => new Promise(() => {});
  const lostMs = await writeMixture(world);
  standby.promote = {};
  standby.start();
  await world.until(() => standby.promoted);
  expect(standby.promoted?.shortfall?.reason).toBe("ArchiveUnreadable");
  expect(standby.promoted?.reachedMs).toBeLessThan(lostMs);
  expect(await hashSlots(site.machine), EQUAL).toEqual(hashes);
});
