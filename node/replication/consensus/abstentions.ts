/**
 * The replicas that must not vote, because this node's volume was restored from an older copy. They may have lost promises and
 * log entries. They take no part in their consensus groups until the manager has made them learners, or an administrator has
 * accepted the loss.
 */

import type { Logger } from "../../base/log.ts";
import type { NodeId, ReplicaId } from "../../meta/ids.ts";
import type { Topology } from "../../meta/topology/topology.ts";
import { votersOf } from "../../meta/topology/voters.ts";
import type { LogHistory } from "../../shard/replica/log-history.ts";

type RestoreMark = Pick<LogHistory, "isRestored" | "setLoss">;

export class Abstentions {
  readonly #self: NodeId;
  readonly #mark: RestoreMark | undefined;
  readonly #logger: Logger;
  #replicas = new Set<ReplicaId>();
  /**
   * Whether `#replicas` is complete, which it is once a manager has confirmed the topology.
   * Until then, `update` adds all of this node's voters, because the old topology on the restored volume may lack some.
   */
  #isListed: boolean;

  constructor(self: NodeId, mark: RestoreMark | undefined, logger: Logger) {
    this.#self = self;
    this.#mark = mark;
    this.#logger = logger;
    this.#isListed = !mark?.isRestored;
  }

  has(replica: ReplicaId): boolean {
    return this.#replicas.has(replica);
  }

  list(): ReplicaId[] {
    return [...this.#replicas];
  }

  /** Called when a peer has detected that the volume was restored. The caller must call `update` next. */
  begin(): void {
    this.#isListed = false;
    this.#logger.warn(
      {},
      "this node's log has gone back; its replicas of consistent tables do not vote until they are refilled",
    );
    this.#mark?.setLoss("votes", true, this.#logger);
  }

  /**
   * Recomputes which replicas must not vote, from the topology on this node's disk (`kept`).
   * @param isConfirmed whether `kept` is the newest topology that a manager has given to this process.
   */
  update(kept: Topology | undefined, isConfirmed: boolean): void {
    if (this.#isListed && this.#replicas.size === 0) return;
    const voters = [...(kept?.assignments.values() ?? [])]
      .flat()
      .filter(({ consensus, acceptsLoss }) => consensus !== undefined && !(acceptsLoss && isConfirmed))
      .flatMap((slot) => votersOf(slot).flatMap(({ id, node }) => (node === this.#self ? [id] : [])));
    this.#replicas = new Set(this.#isListed ? voters.filter((id) => this.#replicas.has(id)) : voters);
    this.#isListed ||= isConfirmed;
    if (this.#isListed && this.#replicas.size === 0) this.#mark?.setLoss("votes", false, this.#logger);
  }
}
