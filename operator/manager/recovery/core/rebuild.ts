/**
 * Rebuilds lost metadata from the newest topology that the nodes have stored (docs/operations/metadata.md). Pure.
 *
 * Invariants
 * 1. The rebuild waits until every member of that topology has registered, and none has a newer topology.
 *    This ensures that no table is missing, and that new terms are higher than every replica's term.
 * 2. A node with an empty data directory replaces the member with the same name, as it does after any disk loss.
 * 3. New epochs, table ids and replica ids are higher than those in the topology, even if the clock is wrong.
 */

import { countOf } from "../../../../node/base/text/count-of.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { addGap } from "../../../../node/meta/topology/gaps.ts";
import type { Topology, TopologyNode } from "../../../../node/meta/topology/topology.ts";
import { type ClusterState, isRetired } from "../../core/cluster-state.ts";
import { type AdoptionInput, adoptTopology } from "./adopt-topology.ts";
import { riseAboveKnown } from "./numbers.ts";

const MAX_NAMES = 8;

/**
 * Checks whether lost metadata can now be rebuilt from `newest`, the newest topology that a node has sent.
 * Returns undefined if it can. Otherwise returns a message that says what the rebuild waits for.
 * @param knownEpochOf returns the epoch of a node's topology: 0 if it has none, or undefined if the node has not reported.
 */
export function findRebuildBlocker(
  state: ClusterState,
  newest: Topology,
  knownEpochOf: (node: NodeId) => number | undefined,
): string | undefined {
  const registered = [...state.nodes.values()].map(({ node }) => node).filter(({ id }) => !isRetired(state, id));
  const ahead = registered.filter(({ id }) => (knownEpochOf(id) ?? 0) > newest.epoch);
  if (ahead.length > 0) return `waiting for the newer topology of ${nameAll(ahead)}`;
  const members = [...newest.nodes.values()].filter((node) => node.state !== "retired");
  const absent = members.filter(
    ({ id }) => !registered.some((node) => node.id === id && knownEpochOf(id) !== undefined),
  );
  const namesakeOf = ({ id, name }: TopologyNode) => registered.find((node) => node.name === name && node.id !== id);
  const former = absent.flatMap((node) => namesakeOf(node) ?? []).filter(({ id }) => (knownEpochOf(id) ?? 0) > 0);
  if (former.length > 0) {
    return `${nameAll(former)} runs on the data directory of a retired node: stop it, and start it on its current directory or an empty one`;
  }
  const missing = absent.filter((node) => knownEpochOf(namesakeOf(node)?.id ?? node.id) !== 0);
  if (missing.length === 0) return undefined;
  return (
    `waiting for ${missing.length} of ${countOf(members.length, "node")}: ${nameAll(missing)}; ` +
    "if a node's data is lost, start it under the same name with an empty data directory"
  );
}

function nameAll(nodes: readonly TopologyNode[]): string {
  const names = nodes.map(({ name }) => name).toSorted();
  return `${names.slice(0, MAX_NAMES).join(", ")}${names.length > MAX_NAMES ? ", …" : ""}`;
}

/** Rebuilds the state from the topology. It is safe to repeat after only a part of the result was stored. */
export function rebuildFrom(before: ClusterState, newest: Topology, input: AdoptionInput): ClusterState {
  const table = (newest.history?.nextTable ?? 1) - 1;
  const risen = riseAboveKnown(before, { epoch: newest.epoch, table, replica: 0 }, input.nowMs);
  // Mark all epochs and table ids so far as not issued by this store, so that `adoptTopology` takes every table from `newest`.
  // That is accurate: the new store has not sent a topology yet, so every number that a node knows is from the lost metadata.
  const gaps = { epochs: addGap([], 1, risen.epoch), tables: addGap([], 1, risen.counters.nextTableId - 1) };
  const state = adoptTopology({ ...risen, gaps }, newest, input);
  const { desired, featureLevel } = state.settings;
  // Keep the feature level from rising until the cluster's spec is declared again.
  // The user may have capped the level in the lost spec, and a rise cannot be undone.
  const held = desired && { ...desired, spec: { ...desired.spec, featureLevel } };
  return { ...state, settings: { ...state.settings, desired: held } };
}

export function endRebuild(state: ClusterState): ClusterState {
  return { ...state, settings: { ...state.settings, isRebuilding: undefined } };
}
