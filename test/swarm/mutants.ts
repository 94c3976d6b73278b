/**
 * Ten real bugs from the product's history, as patches that plant them again. `make swarm MUTANT=all` measures how many of them
 * the swarm finds. No check refers to these bugs, but the random plans were extended with them in mind. The result therefore
 * overstates the share of unknown bugs that the swarm would find.
 */

import { present } from "../../node/base/assert.ts";
import { type Patch, patchSources } from "../support/runner/source-patches.ts";

interface Mutant {
  readonly what: string;
  /** The commit that fixed the bug. */
  readonly fix: string;
  readonly patches: readonly Patch[];
  /** Matches the violations that count as detecting this bug. */
  readonly foundBy: RegExp;
}

const FAILOVER = "operator/manager/failover/core/failover.ts";

export const MUTANTS: Readonly<Record<string, Mutant>> = {
  "merge-identical-writes": {
    what: "a write takes over an identical small write that another client has abandoned",
    fix: "62e84635",
    patches: [{ file: "node/calls/abandoned-calls.ts", edits: [["open.isInSteps && ", ""]] }],
    foundBy: /another connection has repeated/,
  },
  "drop-commands-behind-pop": {
    what: "a half-close loses the commands behind a forwarded blocking pop",
    fix: "bfab5294",
    patches: [
      {
        file: "node/clients/connection/ending.ts",
        edits: [
          [
            "    this.#leaving = how;\n    blocking.unblock(how);",
            '    this.#connection.dropCommands();\n    blocking.unblock("silently");',
          ],
        ],
      },
      {
        file: "node/clients/connection/connection.ts",
        edits: [
          ["  onInputEnd(): void {", '  dropCommands() {\n    this.#state = "closing";\n  }\n  onInputEnd(): void {'],
        ],
      },
    ],
    foundBy: /-half-closed-\d\}.*the connection was closed/,
  },
  "watch-on-follower": {
    what: "after READONLY, a follower answers the reads between WATCH and EXEC",
    fix: "b706ec40",
    patches: [{ file: "node/clients/dispatch/dispatcher.ts", edits: [["!session.transaction.isWatching && ", ""]] }],
    foundBy: /were read after WATCH/,
  },
  "refuse-queued-commands": {
    what: "a failed log write turns the replies to MULTI and queued commands into errors, and EXEC still runs",
    fix: "1e30acbb",
    patches: [
      {
        file: "node/clients/connection/connection.ts",
        edits: [["lane.dependency === NO_DEPENDENCY && !this.#command.mayUseData", "false"]],
      },
    ],
    foundBy: /undead: .*MISCONF/,
  },
  "restart-move-for-ever": {
    what: "in a consistent table, a move in pieces begins again whenever its own pieces stop the table",
    fix: "3dd9322a",
    patches: [
      {
        file: "node/shard/long-runs/stepped-run.ts",
        edits: [
          ["return this.#stage && this.node.stages.awaitCommit(this.#stage.slot);", "return undefined;"],
          [
            "this.#awaited = stages.awaitCommit",
            "if (this.#history.restartCount < MAX_RESTARTS) this.#awaited = stages.awaitCommit",
          ],
        ],
      },
      { file: "node/shard/long-runs/long-run.ts", edits: [[" ?? this.#awaitServing()", ""]] },
      {
        file: "node/shard/long-runs/stages.ts",
        edits: [
          ["MAX_UNCOMMITTED_ENTRIES = 8", "MAX_UNCOMMITTED_ENTRIES = 32"],
          [
            "slot.isLeading && !slot.isStalled && (slot.finalIndex < index || (slot.isConsistent && !slot.isServing))",
            "slot.isServing && !slot.isStalled && slot.finalIndex < index",
          ],
        ],
      },
    ],
    foundBy: /large-rename/,
  },
  "drop-received-entries": {
    what: "a follower whose link breaks drops the entries that have arrived",
    fix: "eee8fbf2",
    patches: [
      {
        file: "node/peers/peer-link.ts",
        edits: [
          ["ignoreWriteErrors(socket);", ""],
          ["this.#reader.readRest();", ";"],
        ],
      },
      {
        file: "node/replication/streams/follower-stream.ts",
        edits: [["this.#preparing !== undefined && this.#channel?.isOpen === false", "false"]],
      },
    ],
    foundBy: /stall-and-kill: lost write/,
  },
  "drop-replica-unsaved": {
    what: "a node that returns drops its replaced replicas without saving their lost writes",
    fix: "8076e127",
    patches: [
      {
        file: "node/replication/replicas/removed-replicas.ts",
        edits: [["this.#compared.get(log) !== log.last.crc", "false"]],
      },
    ],
    foundBy: /lost write: .*allowed: saved; 0 in/,
  },
  "await-former-leader": {
    what: "a leader that dies while its table becomes consistent is not replaced",
    fix: "e63ad678",
    patches: [{ file: FAILOVER, edits: [["  if (acceptsLoss || isRetired(state, node)) return [];", "  return [];"]] }],
    foundBy: /^step \d+, (?!stop-all).*no service during the fault.*CLUSTERDOWN/m,
  },
  "ignore-stop-records": {
    what: "after a stop of everything, the slots of a node that stays down wait for a person",
    fix: "b691f3dd",
    patches: [{ file: FAILOVER, edits: [["complete.includes(replica) ||", ""]] }],
    foundBy: /stop-all: no service during the fault.*CLUSTERDOWN/,
  },
  "stop-archiver-first": {
    what: "the last writes before an orderly stop miss the archive",
    fix: "a2b4bf77",
    patches: [
      { file: "operator/cli/local/processes.ts", edits: [["ARCHIVER_GROUP = 1", "ARCHIVER_GROUP = 3"]] },
      {
        file: "node/replication/stop/archive-ends.ts",
        edits: [
          ["new Set(this.#archivers.keys());", "new Set<Channel>();"],
          ['channel.send("archiveEnding", 0, { table: ALL_TABLES, isFinal: false });', ""],
        ],
      },
    ],
    foundBy: /lacks the acknowledged/,
  },
};

/**
 * Returns the patched source files, by URL, with all the named bugs planted.
 * @throws Error for an unknown name, or for a patch that no longer applies.
 */
export function mutate(names: readonly string[]): ReadonlyMap<string, string> {
  const unknown = names.find((name) => !Object.hasOwn(MUTANTS, name));
  if (unknown !== undefined)
    throw new Error(`there is no mutant ${unknown}. Use all, or ${Object.keys(MUTANTS).join(", ")}`);
  return patchSources(
    names.join(),
    names.flatMap((name) => present(MUTANTS[name], name).patches),
  );
}
