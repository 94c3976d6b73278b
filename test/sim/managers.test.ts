/** Simulates three managers and four nodes in virtual time. Each seed is one test, and appears in that test's name. */

import { describe, expect, test } from "vitest";
import { OperatingError } from "../../node/base/errors.ts";
import { Prng } from "../../node/base/prng.ts";
import { hasSetMembers } from "../../node/meta/topology/in-sync-set.ts";
import { isRetired } from "../../operator/manager/core/cluster-state.ts";
import { VirtualClock } from "../support/clocks/virtual-clock.ts";
import { tableSpec } from "../support/managers/cluster-states.ts";
import { History } from "../support/managers/history.ts";
import { MemoryMetadata } from "../support/managers/memory-metadata-store.ts";
import { SimulatedManager, SimulatedNode, type World } from "../support/managers/simulated-managers.ts";
import { seeds } from "../support/random-budget.ts";

const NODE_COUNT = 4;
const STEP_COUNT = 150;

class Run {
  readonly world: World;
  readonly history = new History();
  readonly managers: SimulatedManager[];
  readonly nodes: SimulatedNode[];
  #generation = 0;

  constructor(seed: number) {
    const clock = new VirtualClock();
    this.world = { clock, data: new MemoryMetadata(clock), random: new Prng(seed), lossShare: 0.02 };
    this.managers = [0, 1, 2].map(() => new SimulatedManager(this.world));
    this.nodes = Array.from({ length: NODE_COUNT }, (_, i) => new SimulatedNode(this.world, `n-${i}`));
  }

  get leaders(): SimulatedManager[] {
    return this.managers.filter(({ isLeading }) => isLeading);
  }

  pick<T>(list: readonly T[]): T | undefined {
    return list[this.world.random.nextBelow(list.length)];
  }

  /** Advances the time while each node talks to a random manager among those that believe they are the leader. */
  async pass(durationMs: number): Promise<void> {
    for (let at = 0; at < durationMs; at += 100) {
      for (const node of this.nodes) {
        const leader = this.pick(this.leaders);
        if (leader) void node.talk(leader, this.history).catch((error) => this.failures.push(error));
      }
      await this.world.clock.advanceAsync(100);
    }
    if (this.failures.length > 0) throw this.failures[0];
  }

  /** Advances the time until a step commits no new epoch, for at most a second. */
  async passUntilUnchanged(): Promise<void> {
    const readEpoch = () => this.leaders[0]?.session?.state?.epoch;
    for (let step = 0; step < 10; step++) {
      const epoch = readEpoch();
      await this.pass(100);
      if (readEpoch() === epoch) return;
    }
  }

  readonly failures: unknown[] = [];

  step(): void {
    const { random } = this.world;
    const action = random.nextBelow(12);
    const manager = this.pick(this.managers);
    const node = this.pick(this.nodes);
    if (action < 2) manager?.pause();
    else if (action < 5) for (const other of this.managers) other.resume();
    else if (action === 5) this.replaceManager();
    else if (action < 8) node?.restart();
    else if (action === 8 && random.nextBelow(4) === 0) node?.wipe();
    else this.changeDesiredState();
  }

  replaceManager(): void {
    const index = this.world.random.nextBelow(this.managers.length);
    this.managers[index]?.kill();
    this.managers[index] = new SimulatedManager(this.world);
  }

  /** Sends a new cluster or table spec to a manager that believes it is the leader, even if that manager is paused. */
  changeDesiredState(): void {
    const { random } = this.world;
    const session = this.pick(this.leaders)?.session;
    if (!session) return;
    const generation = this.#generation++;
    const done =
      random.nextBelow(4) === 0
        ? session.putCluster({
            owner: "o",
            generation,
            spec: { nodes: 1 + random.nextBelow(NODE_COUNT), adminPasswordHashes: [] },
          })
        : session.putTable(`t${random.nextBelow(3)}`, {
            owner: "o",
            generation,
            spec: tableSpec({
              slots: 8,
              replicas: 1 + random.nextBelow(3),
              replication: generation % 3 === 0 ? "Asynchronous" : undefined,
            }),
          });
    // A deposed manager must refuse the write. Any other kind of error stays unhandled, and fails the run.
    done.catch((error: unknown) => {
      if (!(error instanceof OperatingError)) throw error;
    });
  }
}

describe("managers under faults", () => {
  test.each(seeds({ first: 1000, count: 12 }))(
    "once the faults end, one manager leads and every node has its topology (seed %d)",
    async (seed) => {
      const run = new Run(seed);
      await run.pass(2000);
      for (let i = 0; i < STEP_COUNT; i++) {
        run.step();
        await run.pass(100 * (1 + run.world.random.nextBelow(8)));
      }
      // End the faults. One manager must then lead, all nodes must have its topology, and each slot with a
      // replica that may lead must have a leader.
      run.world.lossShare = 0;
      for (const manager of run.managers) manager.resume();
      await run.pass(15_000);
      // Moves and hand-overs go on. A node learns of an epoch only in the step after its commit.
      await run.passUntilUnchanged();
      expect(run.leaders).toHaveLength(1);
      const state = run.leaders[0]?.session?.state;
      if (!state) throw new Error("the leader has a state");
      expect(state.epoch).toBeGreaterThan(5);
      for (const node of run.nodes) {
        expect(node.topology?.epoch).toBe(state.epoch);
        expect(state.nodes.get(node.id)?.node.state).toBe("active");
      }
      for (const slots of state.assignments.values()) {
        for (const slot of slots) {
          const successors = hasSetMembers(slot)
            ? slot.replicas.filter(({ isSetMember }) => isSetMember)
            : slot.replicas;
          const isLost = successors.every((replica) => isRetired(state, replica.node));
          expect(slot.leader === -1).toBe(isLost);
        }
      }
    },
  );
});
