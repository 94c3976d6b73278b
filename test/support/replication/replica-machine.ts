/**
 * A machine for replication tests. It runs the real data plane on an in-memory disk, which can be slow or stalled.
 * The disk survives a crash of the process, and the crashed process's pending writes never reach it.
 */

import { Argv } from "../../../node/base/argv.ts";
import { assert, present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { DataPlane, DataPlaneOptions } from "../../../node/data-plane.ts";
import type { Store } from "../../../node/engine/store/store.ts";
import { replicaId } from "../../../node/meta/ids.ts";
import type { SlotHost } from "../../../node/shard/replica/slot-host.ts";
import type { SlotReplica } from "../../../node/shard/replica/slot-replica.ts";
import { ProcessClock, VirtualClock } from "../clocks/virtual-clock.ts";
import { createDataPlane, executeAt, runAtLeader, TestDisk } from "../storage/test-data-plane.ts";
import { TABLE } from "../storage/test-log.ts";
import { ReplicaWatch } from "./replica-watch.ts";

const KEY_COUNT = 16;
/** About twenty entries fill a segment of this size, so even a short log has segments that can be trimmed. */
const SEGMENT_BYTES = 2000;

/** How a machine crashes. "powerCut" loses all unsynced data, and `powerCutSeed` loses a part of it that the seed chooses. */
export type Crash = "kill" | "powerCut" | { readonly powerCutSeed: number };

interface Process {
  readonly plane: DataPlane;
  readonly clock: ProcessClock;
  readonly watch: ReplicaWatch;
}

export class ReplicaMachine {
  disk = new TestDisk();
  readonly #clock: Clock;
  readonly #diskTime: () => Promise<void>;
  #process: Process | undefined;
  #held: Promise<void> | undefined;

  /** @param diskTime is awaited for each sync of the log and each write to the database, to simulate the disk's latency. */
  constructor(clock: Clock = new VirtualClock(), diskTime = async () => {}) {
    this.#clock = clock;
    this.#diskTime = diskTime;
  }

  /** Starts a machine with empty replicas of the slots 0 to `count` − 1. The replica ids count up from `firstId`. */
  static async withReplicas(
    count: number,
    firstId = 1,
    options: Partial<DataPlaneOptions> = {},
  ): Promise<ReplicaMachine> {
    const machine = new ReplicaMachine();
    await machine.start(options);
    await machine.host.create(
      Array.from({ length: count }, (_, slot) => ({ table: TABLE, slot, replica: replicaId(firstId + slot) })),
    );
    return machine;
  }

  get plane(): DataPlane {
    return present(this.#process, "a running process").plane;
  }

  get watch(): ReplicaWatch {
    return present(this.#process, "a running process").watch;
  }

  get host(): SlotHost {
    return this.plane.replicas;
  }

  replica(slot: number): SlotReplica {
    return present(this.host.find(TABLE, slot), `a replica of slot ${slot}`);
  }

  /**
   * Starts a process, which recovers its data from the disk.
   * The disk has no latency during recovery, so the clock need not advance.
   */
  async start(options: Partial<DataPlaneOptions> = {}, ownClock = this.#clock): Promise<void> {
    const clock = new ProcessClock(ownClock);
    let isRecovered = false;
    const awaitDisk = async (): Promise<void> => {
      if (!isRecovered) return;
      await this.#diskTime();
      await this.#held;
      if (this.#process?.clock !== clock) await new Promise(() => {});
    };
    const watch = new ReplicaWatch(awaitDisk);
    const { files, store } = this.disk;
    files.awaitRelease = awaitDisk;
    const plane = createDataPlane(
      this.disk,
      { segmentBytes: SEGMENT_BYTES, hasPeers: () => true, ...options },
      {
        clock,
        store: withSlowWrites(store, awaitDisk),
        fatal: (error) => watch.violations.push(`fatal: ${messageOf(error)}`),
      },
    );
    await plane.start();
    watch.observe(plane.replicas);
    this.#process = { plane, clock, watch };
    isRecovered = true;
  }

  async crash(crash: Crash): Promise<void> {
    this.#process?.clock.kill();
    this.#process = undefined;
    const { disk } = this;
    disk.endProcess();
    if (crash === "powerCut") for (const file of disk.files.files.values()) file.sizeBytes = file.synced.length;
    if (crash === "kill") await disk.store.close();
    else await disk.losePower(crash === "powerCut" ? 0 : crash.powerCutSeed);
  }

  /** Stalls the disk's syncs and database writes until the returned function is called. */
  holdDisk(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#held = promise;
    return resolve;
  }

  /** Executes `count` client writes at the slot's leader. They are APPENDs, so a lost or repeated write changes the digest. */
  write(slot: number, count = 1, firstValue = 0): void {
    const replica = this.replica(slot);
    for (let value = firstValue; value < firstValue + count; value++) {
      const { outcome } = executeAt(replica.shard, Argv.of("APPEND", `key-${value % KEY_COUNT}`, `${value},`));
      assert(outcome === "done", `a leader takes a write, and answered ${outcome}`);
      this.watch.onMade(replica);
    }
    this.plane.executors.requestEnd();
  }

  /** Runs a command at the slot's leader, without ending the current turn. */
  run(slot: number, ...parts: readonly (string | number)[]): Promise<string> {
    return runAtLeader(this.replica(slot).shard, Argv.of(...parts));
  }

  /** Flushes all slots and deletes the log's full segments, whether or not followers still need them. */
  async dropLog(): Promise<void> {
    const { plane } = this;
    await plane.save();
    const { logTrimmer } = plane;
    const { limits } = logTrimmer;
    logTrimmer.limits = { ...limits, followerBytes: 0, copyBytes: 0, archiveBytes: 0 };
    const kept = logTrimmer.trim();
    logTrimmer.limits = limits;
    await kept;
  }
}

/** Returns the bodies of `count` log entries, from index 1 on, as a leader of slot 0 writes them in `term`. */
export async function makeEntries(term: number, count: number): Promise<readonly Buffer[]> {
  const leader = await ReplicaMachine.withReplicas(1);
  await leader.replica(0).becomeLeader(term);
  leader.write(0, count);
  leader.plane.executors.endTurn();
  return present(leader.replica(0).entriesFrom(1, Number.POSITIVE_INFINITY), "the entries just made");
}

function withSlowWrites(store: Store, awaitDisk: () => Promise<void>): Store {
  const write: Store["write"] = async (batch, options) => {
    await awaitDisk();
    await store.write(batch, options);
  };
  const get = (_: Store, name: keyof Store) => {
    if (name === "memtableBytes") return store[name];
    return name === "write" ? write : store[name]?.bind(store);
  };
  return new Proxy(store, { get });
}
