/**
 * Spares a manager the doubt after its election (doubt.ts), if it has kept running since the metadata were known to be current.
 * A leader without doubt stores the ids of the running managers. An id belongs to one process, and a restore begins by stopping
 * all managers, so a snapshot never lists the manager that is elected after its restore.
 * In case the managers were not stopped, the store must also still have the highest epoch that the process has seen.
 */

import { codeOf, messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import { isSameData } from "../../../node/base/plain-data.ts";
import type { ClusterState } from "../core/cluster-state.ts";
import type { Election } from "../election.ts";
import type { MetadataKeys } from "../store/keys.ts";
import type { MetadataStore } from "../store/metadata-store.ts";
import { decodeRecord, encodeRecord } from "../store/records.ts";
import { isUnknownEpoch } from "./core/adopt-topology.ts";

export interface ContinuityDeps {
  readonly store: MetadataStore;
  readonly keys: MetadataKeys;
  readonly logger: Logger;
  /** The fencing token of this leadership. */
  readonly token: number;
  readonly selfId: string;
  readonly election: Pick<Election, "managers" | "highestEpoch">;
}

export class Continuity {
  readonly #deps: ContinuityDeps;
  /** Undefined after a write whose outcome is unknown. */
  #stored: readonly string[] | undefined = [];
  #isStoring = false;

  constructor(deps: ContinuityDeps) {
    this.#deps = deps;
  }

  /** Reads the stored list. A damaged one lists nobody. Rejects with the store's error. */
  async load(): Promise<void> {
    const entry = await this.#deps.store.get(this.#deps.keys.continuity);
    try {
      this.#stored = entry === undefined ? [] : decodeRecord("continuity", entry).managers;
    } catch (error) {
      if (codeOf(error) !== "BadRecord") throw error;
    }
  }

  /** Whether this process has run without a restore since a leader listed it. `state` must be as it was read. */
  isUnbroken(state: ClusterState): boolean {
    const { selfId, election } = this.#deps;
    if (state.settings.isMergeInDoubt) return false;
    return this.#stored?.includes(selfId) === true && !isUnknownEpoch(state, election.highestEpoch);
  }

  /** Lists the running managers if the metadata are known to be current, and otherwise none. The next call repeats a failed write. */
  async store(isCurrent: boolean): Promise<void> {
    const { store, keys, token, election, logger } = this.#deps;
    const managers = isCurrent ? election.managers.map(({ id }) => id) : [];
    if (this.#isStoring || isSameData(managers, this.#stored)) return;
    this.#isStoring = true;
    try {
      await store.commit({
        compares: [{ key: keys.leader, createdRevision: token }],
        writes: [{ kind: "put", key: keys.continuity, value: encodeRecord("continuity", { managers }) }],
      });
      this.#stored = managers;
    } catch (error) {
      this.#stored = undefined;
      logger.debug({ error: messageOf(error) }, "could not store the list of running managers");
    } finally {
      this.#isStoring = false;
    }
  }
}
