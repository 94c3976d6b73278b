/**
 * The observers of dispatched commands: CLIENT TRACKING and MONITOR. Tracking records the keys of a read before the read runs.
 * While neither is in use, the dispatcher only tests the flag `isActive`.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import type { CallOrigin } from "../../calls/call-origin.ts";
import type { Calls } from "../../calls/calls.ts";
import type { CommandCall } from "../../calls/slot-call.ts";
import { findKeyPositions } from "../../commands/table/keys.ts";
import type { TableId } from "../../meta/ids.ts";
import type { ClientList } from "../admin/client-list.ts";
import type { Parameter } from "../admin/config.ts";
import { Monitors } from "../admin/monitors.ts";
import type { AwaitedCommand } from "../admin/statistics.ts";
import type { Client, DispatchResult } from "../client.ts";
import type { QueuedCommand } from "../state/exec-reply.ts";
import { Trackers } from "../tracking/trackers.ts";
import { DEFAULT_MAX_KEYS, Tracking } from "../tracking/tracking.ts";
import type { CommandPlan } from "./command-plan.ts";
import { watchScript } from "./script-watch.ts";

/**
 * MAX_TRACKING_BYTES limits the keys tracked for this node's clients, and separately the keys tracked for peers
 * (tracking/tracking.ts). MAX_MONITOR_BYTES limits the output of one MONITOR client.
 * Neither may exceed an eighth of the memory limit for clients.
 */
const MAX_TRACKING_BYTES = 128 * 1024 * 1024;
const MAX_MONITOR_BYTES = 32 * 1024 * 1024;
const MONITOR_HAS_NO_KEYS = "ERR Replica can't interact with the keyspace";

/** The dispatcher, as its observers use it. */
export interface ObservedDispatcher {
  /** The plan of the command dispatched last, if it ran. */
  readonly plan: CommandPlan | undefined;
  planOf(argv: Argv): CommandPlan | undefined;
  run(client: Client, argv: Argv): DispatchResult;
  refuse(client: Client, text: string, plan: CommandPlan): DispatchResult;
}

export interface ObserversDeps {
  readonly clock: Clock;
  readonly calls: Calls;
  readonly clients: ClientList;
  /** The memory limit for all clients together. */
  readonly clientBytes: number;
}

export class Observers {
  isActive = false;
  readonly trackers: Trackers;
  readonly monitors: Monitors;
  readonly #tracking: Tracking;
  /**
   * The command lists of running EXECs that have watched keys. MONITOR shows these commands only once EXEC has replied, because
   * WATCH may abort the transaction.
   */
  readonly #watchedExecs = new WeakSet<readonly QueuedCommand[]>();

  constructor({ clientBytes, ...deps }: ObserversDeps) {
    const onChange = () => {
      this.isActive = this.trackers.count > 0 || this.monitors.isActive;
    };
    this.#tracking = new Tracking({ ...deps, limitBytes: Math.min(MAX_TRACKING_BYTES, clientBytes / 8) });
    this.trackers = new Trackers(this.#tracking, deps.clients, onChange);
    this.monitors = new Monitors({ ...deps, limitBytes: Math.min(MAX_MONITOR_BYTES, clientBytes / 8), onChange });
    const { scripting, tables, local } = deps.calls;
    scripting.runner.watch = (id, script, given) => {
      const origin = (given as CallOrigin | undefined) ?? local.origin;
      const table = origin !== undefined || this.isActive ? tables.get(id as TableId) : undefined;
      return table && watchScript({ table, script, origin }, { tracking: this.#tracking, monitors: this.monitors });
    };
  }

  get parameters(): readonly Parameter[] {
    const apply = (value: string) => {
      this.#tracking.maxKeys = Math.max(0, Number(value));
      this.#tracking.checkLimits();
    };
    return [{ name: "tracking-table-max-keys", value: String(DEFAULT_MAX_KEYS), kind: "number", apply }];
  }

  /** Whether a client of any node tracks one of the call's keys with BCAST. */
  isBroadcast({ table, command, argv }: CommandCall): boolean {
    if (!this.#tracking.listensTo(table.id)) return false;
    return (
      findKeyPositions(command.keys, argv)?.some((at) => this.#tracking.hasPrefixOf(table.id, argv.text(at))) ?? false
    );
  }

  infoLines(section: string): Readonly<Record<string, number>> {
    if (section === "clients") return { tracking_clients: this.trackers.count };
    if (section !== "stats") return {};
    const { keys, readers, prefixes } = this.#tracking.counts;
    return { tracking_total_keys: keys, tracking_total_items: readers, tracking_total_prefixes: prefixes };
  }

  dispatch(client: Client, argv: Argv, dispatcher: ObservedDispatcher): DispatchResult {
    const { session } = client;
    const { trackers, monitors } = this;
    if (trackers.of(session) === undefined && !monitors.isActive) return dispatcher.run(client, argv);
    const { transaction } = session;
    const plan = dispatcher.planOf(argv);
    if (plan?.command.scope === "data" && monitors.has(session))
      return dispatcher.refuse(client, MONITOR_HAS_NO_KEYS, plan);
    if (!session.access.table.exists) session.findTable();
    trackers.followTable(session);
    const tracker = trackers.of(session);
    if (tracker && plan && session.access.isAuthenticated) trackers.noteCommand(tracker, plan, argv);
    const queued = plan?.command.isExec ? transaction.queued : [];
    if (transaction.isWatching && queued.length > 0) this.#watchedExecs.add(queued);
    const { place } = monitors;
    const result = dispatcher.run(client, argv);
    if (result === "retry" || result === "whenEmpty") return result;
    if (tracker !== undefined && !transaction.isOpen && !plan?.command.name.startsWith("client|")) {
      tracker.isCachingSaid = false;
    }
    if (plan?.command.scope !== "data") trackers.followTable(session);
    if (monitors.has(session)) monitors.announce();
    if (plan !== undefined && dispatcher.plan === plan && !this.#watchedExecs.has(queued)) {
      this.#show(client, [...queued, { plan, argv }], place);
    }
    return result;
  }

  /** Called when an EXEC has its reply. If it followed a WATCH, it is shown to the monitors now. */
  noteExec(exec: AwaitedCommand, hasRun: boolean): void {
    const { client, queued = [] } = exec;
    if (this.#watchedExecs.has(queued)) this.#show(client, hasRun ? [...queued, exec] : [exec], this.monitors.place);
  }

  #show(client: Client, commands: readonly QueuedCommand[], place: number): void {
    const { monitors } = this;
    if (!monitors.isActive) return;
    const laterCount = monitors.place - place;
    for (const { plan, argv } of commands) {
      if (!plan.command.isMonitored) continue;
      if (plan.command.name === "select" && commands.length === 1) argv.database = client.session.access.database;
      const source = { table: client.session.access.audienceOf(plan), name: client.address };
      // In MONITOR, a command such as EVAL comes before the `laterCount` lines that its script has already added.
      // EXEC comes after them.
      monitors.add(source, argv, monitors.place - (plan.command.isExec ? 0 : laterCount));
    }
  }
}
