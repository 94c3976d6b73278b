/**
 * `LinkedNodes` whose table is a standby with one slot.
 * The test acts as the replicator: it has an in-memory source table, and a replicator's peer links to the nodes.
 */

import { onTestFinished } from "vitest";
import { StandbyLinks } from "../../../backup/standby/links/standby-links.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { MAX_FEATURE_LEVEL } from "../../../node/meta/protocol-version.ts";
import type { CutMark } from "../../../node/meta/tables/standby.ts";
import type { TopologyTable } from "../../../node/meta/topology/topology.ts";
import { PeerPool } from "../../../node/peers/peer-pool.ts";
import { createPeerSecret } from "../../../node/peers/peer-secret.ts";
import type { SlotShard } from "../../../node/shard/slot-shard.ts";
import { MAX_PIECE_BYTES, type StandbySlot } from "../../../node/shard/standby/standby-slot.ts";
import { streamOf } from "../standby/standby-machines.ts";
import { TestDataPlane, TestDisk } from "../storage/test-data-plane.ts";
import { CLUSTER, nodeIdOf, PEER_SECRET } from "../topology-arbitrary.ts";
import { waitFor } from "../wait-for.ts";
import { LinkedNodes } from "./linked-nodes.ts";

const TABLE = tableId(1);

export const CLAIM = 1;

export function cutOf(number: number): CutMark {
  return { number, timeMs: number, digest: Buffer.alloc(16, number) };
}

export class StandbyNodes extends LinkedNodes {
  readonly source: TestDataPlane;
  readonly links = new StandbyLinks({ clock: new SystemClock(), explain: () => undefined });
  readonly slot: StandbySlot = this.links.at(TABLE, 0);
  readonly pool = new PeerPool(
    { identity: { cluster: CLUSTER, node: nodeIdOf(9) } },
    {
      clock: new SystemClock(),
      logger: silentLogger,
      secret: createPeerSecret(PEER_SECRET),
      random: () => 0,
      atTurnEnd: queueMicrotask,
      handlers: this.links.handlers,
      listeners: [this.links],
    },
  );
  #cutCount = 0;

  private constructor(sourceAheadMs: number) {
    super({ slots: 1, cacheBytes: 16 * 1024 * 1024, table: { standby: "following" } });
    const options = { level: () => MAX_FEATURE_LEVEL, segmentBytes: 16 * 1024 * 1024, cacheBytes: 16 * 1024 * 1024 };
    this.source = new TestDataPlane(new TestDisk(), options, Date.now() + sourceAheadMs);
  }

  /**
   * Starts the nodes, and claims the empty slot as its replicator. Everything stops when the test ends.
   * @param sourceAheadMs the offset of the source's clock from the current time. That clock does not advance.
   */
  static async open(sourceAheadMs = -60_000): Promise<StandbyNodes> {
    const nodes = new StandbyNodes(sourceAheadMs);
    onTestFinished(() => nodes.stop());
    await nodes.source.lead(1);
    await nodes.start();
    await nodes.dial();
    await nodes.slot.claim(CLAIM);
    return nodes;
  }

  get leader(): SlotShard {
    return this.node(0).plane.executors.find(TABLE, 0) as SlotShard;
  }

  override publish(settings: Partial<TopologyTable>): void {
    super.publish(settings);
    this.links.apply(this.topology.value);
    this.pool.apply(this.topology.value);
  }

  override async stop(): Promise<void> {
    await this.pool.stop();
    await super.stop();
  }

  async dial(): Promise<void> {
    await this.pool.start();
    await waitFor(() => this.pool.link(nodeIdOf(1)) && this.pool.link(nodeIdOf(2)), { what: "the replicator's links" });
  }

  /** Executes commands on the source table. A command that is given as a string is split at spaces. */
  async write(...lines: readonly (string | readonly string[])[]): Promise<void> {
    for (const line of lines) await this.source.run(0, ...(typeof line === "string" ? line.split(" ") : line));
    await this.source.endTurn();
  }

  /** Replaces the slot's data with a copy of the source's. */
  async copy(): Promise<void> {
    const snapshot = await this.source.replica(0).openSnapshot();
    const stager = await this.slot.stageCopy(CLAIM, snapshot);
    await stager.write(await snapshot.next(Number.POSITIVE_INFINITY));
    await snapshot.close();
    await stager.finish(cutOf(++this.#cutCount));
    await this.slot.apply(CLAIM, this.#cutCount);
  }

  /** Sends the source's new log entries to the standby as a new cut, without applying them. Returns the number of that cut. */
  async stage(): Promise<number> {
    const log = this.source.replica(0);
    const after = (await this.slot.status()).applied ?? log.last;
    const stream = streamOf(log.entriesFrom(after.index + 1, Number.POSITIVE_INFINITY) ?? []);
    const last = { cut: cutOf(++this.#cutCount), last: log.last };
    const count = Math.floor(stream.length / MAX_PIECE_BYTES) + 1;
    const stage = (number: number): Promise<void> => {
      const bytes = stream.subarray(number * MAX_PIECE_BYTES, (number + 1) * MAX_PIECE_BYTES);
      return this.slot.stage({ claim: CLAIM, after, number, bytes, end: number === count - 1 ? last : undefined });
    };
    await Promise.all(Array.from({ length: count }, (_, number) => stage(number)));
    return this.#cutCount;
  }

  /** Executes commands at the source, and applies them to the standby. */
  async replicate(...lines: readonly (string | readonly string[])[]): Promise<void> {
    await this.write(...lines);
    await this.slot.apply(CLAIM, await this.stage());
  }
}
