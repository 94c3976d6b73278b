/** A random mix of pipelines from several connections of the forwarder. */

import { every, type Timer } from "../../../../node/base/clock.ts";
import type { Client } from "./clients.ts";
import type { ReceiptCluster } from "./cluster.ts";
import { alone, type Plan, type Step } from "./requests.ts";

/** Enough connections that some are idle during a failover, and send right after it. */
const CLIENT_COUNT = 16;
const SEND_EVERY_MS = 60;

export class Load {
  readonly #cluster: ReceiptCluster;
  readonly #clients: readonly Client[];
  readonly #timer: Timer;

  constructor(cluster: ReceiptCluster) {
    this.#cluster = cluster;
    this.#clients = Array.from({ length: CLIENT_COUNT }, () => cluster.connect());
    this.#timer = every(cluster.world.clock, SEND_EVERY_MS, () => this.#send(1));
  }

  /** Sends many pipelines at once, and a job for each worker. */
  burst(): void {
    const cluster = this.#cluster;
    cluster.send(cluster.workers.map(({ kind, slot }) => alone(kind, slot)));
    cluster.send([alone("pushLong", this.#pickSlot())]);
    this.#send(CLIENT_COUNT / 2);
  }

  stop(): void {
    this.#timer.cancel();
  }

  #send(count: number): void {
    for (const client of this.#clients.filter(({ isWaiting }) => !isWaiting).slice(0, count))
      client.send([...this.#drawPlans(), ...this.#drawPlans(), ...this.#drawPlans()]);
  }

  #drawPlans(): Plan[] {
    const { world, shape, workers } = this.#cluster;
    const slot = this.#pickSlot();
    const other = shape.leaders === "Together" ? this.#pickSlot() : slot;
    const worker = world.pick(workers);
    const transaction = (...steps: Step[]): Plan => ({ wrapping: world.pick(["multi", "watch", "script"]), steps });
    const publish: Plan = { wrapping: "script", steps: [["publish", slot]] };
    return world.pick<() => Plan[]>([
      () => [alone("append", slot), alone("append", other), alone("append", slot)],
      () => [alone("append", slot), alone("read", slot)],
      () => [alone("read", slot), alone("append", slot)],
      () => [alone("removeAhead", slot), alone("add", slot)],
      () => [alone("removeAhead", other), transaction(["append", slot], ["add", other])],
      () => [transaction(["append", slot], ["read", other])],
      () => [transaction(["read", slot], ["append", other])],
      () => [alone(worker.kind, worker.slot)],
      () => [publish],
    ])();
  }

  #pickSlot(): number {
    return this.#cluster.world.random.nextBelow(this.#cluster.shape.slots);
  }
}
