/**
 * Keeps an empty node from replacing a member of an adopted cluster (docs/formats/metadata.md, "Identity"). Pure.
 * After an adoption, an empty node usually means that the user has not attached the old volume. Accepting that node would retire
 * the member for good, although its data still exist.
 *
 * A member's `volume` is `awaited` from the adoption on, and `missing` once an empty node has asked for its name.
 * The mark ends when the member itself reports, or when it is retired.
 */

import type { RegisterRequest } from "../../../node/meta/api/manager-api.ts";
import type { NodeId } from "../../../node/meta/ids.ts";
import { holdingsOf } from "../moves/core/holdings.ts";
import { type ClusterState, withEntry } from "./cluster-state.ts";

/** Marks every member as `awaited`. Call it when the cluster gets another owner. */
export function awaitVolumes(state: ClusterState): ClusterState {
  const nodes = new Map(state.nodes);
  for (const [id, record] of state.nodes) {
    if (record.node.state !== "retired" && record.volume === undefined) nodes.set(id, { ...record, volume: "awaited" });
  }
  return { ...state, nodes };
}

/** Whether the registering node is empty, and `namesake` has not returned with its replicas since the adoption. */
export function lacksVolume(state: ClusterState, namesake: NodeId, { replicas }: RegisterRequest): boolean {
  const isAwaited = state.nodes.get(namesake)?.volume !== undefined;
  return isAwaited && replicas.length === 0 && holdingsOf(state, namesake).length > 0;
}

/** Records that an empty node has asked for the member's name. */
export function noteMissingVolume(state: ClusterState, node: NodeId): ClusterState {
  const record = state.nodes.get(node);
  if (record?.volume !== "awaited") return state;
  return { ...state, nodes: withEntry(state.nodes, node, { ...record, volume: "missing" }) };
}

/** Ends the mark of a member that has reported. */
export function noteFoundVolume(state: ClusterState, node: NodeId): ClusterState {
  const record = state.nodes.get(node);
  if (record?.volume === undefined) return state;
  const { volume: _volume, ...found } = record;
  return { ...state, nodes: withEntry(state.nodes, node, found) };
}
