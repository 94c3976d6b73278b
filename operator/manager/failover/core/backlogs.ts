/**
 * Judges how soon a replica could serve as a leader, from the replay backlog that its node reports. Pure.
 * A long backlog rules out a successor while the leader still runs. It never does once the leader is gone, nor puts it out of sync.
 * Only this file compares replay times, and successor-rules.ts says when they matter. See docs/decisions/0021-who-leads.md#replay-backlogs.
 */

import { RELIEF_LIMIT_MS } from "../../../../node/meta/api/leadership-api.ts";
import type { NodeId } from "../../../../node/meta/ids.ts";
import { DISK_FULL } from "../../../../node/meta/reports/fitness.ts";
import type { Replica } from "../../../../node/meta/topology/topology.ts";
import { type Observations, unfitnessOf } from "../../core/cluster-state.ts";
import type { PlacedSlot } from "../../core/slot-changes.ts";
import { replicaOn } from "../../core/together.ts";

/** A replay of at most this length is negligible. Smaller differences between two successors are ignored too. */
const PROMPT_REPLAY_MS = 500;
/** A successor that needs longer than this to replay is reported, and is handed a slot only if the leader has to go. */
export const LONG_REPLAY_MS = 5000;

/** How long the replica would replay before it could serve. */
function replayMsOf(replica: Replica | undefined, observed: Observations): number {
  return (replica && observed.backlogOf?.(replica)?.replayMs) ?? 0;
}

/** Whether the replica could not serve at once. */
export function hasBacklog(replica: Replica | undefined, observed: Observations): boolean {
  return replayMsOf(replica, observed) > PROMPT_REPLAY_MS;
}

export function hasLongBacklog(replica: Replica | undefined, observed: Observations): boolean {
  return replayMsOf(replica, observed) > LONG_REPLAY_MS;
}

/**
 * Whether the replica cannot finish its replay in the time for which a stopping leader waits.
 * The estimate for a young backlog does not count, because a short pause of the replay inflates it.
 */
export function outlastsStop(replica: Replica, observed: Observations): boolean {
  return (
    replayMsOf(replica, observed) > RELIEF_LIMIT_MS && (observed.backlogOf?.(replica)?.ageMs ?? 0) > LONG_REPLAY_MS
  );
}

/** Whether the node has a long replay ahead in any of the slots. */
export function hasLongBacklogOn(node: NodeId, slots: readonly PlacedSlot[], observed: Observations): boolean {
  return replayMsOn(node, slots, observed) > LONG_REPLAY_MS;
}

/** How long the node would replay before it could serve all of the slots. Their replays run at the same time. */
export function replayMsOn(node: NodeId | undefined, slots: readonly PlacedSlot[], observed: Observations): number {
  return slots.reduce((most, { slot }) => Math.max(most, replayMsOf(replicaOn(slot, node), observed)), 0);
}

export interface SuccessorField {
  readonly slots: readonly PlacedSlot[];
  readonly nodes: readonly NodeId[];
  /** Whether the node must not be preferred for its shorter replay. It then counts as equal to the slowest node. */
  readonly isDoubtful?: (node: NodeId) => boolean;
}

/** Returns those of `nodes` that could serve the slots first. A node with a full disk gains nothing, because it takes no writes. */
export function listSoonest({ slots, nodes, isDoubtful }: SuccessorField, observed: Observations): readonly NodeId[] {
  const longestMs = Math.max(...nodes.map((node) => replayMsOn(node, slots, observed)));
  if (longestMs <= PROMPT_REPLAY_MS) return nodes;
  const waitMsOf = (node: NodeId) =>
    unfitnessOf(node, observed) >= DISK_FULL || isDoubtful?.(node) ? longestMs : replayMsOn(node, slots, observed);
  const shortestMs = Math.min(...nodes.map(waitMsOf));
  return nodes.filter((node) => waitMsOf(node) <= shortestMs + PROMPT_REPLAY_MS);
}
