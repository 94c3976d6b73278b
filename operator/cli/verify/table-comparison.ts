/**
 * Compares the slots of a table. A node works on one slot at a time, and slots on different nodes run in parallel.
 * Slots that were interrupted, by a failover for example, are tried again in later rounds.
 */

import { delay } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { NodeReply } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import type { Replica, SlotAssignment, Topology, TopologyTable } from "../../../node/meta/topology/topology.ts";
import { type StepDeps, untilAnswered } from "../steps/at-epoch.ts";
import { compareSlot, type SlotAttempt, type StepSender } from "./slot-comparison.ts";
import { judgeSlot, type ReplicaResult, type SlotVerdict } from "./slot-verdict.ts";

const MAX_ROUNDS = 4;
const ROUND_PAUSE_MS = 1500;
const MAX_PARALLEL_SLOTS = 8;
/** The maximum age of the cached topology and node list. */
const VIEW_MS = 2000;

export interface VerifySource extends StepSender {
  topology(): Promise<Topology>;
  nodes(): Promise<readonly Pick<NodeReply, "id" | "isAlive">[]>;
}

export interface VerifyTarget {
  readonly table: string;
  /** The slot to compare, or undefined for all slots. */
  readonly slot: number | undefined;
}

interface ClusterView {
  readonly topology: Topology;
  readonly table: TopologyTable;
  readonly nodes: Awaited<ReturnType<VerifySource["nodes"]>>;
  readonly readMs: number;
}

export class TableComparison {
  /** The number of slots to compare. It is 0 until `run` has read the table. */
  slotCount = 0;
  readonly #source: VerifySource;
  readonly #target: VerifyTarget;
  readonly #deps: StepDeps;
  readonly #verdicts = new Map<number, SlotVerdict>();
  /** Nodes that did not answer. They are skipped for the rest of the round, to avoid a timeout for each of their slots. */
  readonly #silent = new Set<NodeId>();
  readonly #interrupted = new Set<number>();

  constructor(source: VerifySource, target: VerifyTarget, deps: StepDeps) {
    this.#source = source;
    this.#target = target;
    this.#deps = deps;
  }

  get doneCount(): number {
    return this.#verdicts.size - this.#interrupted.size;
  }

  /**
   * Compares the slots, and returns their verdicts in slot order.
   * @throws OperatingError `NotFound` for an unknown table or slot. Manager errors and the signal's abort reason are passed on.
   */
  async run(): Promise<SlotVerdict[]> {
    const view = await this.#readView();
    const { slot, table } = this.#target;
    if (slot !== undefined && slot >= view.table.slots) {
      throw new OperatingError("NotFound", `--slot ${slot}: table ${table} has the slots 0 to ${view.table.slots - 1}`);
    }
    const slots = slot === undefined ? Array.from({ length: view.table.slots }, (_, each) => each) : [slot];
    this.slotCount = slots.length;
    await this.#runRound(slots, view);
    for (let round = 1; round < MAX_ROUNDS && this.#interrupted.size > 0; round++) {
      await delay(this.#deps.clock, ROUND_PAUSE_MS, this.#deps.signal);
      await this.#runRound([...this.#interrupted], await this.#readView(view));
    }
    return [...this.#verdicts.values()].sort((a, b) => a.slot - b.slot);
  }

  async #readView(earlier?: ClusterView): Promise<ClusterView> {
    const source = this.#source;
    const [topology, nodes] = await untilAnswered(this.#deps, () => Promise.all([source.topology(), source.nodes()]));
    const name = this.#target.table;
    const table = topology.tables.values().find((each) => each.name === name);
    if (earlier !== undefined && table?.id !== earlier.table.id) {
      throw new OperatingError("NotFound", `table ${name} was deleted during the run`);
    }
    if (table === undefined)
      throw new OperatingError("NotFound", `there is no table ${name}; \`pika status\` lists them`);
    return { topology, table, nodes, readMs: this.#deps.clock.monotonicMs() };
  }

  async #runRound(slots: readonly number[], first: ClusterView): Promise<void> {
    const waiting = new Set(slots);
    const running = new Map<Promise<void>, readonly Replica[]>();
    this.#silent.clear();
    try {
      for (let view = first; waiting.size > 0;) {
        if (this.#deps.clock.monotonicMs() - view.readMs > VIEW_MS) view = await this.#readView(view);
        const busy = new Set([...running.values()].flat().map(({ node }) => node));
        const isFree = (slot: number): boolean => !assignmentOf(view, slot).replicas.some(({ node }) => busy.has(node));
        const slot = running.size < MAX_PARALLEL_SLOTS ? waiting.values().find(isFree) : undefined;
        if (slot === undefined) {
          await Promise.race(running.keys());
          continue;
        }
        waiting.delete(slot);
        const comparing: Promise<void> = this.#compare(view, slot).then(() => void running.delete(comparing));
        // This empty handler only prevents an unhandled rejection. The error is not lost: a failed comparison stays in `running`,
        // whose promises this method awaits.
        comparing.catch(() => undefined);
        running.set(comparing, assignmentOf(view, slot).replicas);
      }
      await Promise.all(running.keys());
    } finally {
      await Promise.allSettled(running.keys());
    }
  }

  async #compare(view: ClusterView, slot: number): Promise<void> {
    const assignment = assignmentOf(view, slot);
    const leader = assignment.replicas[assignment.leader];
    const blockers = new Map(assignment.replicas.map((replica) => [replica, this.#findBlocker(view, replica)]));
    const followers = assignment.replicas.filter((one) => one !== leader && blockers.get(one) === undefined);
    let isInterrupted = assignment.replicas.some(({ node }) => this.#silent.has(node));
    let attempt: SlotAttempt | undefined;
    if (leader !== undefined && blockers.get(leader) === undefined) {
      attempt = await compareSlot(this.#source, { table: view.table.id, slot, leader, followers }, this.#deps.signal);
      for (const node of attempt.silent) this.#silent.add(node);
    }
    isInterrupted ||= attempt?.isInterrupted ?? true;
    const replicas = assignment.replicas.map(
      (replica): ReplicaResult => ({
        node: view.topology.nodes.get(replica.node)?.name ?? replica.node,
        isLeader: replica === leader,
        ...(attempt?.findings.get(replica.node) ?? {
          result: "notCompared",
          reason: blockers.get(replica) ?? "the slot has no leader that answers",
        }),
      }),
    );
    const verdict = judgeSlot({ slot, index: attempt?.index ?? null, replicas }, view.table.replicas);
    this.#verdicts.set(slot, verdict);
    if (isInterrupted && verdict.result === "notCompared") this.#interrupted.add(slot);
    else this.#interrupted.delete(slot);
  }

  /** Returns why the replica cannot be compared now, or undefined if it can. */
  #findBlocker({ nodes }: ClusterView, replica: Replica): string | undefined {
    const node = nodes.find(({ id }) => id === replica.node);
    if (!node?.isAlive) return "the node is down";
    if (replica.isLearner) return "the replica is still being copied";
    return this.#silent.has(replica.node) ? "the node did not answer" : undefined;
  }
}

function assignmentOf({ topology, table }: ClusterView, slot: number): SlotAssignment {
  return topology.assignments.get(table.id)?.[slot] ?? { term: 0, leader: -1, replicas: [] };
}
