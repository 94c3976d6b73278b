/**
 * Assembles a node's support for scripts and functions.
 * The Lua interpreter is loaded only when the first script or function is compiled.
 */

import { Argv } from "../../base/argv.ts";
import { present } from "../../base/assert.ts";
import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { TimeAccount } from "../../base/time/time-account.ts";
import { commandNamed } from "../../commands/registry.ts";
import type { ScriptKind } from "../../lua/sandbox.ts";
import type { TableId } from "../../meta/ids.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { PreparedScript, ScriptNeed } from "../../scripts/attendance.ts";
import type { Catalog } from "../../scripts/catalog.ts";
import { EvalCommands } from "../../scripts/eval-commands.ts";
import { FunctionCommands } from "../../scripts/function-commands.ts";
import { FunctionCopies } from "../../scripts/function-copies.ts";
import { readFunctionList } from "../../scripts/function-list.ts";
import { readReplyValue } from "../../scripts/reply-values.ts";
import { ScriptRunner } from "../../scripts/script-runner.ts";
import { SlicedLoads } from "../../scripts/sliced-loads.ts";
import type { Bus } from "../bus.ts";
import { failureText, noTableText } from "../replies/refusals.ts";
import type { Routes } from "../routes.ts";
import { commandCall, type SlotCall } from "../slot-call.ts";
import type { Tables } from "../tables.ts";
import { AttendedCall, type AttendedCallDeps, type ScriptOwner } from "./attended-call.ts";
import { NOT_BUSY, type RunningScript, RunningScripts, type ScriptTimes } from "./running-scripts.ts";
import { ScriptPeers } from "./script-peers.ts";
import { TableHolds } from "./table-holds.ts";

/** Limits on how much of a running script's command is sent to other nodes for FUNCTION STATS. */
const SHOWN_ARGUMENTS = 32;
const SHOWN_BYTES = 128;

interface ScriptingDeps extends Pick<AttendedCallDeps, "backlog" | "loadWaits" | "executors" | "attempt"> {
  readonly clock: Clock;
  readonly account: TimeAccount;
  readonly log: Logger;
  readonly bus: Bus;
  readonly routes: Routes;
  readonly tables: Tables;
  readonly ask: (call: SlotCall) => Promise<Buffer>;
}

export class Scripting {
  readonly runner: ScriptRunner;
  readonly evals: EvalCommands;
  readonly functions: FunctionCommands;
  readonly copies: FunctionCopies;
  readonly peers: ScriptPeers;
  readonly running: RunningScripts;
  readonly holds: TableHolds;
  /** The value of the setting `script-time-limit`. */
  limitMs = 30_000;
  readonly #deps: ScriptingDeps;
  readonly #attending: AttendedCallDeps;
  /** The standby tables of the last topology. */
  #standbys: ReadonlySet<number> = new Set();

  constructor(deps: ScriptingDeps) {
    const { clock, log, bus, routes, executors } = deps;
    const runs = () => present(executors.scriptRuns, "slots that run scripts");
    const runner = new ScriptRunner(clock, log, deps.executors.memory);
    runner.sandboxes.isRedis74 = (table) => deps.tables.get(table as TableId)?.isRedis74 === true;
    runner.stepLimitMs = () => deps.account.shares.stepLimitMs;
    const running = new RunningScripts(routes);
    const holds = new TableHolds(deps, running, runs);
    const copies = new FunctionCopies(clock, (table) => this.fetchCatalog(table as TableId));
    const kill = (table: TableId, kind: ScriptKind) => holds.find(table)?.script?.kill(kind);
    const peers = new ScriptPeers({ clock, bus, running, copies, evals: () => evals, kill });
    const evals: EvalCommands = new EvalCommands(runner, peers);
    const loads = new SlicedLoads({
      clock,
      runner,
      isContended: () => deps.account.shares.isContended,
      nextSlice: (table) => deps.backlog.nextSlice(table),
    });
    const functions = new FunctionCommands({ runner, copies, peers, loads });
    this.#deps = deps;
    this.runner = runner;
    this.running = running;
    this.holds = holds;
    this.copies = copies;
    this.peers = peers;
    this.evals = evals;
    this.functions = functions;
    this.#attending = { ...deps, runner, holds, peers, describe: this.#describe, limitMs: () => this.limitMs };
    deps.tables.onUpdate(() => {
      this.#forgetDeletedTables();
      this.#forgetStandbyCopies();
    });
    executors.scriptRuns?.useHost({
      eval: evals.program({ isBySha: false, isReadOnly: false }),
      evalsha: evals.program({ isBySha: true, isReadOnly: false }),
      eval_ro: evals.program({ isBySha: false, isReadOnly: true }),
      evalsha_ro: evals.program({ isBySha: true, isReadOnly: true }),
      fcall: functions.calling(false),
      fcall_ro: functions.calling(true),
      "function|load": functions.load,
      "function|delete": functions.delete,
      "function|flush": functions.flush,
      "function|restore": functions.restore,
      "function|list": functions.list,
      "function|dump": functions.dump,
    });
  }

