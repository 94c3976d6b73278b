/**
 * A machine for tests of replication: the product's data plane over a disk in memory that can be slow or stand still.
 * The disk outlives the process. Nothing that a dead process still does reaches it.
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
/** Some twenty entries fill a segment, so that short logs can lose their beginning. */
const SEGMENT_BYTES = 2000;

/** A power cut takes all that was not synced, or a part of it that the seed chooses. */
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

  /** @param diskTime takes as long as one sync of the log or one write of the database. */
  constructor(clock: Clock = new VirtualClock(), diskTime = async () => {}) {
    this.#clock = clock;
    this.#diskTime = diskTime;
  }

  /** A started machine with empty replicas of the slots from 0 on. Their ids count up from `firstId`. */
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

  /** Recovers what the disk has. The disk takes no time for that, so the clock need not advance. */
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

  /** The disk stands still until the returned function is called. */
  holdDisk(): () => void {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#held = promise;
    return resolve;
  }

  /** Executes `count` writes of a client at the slot's leader. They are APPENDs, so a lost or repeated one shows in the digest. */
  write(slot: number, count = 1, firstValue = 0): void {
    const replica = this.replica(slot);
    for (let value = firstValue; value < firstValue + count; value++) {
      const { outcome } = executeAt(replica.shard, Argv.of("APPEND", `key-${value % KEY_COUNT}`, `${value},`));
      assert(outcome === "done", `a leader takes a write, and answered ${outcome}`);
      this.watch.onMade(replica);
    }
    this.plane.executors.requestEnd();
  }

  /** Runs a command within the current turn. */
  run(slot: number, ...parts: readonly (string | number)[]): Promise<string> {
    return runAtLeader(this.replica(slot).shard, Argv.of(...parts));
  }

  /** Flushes all slots and drops the log's full segments, whether or not followers still need them. */
  async dropLog(): Promise<void> {
    const { plane } = this;
    await plane.save();
    const { logTrimmer } = plane;
    const { limits } = logTrimmer;
    logTrimmer.limits = { ...limits, followerBytes: 0, copyBytes: 0 };
    const kept = logTrimmer.trim();
    logTrimmer.limits = limits;
    await kept;
  }
}

/** The bodies of `count` entries that a leader of slot 0 makes in `term`, from index 1 on. */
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
  return new Proxy(store, { get: (_, name: keyof Store) => (name === "write" ? write : store[name]?.bind(store)) });
}
