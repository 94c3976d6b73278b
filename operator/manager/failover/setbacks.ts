/**
 * Detects nodes that restart with less data than they had, and reports them in the status for an hour.
 * The cause can be a volume restored from a snapshot, unsynced writes, or disk errors.
 * The data is lost only in slots that have no other replica.
 *
 * A node's registration is compared with its last heartbeat before the restart.
 * Heartbeats are not stored, so a manager that was elected in between cannot detect the loss.
 */

import { countOf } from "../../../node/base/text/count-of.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { RegisterRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId, TableId } from "../../../node/meta/ids.ts";
import type { TopologyNode } from "../../../node/meta/topology/topology.ts";
import { makeFinding } from "../../diagnosis/finding.ts";
import { type ClusterState, isRetired, type Observations } from "../core/cluster-state.ts";

/** How long the status shows that a node has lost or damaged data. After that, only the manager's log has it. */
const REPORTED_FOR_MS = 3600 * 1000;

interface Setback {
  readonly name: string;
  /** The number of slots that lost data, by table. */
  readonly tables: ReadonlyMap<TableId, number>;
  readonly untilMs: number;
}

interface Damage {
  readonly finding: Finding;
  /**
   * The damaged node's id if the manager refused to replace the node, and otherwise undefined.
   * It is kept so that `finding` can be dropped when that node is retired, which makes the finding's remedy obsolete.
   */
  readonly refused: NodeId | undefined;
  readonly untilMs: number;
}

export class Setbacks {
  readonly #setbacks = new Map<NodeId, Setback>();
  /** Damage reports by node name, because a node's id changes when it is replaced. */
  readonly #damages = new Map<string, Damage>();
  /** Members that reported damaged data and were not replaced. They may still serve the data that they can read. */
  readonly #damaged = new Set<NodeId>();

  /**
   * Records that a node has reported damaged data and asked to be replaced.
   * @param what.refusal why the replacement was refused. Undefined if the node was replaced.
   */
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
   * Returns a view of `observed` in which damaged nodes count as down, so that they do not count as having a copy of the data.
   * A power cut can damage several nodes at once, and discarding one node's data is safe only if an undamaged copy exists.
   */
  withoutDamaged(observed: Observations): Observations {
    return {
      ...observed,
      isAlive: (node) => !this.#damaged.has(node) && observed.isAlive(node),
      positionOf: (replica) => observed.positionOf(replica),
    };
  }

  /**
   * Detects whether a restarted node has lost log entries, by comparing its registration with its last heartbeat.
   * Call this before that heartbeat is discarded.
   * @returns for each table, the number of slots that lost entries and have no other replica.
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
      const counts = listed.map(({ table, slots }) => `${table}: ${countOf(slots, "slot")}`).join(", ");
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