  /** Takes charge of a call that a script has interrupted. Returns a function that cancels the call without notifying the owner. */
  attend(call: SlotCall, owner: ScriptOwner, need: ScriptNeed): () => void {
    const attended = new AttendedCall(call, owner, this.#attending);
    void attended.attend(need);
    return () => attended.cancel();
  }

  /** Kills the table's long script, on whichever node it runs. Returns an error text if no script was killed. */
  async kill(table: TableId, kind: ScriptKind): Promise<string | undefined> {
    const own = this.holds.find(table)?.script?.kill(kind);
    const answers = [...(own === undefined ? [] : [own]), ...(await this.peers.kill(table, kind))];
    return answers.includes("OK") ? undefined : (answers[0] ?? NOT_BUSY);
  }

  /** Fetches the table's function libraries from the leader of slot 0, which stores them. Returns an error text on failure. */
  async fetchCatalog(id: TableId): Promise<Catalog | string> {
    const { tables, ask, log } = this.#deps;
    const table = tables.get(id);
    if (table === undefined) return noTableText(String(id));
    const argv = Argv.of("function", "list", "withcode");
    try {
      const reply = await ask(commandCall({ table, slot: 0, protocol: 2 }, commandNamed("function|list"), argv));
      return isErrorReply(reply) ? String(readReplyValue(reply)) : readFunctionList(reply);
    } catch (error) {
      return failureText(error, log);
    }
  }

  /**
   * Frees the scripts, functions and sandboxes of deleted tables. Those of an unknown table are kept, because the table may be so
   * new that it is not in this node's topology yet.
   */
  #forgetDeletedTables(): void {
    const exists = (table: number) => this.#deps.tables.get(table as TableId)?.exists !== false;
    for (const part of [this.evals.cache, this.functions.store, this.copies, this.runner.sandboxes])
      part.keepTables(exists);
  }

  /**
   * Drops the cached function libraries of standbys that were just promoted.
   * They may be stale, because a standby does not announce the library changes that it replays.
   */
  #forgetStandbyCopies(): void {
    const before = this.#standbys;
    this.#standbys = new Set(this.#deps.tables.all().flatMap(({ id, standby }) => (standby === undefined ? [] : id)));
    this.copies.keepTables((table) => !before.has(table) || this.#standbys.has(table));
  }

  readonly #describe = (call: SlotCall, { kind, name, argv }: PreparedScript, times: ScriptTimes): RunningScript => {
    const { table, slot } = call;
    const shown = (index: number) => argv.view(index).toString("latin1", 0, SHOWN_BYTES);
    const command = Array.from({ length: Math.min(argv.count, SHOWN_ARGUMENTS) }, (_, index) => shown(index));
    const catalog = this.copies.find(table.id, true) ?? this.functions.store.lastOf(table.id);
    const counts = { libraryCount: catalog?.libraries.size ?? 0, functionCount: catalog?.functionCount ?? 0 };
    return { node: this.#deps.routes.self, table: table.id, slot, kind, name, command, ...times, ...counts };
  };
}
