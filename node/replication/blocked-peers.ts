/**
 * Tracks the peers that are silent only because a long command blocks their thread.
 * Voters postpone an election while their leader is blocked. A leader postpones its step-down while its voters are blocked,
 * and keeps a blocked follower in the in-sync set. None of these extends a lease, so misjudging a peer cannot affect safety.
 *
 * Time is counted in heartbeat rounds and not by the clock, so a stall of this node does not count against its peers.
 */

import type { NodeId } from "../meta/ids.ts";
import { RENEW_MS } from "../meta/lease-rules.ts";

/**
 * A peer gets its first liveness probe after this many heartbeat rounds of silence.
 * That is early enough for the result to arrive within the shortest failure detection time, so probing delays no failover.
 */
const PROBE_FROM_ROUNDS = 3;
const PROBE_EVERY_ROUNDS = 2;
/**
 * For how many heartbeat rounds a peer counts as blocked after a liveness probe has reported that.
 * This is long enough to reach the next successful probe, even if one probe in between times out.
 */
const BLOCKED_FOR_ROUNDS = 14;

interface Silence {
  rounds: number;
  blockedUntilRound: number;
  isProbing: boolean;
}

export class BlockedPeers {
  /**
   * Calls the node's liveness probe. Resolves with whether a blocking command explains the node's `silentMs` of silence.
   * Never rejects. The code that owns the peer links replaces this default.
   */
  probe: (node: NodeId, silentMs: number) => Promise<boolean> = async () => false;
  readonly #silences = new Map<NodeId, Silence>();

  has(node: NodeId): boolean {
    const silence = this.#silences.get(node);
    return silence !== undefined && silence.rounds < silence.blockedUntilRound;
  }

  /**
   * Counts one more round of the peer's silence, and probes the peer when that is due.
   * Call it in each heartbeat round for each peer that is watched.
   */
  noteRound(node: NodeId): void {
    const silence = this.#silences.get(node) ?? { rounds: 0, blockedUntilRound: 0, isProbing: false };
    this.#silences.set(node, silence);
    const sinceFirstProbe = ++silence.rounds - PROBE_FROM_ROUNDS;
    if (sinceFirstProbe >= 0 && sinceFirstProbe % PROBE_EVERY_ROUNDS === 0) void this.#probe(node, silence);
  }

  /** Resets the count of the node's silence. Call it when the node answers a heartbeat, or its link closes. */
  forget(node: NodeId): void {
    this.#silences.delete(node);
  }

  async #probe(node: NodeId, silence: Silence): Promise<void> {
    if (silence.isProbing) return;
    silence.isProbing = true;
    const isBlocked = await this.probe(node, silence.rounds * RENEW_MS);
    silence.isProbing = false;
    if (isBlocked) silence.blockedUntilRound = silence.rounds + BLOCKED_FOR_ROUNDS;
  }
}
