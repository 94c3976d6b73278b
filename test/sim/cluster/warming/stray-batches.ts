/**
 * Reads batches of records from the leaders' caches at random times, and offers them to followers after a random delay.
 * A real warming takes only milliseconds in the simulation, so it rarely coincides with a rollback or a flush.
 * A follower's acceptance checks must be correct however long a batch was in flight, and these batches test them far more often.
 */

import { every } from "../../../../node/base/clock.ts";
import { ReplicaWarming } from "../../../../node/shard/replica/replica-warming.ts";
import { openWarmRecords, type WarmSlot } from "../../../../node/wire/replication/warming.ts";
import type { Machine, NodeProcess } from "../machine.ts";
import type { OrderedCluster } from "../ordered/cluster.ts";

const READ_EVERY_MS = 150;
const RETRY_MS = 40;
const DELAYS_MS = [0, 0, 30, 300, 1500];
/** How long a batch is retried while it is ahead of the follower's applied index. This is longer than a failover. */
const WAIT_MS = 8000;

export class StrayBatches {
  /** The number of records that followers have accepted from these batches. */
  acceptedCount = 0;
  readonly #cluster: OrderedCluster;
  #batchCount = 0;

  constructor(cluster: OrderedCluster) {
    this.#cluster = cluster;
  }

  /** Starts sending batches. Returns a function that stops them, including those in flight. */
  start(): () => void {
    const { world, machines } = this.#cluster;
    const stop = new AbortController();
    const timer = every(world.clock, READ_EVERY_MS, () => {
      for (const { node } of machines) node?.process.soon(() => this.#read(node, stop.signal));
    });
    return () => {
      timer.cancel();
      stop.abort();
    };
  }

  #read({ plane, machine, takesClients }: NodeProcess, signal: AbortSignal): void {
    const { world, machines } = this.#cluster;
    const led = [...(plane?.replicas.all() ?? [])].filter(({ role }) => role === "leader");
    if (plane === undefined || !takesClients || led.length === 0) return;
    for (const walk = plane.replicas.warming.walk([world.pick(led)]); !walk.isDone;) {
      for (const batch of walk.next(Number.POSITIVE_INFINITY)) {
        const to = world.pick(machines.filter((other) => other !== machine));
        const trip = { to, signal, untilMs: world.nowMs + WAIT_MS };
        world.clock.after(world.pick(DELAYS_MS), () => this.#offer(batch, trip));
      }
    }
  }

  #offer(batch: WarmSlot, trip: { to: Machine; signal: AbortSignal; untilMs: number }): void {
    const { world } = this.#cluster;
    const { node } = trip.to;
    node?.process.soon(() => {
      const { plane } = node;
      if (plane === undefined || !node.takesClients || trip.signal.aborted || world.nowMs > trip.untilMs) return;
      const { counts } = plane.engine.warmIntake;
      const before = counts.accepted;
      const offer = {
        ...batch,
        order: `stray ${this.#batchCount++}`,
        input: openWarmRecords(batch.records),
        checks: [],
      };
      // Call the prototype's method to bypass the wrapper in story.ts, which should record only real warmings.
      const take = () => ReplicaWarming.prototype.offer.call(plane.replicas.warming, offer);
      let outcome = take();
      while (outcome === "again") outcome = take();
      this.acceptedCount += counts.accepted - before;
      if (outcome === "early") world.clock.after(RETRY_MS, () => this.#offer(batch, trip));
      else world.count(`stray batches ${outcome}`);
    });
  }
}
