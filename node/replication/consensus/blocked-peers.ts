/**
 * The peers that are silent because a command blocks their thread. Voters wait for such a leader, and a leader waits for such
 * voters. Waiting only postpones an election or a step-down: it extends no grant, so a wrong answer cannot affect safety.
 *
 * Time is counted in rounds, so a stall of this node itself neither makes a peer silent nor ends the wait for one.
 */

import type { NodeId } from "../../meta/ids.ts";
import { RENEW_MS } from "../../meta/lease-rules.ts";

/**
 * The silent rounds before the first liveness probe. The probe can then be answered within the shortest detection time, so
 * probing does not delay replacing a dead peer.
 */
const PROBE_FROM_ROUNDS = 3;
const PROBE_EVERY_ROUNDS = 2;
/**
 * How long a peer counts as blocked after a probe has said so. This lasts until the next answer, even if one probe in between
 * times out.
 */
const BLOCKED_FOR_ROUNDS = 14;

interface Silence {
  rounds: number;
  blockedUntilRound: number;
  isProbing: boolean;
}

export class BlockedPeers {
  /** Asks the node's liveness probe whether a command explains that much silence. Never rejects. Set by the owner of the links. */
  probe: (node: NodeId, silentMs: number) => Promise<boolean> = async () => false;
  readonly #silences = new Map<NodeId, Silence>();

  has(node: NodeId): boolean {
    const silence = this.#silences.get(node);
    return silence !== undefined && silence.rounds < silence.blockedUntilRound;
  }

  /** To be called once a round for each peer that has a link. */
  noteRound(node: NodeId): void {
    const silence = this.#silences.get(node) ?? { rounds: 0, blockedUntilRound: 0, isProbing: false };
    this.#silences.set(node, silence);
    const sinceFirstProbe = ++silence.rounds - PROBE_FROM_ROUNDS;
    if (sinceFirstProbe >= 0 && sinceFirstProbe % PROBE_EVERY_ROUNDS === 0) void this.#probe(node, silence);
  }

  /** The node has answered a heartbeat, or its link has closed. */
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
