/**
 * Nodes that returned with less data than they had: a volume restored from a snapshot, writes that were not synced, or a
 * disk with errors. Only slots without another replica lose anything. They are reported for an hour.
 * This is kept in memory, so a manager that was elected after the node's last heartbeat does not know it.
 */

import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { RegisterRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { type ClusterState, isRetired, type Observations } from "../core/cluster-state.ts";

/** The log keeps it for longer. */
const REPORTED_FOR_MS = 3600 * 1000;

interface Setback {
  readonly name: string;
  /** Slots by table. */
  readonly tables: ReadonlyMap<TableId, number>;
  readonly untilMs: number;
}

interface Damage {
  readonly finding: Finding;
  /** The node, if it was not replaced. Its remedy is out of date once it is retired. */
  readonly refused: NodeId | undefined;
  readonly untilMs: number;
}

export class Setbacks {
  readonly #setbacks = new Map<NodeId, Setback>();
  /** By the node's name: its id changes when it is replaced. */
  readonly #damages = new Map<string, Damage>();
  /** Members that said so and were not replaced. They may serve: what can be read. */
  readonly #damaged = new Set<NodeId>();

  /** A node says that its data are damaged and asks to be replaced. @param refusal why it was not; undefined: it was. */
  noteDamage(
    { id, name }: Pick<TopologyNode, "id" | "name">,
    what: { readonly damage: string; readonly refusal?: string; readonly nowMs: number },
  ): void {
    const { damage, refusal, nowMs } = what;
    if (refusal === undefined) this.#damaged.delete(id);
    else this.#damaged.add(id);
    const outcome = refusal === undefined ? "and is resyncing from the other nodes" : `and is not replaced: ${refusal}`;
    this.#damages.set(name, {
      finding: makeFinding("DamageReported", {
        title: `${name} has found damaged data`,
        text: `${name} has damaged data (${damage}) ${outcome}`,
        remedy: "check its disk",
        nodes: [name],
      }),
      refused: refusal === undefined ? undefined : id,
      untilMs: nowMs + REPORTED_FOR_MS,
    });
  }

  /**
   * What is observed, without nodes whose data are damaged, too: after a power cut several may be, and none of them is
   * the whole copy for which another one's data may go.
   */
  withoutDamaged(observed: Observations): Observations {
    return {
      ...observed,
      isAlive: (node) => !this.#damaged.has(node) && observed.isAlive(node),
      positionOf: (replica) => observed.positionOf(replica),
    };
  }

  /**
   * Compares what a node has at its start with what it said last. Called before that is forgotten.
   * @returns the slots that nobody else has and that went back, by table.
   */
  compare(
    state: ClusterState,
    { nodeId, name, replicas }: RegisterRequest,
    { positionOf, nowMs }: { readonly positionOf: Observations["positionOf"]; readonly nowMs: number },
  ): ReadonlyMap<TableId, number> {
    const behind = new Set<number>();
    for (const [id, , index] of replicas) if (index < (positionOf(id)?.index ?? 0)) behind.add(id);
    const tables = new Map<TableId, number>();
    for (const [table, slots] of behind.size === 0 ? [] : state.assignments) {
      const isOnly = slots.filter(({ replicas: [one, other] }) => one && other === undefined && behind.has(one.id));
      if (isOnly.length > 0) tables.set(table, isOnly.length);
    }
    if (tables.size > 0) this.#setbacks.set(nodeId, { name, tables, untilMs: nowMs + REPORTED_FOR_MS });
    return tables;
  }

  findings(state: ClusterState, nowMs: number): Finding[] {
    const isCurrent = ({ refused, untilMs }: Damage) => nowMs < untilMs && !(refused && isRetired(state, refused));
    const damages = [...this.#damages.values()].filter(isCurrent).map(({ finding }) => finding);
    const setbacks = [...this.#setbacks.values()].flatMap(({ name, tables, untilMs }) => {
      const listed = [...tables].flatMap(([id, slots]) => {
        const table = state.tables.get(id)?.table.name;
        return table === undefined ? [] : [{ table, slots }];
      });
      if (nowMs >= untilMs || listed.length === 0) return [];
      const counts = listed.map(({ table, slots }) => `${table}: ${slots} slots`).join(", ");
      return makeFinding("DataRolledBack", {
        title: `${name} came back with missing data`,
        text: `${name} came back with missing data in slots that have no other replica: ${counts}`,
        nodes: [name],
        tables: listed.map(({ table }) => table),
      });
    });
    return [...damages, ...setbacks];
  }
}
