/**
 * MONITOR for the whole cluster. A command is reported by the node that its client is connected to. A script's commands are
 * reported by the node that runs the script. A node produces a line only if some monitor may see it, and sends it only to the
 * nodes of those monitors.
 *
 * Invariants
 * 1. A monitor sees the tables that its connection could enter. This is checked again for each line.
 * 2. Monitoring never delays a command. A monitor that does not read is closed.
 *    Lines for a slow peer are dropped, and the peer receives their count.
 */

import type { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import { isSameData } from "../../base/plain-data.ts";
import { SharedLimit } from "../../base/shared-limit.ts";
import type { Topic } from "../../calls/bus.ts";
import type { Calls } from "../../calls/calls.ts";
import { NO_TABLE, type TableView } from "../../calls/tables.ts";
import type { NodeId, TableId } from "../../meta/ids.ts";
import { type MonitorInterest, type MonitorLine, type MonitorMessage, monitorCodec } from "../../wire/bus/monitor.ts";
import type { Client } from "../client.ts";
import type { SessionMonitor, Switched } from "../commands/connection/tracking-port.ts";
import type { ClientSession } from "../state/session.ts";
import type { ClientList } from "./client-list.ts";
import { formatLine, quoteCommand } from "./monitor-line.ts";

/**
 * The most bytes of MONITOR lines that are buffered while commands run without a break. Each table gets a share of this limit.
 * Its lines beyond that share are dropped, and counted as missed.
 */
const MAX_BATCH_BYTES = 8 * 1024 * 1024;
/** The overhead counted for each line, in addition to the command's text. */
const LINE_BYTES = 64;

export interface MonitorsDeps {
  readonly clock: Clock;
  readonly calls: Calls;
  readonly clients: ClientList;
  /** A monitor with more unsent output is closed. */
  readonly limitBytes: number;
  /** Is called when `isActive` may have changed. */
  readonly onChange: () => void;
}

/** The origin of a command. If `table` is undefined, only the administrator sees the command. */
interface CommandSource {
  readonly table: TableView | undefined;
  readonly name: string;
}

/** A node that has monitors. `missed` counts, per table, the lines that were dropped instead of being sent to the node. */
interface Audience {
  interest: MonitorInterest;
  readonly missed: Map<TableId, number>;
}

export class Monitors {
  readonly #deps: MonitorsDeps;
  readonly #topic: Topic<MonitorMessage>;
  readonly #own = new Map<ClientSession, Client>();
  /** The nodes that have monitors, which can include this node. */
  readonly #audiences = new Map<NodeId, Audience>();
  #batch: MonitorLine[] = [];
  readonly #batchBytes = new SharedLimit(MAX_BATCH_BYTES);
  #announced: Promise<unknown> = Promise.resolve();
  /**
   * Wall time minus monotonic time. Timestamps use the monotonic clock plus this offset,
   * because the wall clock has no microseconds.
   */
  #wallOffsetMs = 0;

  constructor(deps: MonitorsDeps) {
    this.#deps = deps;
    this.#topic = deps.calls.bus.open("monitor", monitorCodec, {
      take: (from, message) => (message.kind === "lines" ? this.#show(message.lines) : this.#note(from, message)),
      greet: (peer) => {
        const own = this.#audiences.get(deps.calls.routes.self);
        if (own !== undefined) this.#topic.send(peer, own.interest);
      },
      forget: (peer) => this.#note(peer, { kind: "none" }),
    });
  }

  /** Whether any node has a monitor. */
  get isActive(): boolean {
    return this.#audiences.size > 0;
  }

  /**
   * The current end of the buffered MONITOR lines. Read it before running a command, and pass it to `add` afterwards.
   * That way an EVAL is shown before the commands of its script.
   */
  get place(): number {
    return this.#batch.length;
  }

  has(session: ClientSession): boolean {
    return this.#own.has(session);
  }

  viewOf(session: ClientSession): SessionMonitor {
    const own = this.#own;
    return {
      get isOn() {
        return own.has(session);
      },
      begin: () => this.#begin(session),
      end: () => {
        if (own.delete(session)) this.announce();
      },
    };
  }

  isWatched(table: TableView | undefined): boolean {
    for (const { interest } of this.#audiences.values()) if (sees(interest, table)) return true;
    return false;
  }

  add({ table, name }: CommandSource, argv: Argv, place = this.#batch.length): void {
    if (!this.isWatched(table)) return;
    const id = table?.id ?? NO_TABLE;
    if (!this.#batchBytes.hasRoom(id)) {
      this.noteMissed(table, 1);
      return;
    }
    if (this.#batch.length === 0) queueMicrotask(() => this.#send());
    const command = quoteCommand(argv);
    const micros = this.#batch[place]?.micros ?? this.#nowMicros();
    this.#batch.splice(place, 0, { table: id, micros, database: argv.database, source: name, command });
    this.#batchBytes.add(id, command.length + LINE_BYTES);
  }

  /** Counts dropped lines of a table. The monitors receive the count with the next batch. */
  noteMissed(table: TableView | undefined, count: number): void {
    for (const audience of this.#audiences.values()) {
      if (sees(audience.interest, table)) miss(audience, table?.id ?? NO_TABLE, count);
    }
  }

  /**
   * Informs the peers which tables this node's MONITOR clients may see, so that they send the matching lines.
   * Does nothing if that is unchanged.
   */
  announce(): void {
    const { self } = this.#deps.calls.routes;
    const accesses = [...this.#own.keys()].map(({ access }) => access);
    const tables = [...new Set(accesses.flatMap((access) => access.entered.map(({ id }) => id)))].sort();
    const interest = { kind: "interest", isAdmin: accesses.some(({ isAdmin }) => isAdmin), tables } as const;
    const message: MonitorMessage = accesses.length === 0 ? { kind: "none" } : interest;
    if (isSameData(message, this.#audiences.get(self)?.interest)) return;
    this.#note(self, message);
    this.#announced = this.#topic.askAll(message);
  }

  #begin(session: ClientSession): Switched {
    this.#own.set(session, this.#deps.clients.find(session.id) as Client);
    this.announce();
    return this.#deps.calls.bus.hasPeers ? this.#announced.then(() => undefined) : undefined;
  }

  #note(node: NodeId, message: MonitorInterest | { readonly kind: "none" }): void {
    if (message.kind === "none") this.#audiences.delete(node);
    else this.#audiences.set(node, { interest: message, missed: this.#audiences.get(node)?.missed ?? new Map() });
    this.#deps.onChange();
  }

  #send(): void {
    const { bus, routes, tables } = this.#deps.calls;
    const batch = this.#batch;
    this.#batch = [];
    this.#batchBytes.clear();
    for (const [node, audience] of this.#audiences) {
      const seen = batch.filter(({ table }) => sees(audience.interest, tables.get(table)));
      if (!bus.hasRoom(node)) {
        for (const { table } of seen) miss(audience, table);
        continue;
      }
      const lines = [...seen, ...this.#takeMissed(audience)];
      if (node === routes.self) this.#show(lines);
      else if (lines.length > 0 && !this.#topic.send(node, { kind: "lines", lines })) {
        for (const { table } of seen) miss(audience, table);
      }
    }
  }

  #takeMissed({ missed }: Audience): MonitorLine[] {
    const lines = [...missed].map(([table, count]) => {
      const command = `"(${count} commands were not shown)"`;
      return { table, micros: this.#nowMicros(), database: 0, source: "pika:0", command };
    });
    missed.clear();
    return lines;
  }

  #show(lines: readonly MonitorLine[]): undefined {
    const { calls, limitBytes } = this.#deps;
    for (const [{ access }, client] of this.#own) {
      let text = "";
      for (const line of lines) {
        const table = calls.tables.get(line.table);
        if (table === undefined ? !access.isAdmin : !access.couldEnter(table)) continue;
        text += formatLine(line, table === access.table ? undefined : table?.name);
      }
      if (client.bufferUse.outputBytes > limitBytes) client.close("MONITOR client reads too slowly");
      else if (text !== "") client.push(Buffer.from(text, "latin1"));
    }
  }

  #nowMicros(): number {
    const { clock } = this.#deps;
    const monotonicMs = clock.monotonicMs();
    const offsetMs = clock.wallMs() - monotonicMs;
    if (Math.abs(offsetMs - this.#wallOffsetMs) > 2) this.#wallOffsetMs = offsetMs;
    return Math.max(0, Math.floor(1000 * (monotonicMs + this.#wallOffsetMs)));
  }
}

function sees({ isAdmin, tables }: MonitorInterest, table: TableView | undefined): boolean {
  return isAdmin || (table !== undefined && (table.isOpen || tables.includes(table.id)));
}

function miss({ missed }: Audience, table: TableId, count = 1): void {
  missed.set(table, (missed.get(table) ?? 0) + count);
}
