/** A source and the replicas of its standby, on real data planes. The test does the work of replication and of the replicator. */

import { expect } from "vitest";
import { Argv } from "../../../node/base/argv.ts";
import { present } from "../../../node/base/assert.ts";
import { crc32 } from "../../../node/base/bytes/crc32.ts";
import { CommandRegistry, loggedCommands } from "../../../node/commands/registry.ts";
import type { DataCommand } from "../../../node/commands/table/command.ts";
import { type ClusterId, replicaId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import { hashLayout } from "../../../node/meta/slot.ts";
import { INTERNAL_DATABASE } from "../../../node/meta/tables/databases.ts";
import type { CutMark, SourcePosition } from "../../../node/meta/tables/standby.ts";
import { ReplyWriter } from "../../../node/resp/reply.ts";
import { hashSlot } from "../../../node/shard/hash/slot-hash.ts";
import type { SnapshotEntry, SnapshotSource } from "../../../node/shard/replica/replica-log.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { VirtualClock } from "../clocks/virtual-clock.ts";
import { testMemory } from "../limits/test-memory.ts";
import { ReplicaMachine } from "../replication/replica-machine.ts";
import { LOG_IDENTITY, TABLE } from "../storage/test-log.ts";
import { retryMisses } from "../storage/test-run.ts";

const registry = new CommandRegistry<never>(loggedCommands);
const SOURCE_START_MS = 1_700_000_000_000;
const MIB = 1024 * 1024;

/** The words of a command. If the first element is a number, it selects the command's database. */
export type Line = readonly (string | number | Buffer)[];

export interface SiteOptions {
  readonly slots?: number;
  readonly level?: number;
  /** One hex digit, which is repeated to form the cluster id. */
  readonly cluster?: string;
  /** Whether the site's table is a standby. A standby's clock is set an hour ahead of a source's. */
  readonly isStandby?: boolean;
  readonly isApproximate?: boolean;
}

/** One machine with a replica of each slot. */
export class Site {
  readonly clock: VirtualClock;
  readonly machine: ReplicaMachine;
  readonly slots: readonly number[];
  readonly #options: SiteOptions;

  private constructor(options: SiteOptions) {
    this.#options = options;
    this.clock = new VirtualClock(SOURCE_START_MS + (options.isStandby ? 3_600_000 : 0));
    this.machine = new ReplicaMachine(this.clock);
    this.slots = Array.from({ length: options.slots ?? 1 }, (_, slot) => slot);
  }

  static async create(options: SiteOptions = {}): Promise<Site> {
    const site = new Site(options);
    await site.#start();
    await site.machine.host.create(site.slots.map((slot) => ({ table: TABLE, slot, replica: replicaId(1 + slot) })));
    return site;
  }

  replica(slot = 0): SlotReplica {
    return this.machine.replica(slot);
  }

  async lead(term: number): Promise<this> {
    for (const slot of this.slots) await this.replica(slot).becomeLeader(term);
    return this;
  }

  follow(term: number): void {
    for (const slot of this.slots) this.replica(slot).becomeFollower(term);
  }

  /** Kills the process and starts another one, whose replicas have no role yet. */
  async restart(): Promise<void> {
    expect(this.machine.watch.violations).toEqual([]);
    await this.machine.crash("kill");
    await this.#start();
  }

  /** Executes the commands as one transaction, and ends the turn. */
  async exec(...lines: readonly Line[]): Promise<string> {
    const batch = lines.map((line) => {
      const [first, ...rest] = line;
      const argv = typeof first === "number" ? Object.assign(Argv.of(...rest), { database: first }) : Argv.of(...line);
      return { argv, command: registry.resolve(argv) as DataCommand };
    });
    const { shard } = this.replica();
    const reply = new ReplyWriter(testMemory);
    const reach = { ...hashLayout(this.slots.length), hasOrderedKeys: false, isTogether: true };
    expect(await retryMisses(() => shard.executeAll({ steps: batch, table: reach }, reply))).toBe("done");
    this.machine.plane.executors.endTurn();
    return reply.buf.toString("latin1", 0, reply.length);
  }

  entriesAfter(index: number, slot = 0): readonly Buffer[] {
    return present(this.replica(slot).entriesFrom(index + 1, Number.POSITIVE_INFINITY), "the entries of a log");
  }

  /** Fills this site, a standby's leader, with a snapshot of each of the source's slots. The copy is cut 1, under claim 1. */
  async fillFrom(source: Site): Promise<this> {
    for (const slot of this.slots) {
      const { standby } = this.replica(slot);
      await standby.claim(1);
      const snapshot = await source.replica(slot).openSnapshot();
      const stager = await standby.stageCopy(1, snapshot);
      await pour(snapshot, stager);
      await stager.finish(cutOf(1));
      await standby.apply(1, 1);
    }
    return this;
  }

  /** Installs a snapshot of each of the leader's slots on this site, which must be a follower. */
  async copyFrom(leader: Site): Promise<void> {
    for (const slot of this.slots) {
      const snapshot = await leader.replica(slot).openSnapshot();
      const sink = await this.replica(slot).installSnapshot(snapshot);
      await pour(snapshot, sink);
      await sink.commit();
    }
  }

  /** Appends and applies the leader's new log entries on this site, which must be a follower. */
  async catchUpWith(leader: Site): Promise<void> {
    for (const slot of this.slots) {
      const replica = this.replica(slot);
      expect(replica.appendFromLeader(leader.entriesAfter(replica.last.index, slot)).kind).toBe("appended");
      await replica.applyAll();
    }
  }

  /** Returns the slot's time, a hash of the data that clients can see, and the number of internal keys. */
  async contents(slot = 0): Promise<{ visible: { nowMs: number; hash: string }; internalCount: number }> {
    const stored = await this.replica(slot).openStored();
    const readInternal = async () => (await stored.databases[INTERNAL_DATABASE]?.next(256, MIB))?.length ?? 0;
    let internalCount = 0;
    for (let count = await readInternal(); count > 0; count = await readInternal()) internalCount += count;
    const { hash } = await hashSlot(stored, { pause: () => undefined });
    return { visible: { nowMs: stored.nowMs, hash }, internalCount };
  }

  async #start(): Promise<void> {
    const { level = MAX_FEATURE_LEVEL, isStandby, cluster = isStandby ? "d" : "c" } = this.#options;
    const identity = { ...LOG_IDENTITY, cluster: cluster.repeat(32) as ClusterId };
    const isApproximate = () => this.#options.isApproximate === true;
    await this.machine.start({ identity, level: () => level, isApproximate, cacheBytes: 64 * MIB, segmentBytes: MIB });
    if (isStandby) this.machine.plane.executors.setStandby(TABLE, "following");
  }
}

export function cutOf(number: number): CutMark {
  return { number, timeMs: SOURCE_START_MS + number, digest: Buffer.alloc(16, number) };
}

/** Concatenates the bodies of log entries, each preceded by its length as a big-endian u32. */
export function streamOf(bodies: readonly Buffer[]): Buffer {
  return Buffer.concat(
    bodies.flatMap((body) => {
      const length = Buffer.alloc(4);
      length.writeUInt32BE(body.length);
      return [length, body];
    }),
  );
}

export function positionOf(body: Buffer): SourcePosition {
  const [term, index] = [Number(body.readBigUInt64BE(8)), Number(body.readBigUInt64BE(16))];
  return { term, index, crc: crc32(body, 0, body.length) };
}

async function pour(
  snapshot: SnapshotSource,
  target: { write(entries: readonly SnapshotEntry[]): Promise<void> },
): Promise<void> {
  for (let entries = await snapshot.next(MIB); entries.length > 0; entries = await snapshot.next(MIB)) {
    await target.write(entries);
  }
  await snapshot.close();
}
