/** The mutants of a new manager's doubt (../mutants.ts). */

import type { Mutant } from "../mutants.ts";

const AWAITED_NODES = "operator/manager/recovery/core/awaited-nodes.ts";
const UNSAFE = { foundBy: /^(unsafe leader|two leaders|two entries)/, story: "synchronous/formerLeaderFirst" };

export const RESTORE_MUTANTS: Readonly<Record<string, Mutant>> = {
  "doubt-for-seven-seconds": {
    file: "operator/manager/recovery/doubt.ts",
    edits: [["return this.#hasEnded ? []", "return this.#hasEnded || !this.#deps.liveness.isEarly ? []"]],
    ...UNSAFE,
  },
  "count-empty-voter": {
    file: AWAITED_NODES,
    edits: [["state.settings.leases?.granters ?? members", "members"]],
    ...UNSAFE,
  },
  "ignore-unfinished-failover": {
    file: AWAITED_NODES,
    edits: [["if (!state.settings.isMergeInDoubt) return [];", "return [];"]],
    ...UNSAFE,
  },
  "send-doubted-topology": {
    file: "operator/manager/topology-feed.ts",
    edits: [["epoch > 0 && this.#isWithheld()", "false"]],
    ...UNSAFE,
  },
  "continue-after-restore": {
    file: "operator/manager/recovery/continuity.ts",
    edits: [["!isUnknownEpoch(state, election.highestEpoch)", "true"]],
    ...UNSAFE,
  },
};
