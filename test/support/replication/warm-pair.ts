/**
 * A leader and a follower of three slots, for tests of cache warming.
 * There is no link between them, so the test itself passes log entries and cached records to the follower.
 */

import { present } from "../../../node/base/assert.ts";
import type { DataPlaneOptions } from "../../../node/data-plane.ts";
import type { IntakeOutcome } from "../../../node/engine/warming/warm-intake.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { CountedSlot } from "../../../node/shard/replica/replica-warming.ts";
import { openWarmRecords, readWarmRecord } from "../../../node/wire/replication/warming.ts";
import { leadSlots, openSlots, type TestDataPlane } from "../storage/test-data-plane.ts";
import { TABLE } from "../storage/test-log.ts";

type Words = readonly (string | number)[];

export class WarmPair {
  readonly leader: TestDataPlane;
  follower: TestDataPlane;
  /** The follower's background checks, in which it compares offered records with those in its database. */
  readonly checks: Promise<boolean>[] = [];

  private constructor(leader: TestDataPlane, follower: TestDataPlane) {
    this.leader = leader;
    this.follower = follower;
  }

  static async start(ofFollower: Partial<DataPlaneOptions> = {}): Promise<WarmPair> {
    const level = () => MAX_FEATURE_LEVEL;
    const pair = new WarmPair(await leadSlots({ level }), await openSlots({ level, ...ofFollower }));
    pair.#follow();
    return pair;
  }

  get intake() {
    return this.follower.plane.engine.warmIntake;
  }

  /** Runs commands at the leader of `slot`, and replicates them. */
  async write(commands: readonly Words[], slot = 0): Promise<void> {
    for (const words of commands) await this.leader.run(slot, ...words);
    await this.ship(slot);
  }

  /** Lets the follower append and apply the entries that it lacks. */
  async ship(slot = 0): Promise<void> {
    await this.leader.endTurn();
    const replica = this.follower.replica(slot);
    replica.appendFromLeader(
      present(this.leader.replica(slot).entriesFrom(replica.last.index + 1, Infinity), "entries"),
    );
    await this.follower.endTurn();
    await replica.applyAll();
  }

  /** Restarts the follower with all its data in its database, and none in its cache. */
  async chill(): Promise<void> {
    await this.follower.plane.save();
    this.follower = await this.follower.restart();
    this.#follow();
    this.intake.checkEvery = 1;
  }

  /** Walks the leader's cache, and returns all the records that it would send for these slots. */
  walk(slots = [0], batchBytes = 16 * 1024): CountedSlot[] {
    const walk = this.leader.plane.replicas.warming.walk(slots.map((slot) => ({ table: TABLE, slot })));
    const found: CountedSlot[] = [];
    while (!walk.isDone) found.push(...walk.next(batchBytes));
    return found;
  }

  /**
   * Offers each slot's records to the follower's cache.
   * Returns the first outcome other than `taken`, or `taken` if there is none.
   */
  offer(slots: readonly CountedSlot[], order = "first"): IntakeOutcome {
    for (const slot of slots) {
      const offered = { ...slot, order, input: openWarmRecords(slot.records), checks: this.checks };
      let outcome: IntakeOutcome = "again";
      while (outcome === "again") outcome = this.follower.plane.replicas.warming.offer(offered);
      if (outcome !== "taken") return outcome;
    }
    return "taken";
  }

  /** Makes the follower lead the slot. */
  async promote(slot = 0): Promise<void> {
    await this.follower.replica(slot).becomeLeader(2);
  }

  /** Runs commands at the promoted follower. Returns their replies, and how many reads of its database they took. */
  async ask(commands: readonly Words[], slot = 0): Promise<{ replies: string[]; readCount: number }> {
    await Promise.all(this.checks);
    const { engine } = this.follower.plane;
    const before = engine.diskReadCount;
    const replies: string[] = [];
    for (const words of commands) replies.push(await this.follower.run(slot, ...words));
    return { replies, readCount: engine.diskReadCount - before };
  }

  #follow(): void {
    for (const replica of this.follower.plane.replicas.all()) replica.becomeFollower(1);
  }
}

/** Returns `database/key` for each record, with a star if it is marked as used. */
export function listKeys(slots: readonly { readonly records: Buffer }[]): string[] {
  const keys: string[] = [];
  for (const { records } of slots) {
    for (const input = openWarmRecords(records); input.remaining > 0;) {
      const { database, isUsed, entry } = readWarmRecord(input);
      keys.push(`${database}/${entry.key}${isUsed ? "*" : ""}`);
    }
  }
  return keys;
}
