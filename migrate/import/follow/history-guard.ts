/**
 * Keeps `pika import --follow` from acting on the replies of a source that has lost writes, as after a restart from an old save.
 * Such replies would delete or overwrite what may be the only copy. A change feed cannot prevent that, because it learns of a
 * restart no sooner than the connections that read the keys.
 *
 * Invariants
 * 1. A reply is released only after a later reading of the source's history has shown the same leaders as before the command.
 *    A Redis is asked on the reply's own connection, because its address may lead to another server by now.
 * 2. So `history` covers every write that the import has read. A new leader that has all of `history` lacks nothing of the target.
 */

import { present } from "../../../node/base/assert.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { SerialQueue } from "../../../node/base/serial-queue.ts";
import type { Address, ReplyGuard, SendingConnection } from "../../../operator/redis/address.ts";
import { interrupted, SMALL_REPLY_BYTES } from "../../../operator/redis/link.ts";
import { ErrorReply } from "../../../operator/redis/reply-parser.ts";
import { Server, unlessRefused } from "../../../operator/redis/server.ts";
import { findMasters, parseInfoFields, readInfo, type ServerFacts } from "../../../operator/redis/survey.ts";
import { readLogs } from "../../../operator/redis/table-logs.ts";
import {
  findBreak,
  hasSameLeaders,
  isSameMaster,
  type MasterHistory,
  type SourceHistory,
  slotHistorySchema,
  toSlotHistory,
} from "./core/source-history.ts";

export interface GuardDeps {
  readonly clock: Clock;
  /** Called when `history` has new leaders, which have lost nothing. */
  readonly onChange: () => void;
  /** Called with an OperatingError `SourceChanged` if the source may have lost writes. It must end the import at once. */
  readonly onBreak: (error: OperatingError) => void;
}

export interface GuardedSource {
  /** A client that knows the source's nodes. */
  readonly server: Server;
  readonly facts: ServerFacts;
  /** Takes the place of a reading if the source hides its history. It must end the import if the source may have changed. */
  readonly confirmHidden: () => Promise<void>;
}

/** Commands whose replies never decide what is written to the target. They save the round trip of a reading. */
const UNGUARDED: ReadonlySet<unknown> = new Set(["SCAN", "MEMORY", "CLUSTER", "PKCLUSTER", "SELECT", "TIME"]);
const HISTORY_BYTES = 64 * 1024 * 1024;

export class HistoryGuard implements ReplyGuard {
  readonly #address: Address;
  readonly #deps: GuardDeps;
  #source: GuardedSource | undefined;
  /** The client that reads the whole history. It is not guarded. */
  #reader: Server | undefined;
  #history: SourceHistory | undefined;
  #changeCount = 0;
  readonly #readings = new SerialQueue();
  /** The readings that have not begun yet. Concurrent replies share them, but never share one that is in flight. */
  #nextReading: Promise<void> | undefined;
  readonly #nextAtMaster = new WeakMap<SendingConnection, Promise<void>>();
  readonly #runIds = new WeakMap<SendingConnection, string>();
  #closedBy: unknown;

  /** @param address the source's address, without this guard. */
  constructor(address: Address, deps: GuardDeps) {
    this.#address = address;
    this.#deps = deps;
  }

  get history(): SourceHistory {
    return present(this.#history, "the history of a started guard");
  }

  get isHidden(): boolean {
    return this.#history?.kind === "hidden";
  }

  /** Takes the source's present history as the known one. Earlier replies are not guarded. Safe to retry after a rejection. */
  async start(source: GuardedSource): Promise<void> {
    this.#source = source;
    this.#history = await this.#read();
  }

  close(reason: unknown): void {
    this.#closedBy ??= reason;
    this.#reader?.close(reason);
  }

  watch(commands: readonly (readonly unknown[])[], connection: SendingConnection): (() => Promise<void>) | undefined {
    const kind = this.#history?.kind;
    if (kind === undefined || commands.every(([name]) => UNGUARDED.has(name))) return undefined;
    if (kind === "hidden") return this.#source?.confirmHidden;
    const changeCount = this.#changeCount;
    return async () => {
      await (kind === "table" ? this.#update() : this.#confirmMaster(connection));
      if (changeCount !== this.#changeCount) throw interrupted("the source has changed a leader, and has lost nothing");
    };
  }

  #confirmMaster(connection: SendingConnection): Promise<void> {
    return this.#nextAtMaster.getOrInsertComputed(connection, async () => {
      // Let the other replies of this chunk join.
      await new Promise((resolve) => process.nextTick(resolve));
      this.#nextAtMaster.delete(connection);
      if (this.#advance(await this.#readReplication(connection))) return;
      // The address may lead to the right server next time.
      const failure = interrupted("the source has changed its master");
      connection.close(failure);
      await this.#update();
      throw failure;
    });
  }

  /** Raises a known master's offset to that of its reply to INFO. Returns false if the server is not known. */
  #advance(info: ReadonlyMap<string, string>): boolean {
    const { history } = this;
    const masters = history.kind === "masters" ? history.masters : [];
    const now = parseMaster("", info);
    // The URL may name a replica of a Redis Cluster. That answers only commands without keys.
    if (info.get("role") !== "master") {
      return this.#source?.facts.isSharded === true && masters.some((one) => one.replicationId === now.replicationId);
    }
    const known = masters.find((master) => isSameMaster(master, now));
    if (known?.offset !== undefined) known.offset = Math.max(known.offset, now.offset ?? 0);
    return known !== undefined;
  }

  async #readReplication(connection: SendingConnection): Promise<ReadonlyMap<string, string>> {
    const ask = async (section: string) => {
      const reply = await connection.send(["INFO", section], SMALL_REPLY_BYTES);
      if (reply instanceof ErrorReply) throw interrupted(`the source answers INFO ${section} with: ${reply.text}`);
      return parseInfoFields(String(reply));
    };
    const runId = this.#runIds.get(connection) ?? (await ask("server")).get("run_id") ?? "";
    this.#runIds.set(connection, runId);
    return (await ask("replication")).set("run_id", runId);
  }

  /** Reads the whole history, and makes it the known one. @throws OperatingError `SourceChanged` if it lacks a known write. */
  #update(): Promise<void> {
    this.#nextReading ??= this.#readings.run(async () => {
      this.#nextReading = undefined;
      const now = await this.#read().catch((error: unknown) => {
        // A caller would take `Refused` for the answer to its own command.
        throw codeOf(error) === "Refused" ? interrupted(messageOf(error)) : error;
      });
      const known = this.history;
      const reason = findBreak({ history: known, isComplete: true }, now);
      if (reason !== undefined) {
        const error = new OperatingError("SourceChanged", reason);
        this.#deps.onBreak(error);
        throw error;
      }
      this.#history = keepOffsets(known, now);
      if (hasSameLeaders(known, now)) return;
      this.#changeCount++;
      this.#deps.onChange();
    });
    return this.#nextReading;
  }

  async #read(): Promise<SourceHistory> {
    if (this.#closedBy !== undefined) throw this.#closedBy;
    const { server, facts } = present(this.#source, "a started guard's source");
    const isTable = facts.product === "Pika cluster";
    // Connect to a Redis anew, because only a new connection shows where its address leads now.
    if (this.#reader === undefined || !isTable) {
      const former = this.#reader;
      former?.close(interrupted("it is not needed"));
      this.#reader = new Server(this.#address, this.#deps.clock);
      this.#reader.enterAs(former ?? server);
    }
    return await (isTable ? readTable(this.#reader) : readMasters(this.#reader, facts));
  }
}

/** Returns `now`, with the offsets that its masters have reported to other connections while it was read. */
function keepOffsets(known: SourceHistory, now: SourceHistory): SourceHistory {
  if (known.kind !== "masters" || now.kind !== "masters") return now;
  const masters = now.masters.map((master) => {
    const offset = known.masters.find((former) => isSameMaster(former, master))?.offset;
    return offset !== undefined && offset > (master.offset ?? offset) ? { ...master, offset } : master;
  });
  return { kind: "masters", masters };
}

async function readTable(server: Server): Promise<SourceHistory> {
  const [info, rows] = await Promise.all([
    readInfo(server, server.entry, "server"),
    unlessRefused(server.call(["PIKA", "HISTORY"], HISTORY_BYTES)),
  ]);
  // A table of 0.8.0 has only PIKA LOGS.
  const slots =
    slotHistorySchema.array().safeParse(rows).data ?? (await readLogs(server, undefined))?.slots.map(toSlotHistory);
  if (slots === undefined) return { kind: "hidden" };
  slots.sort(([one], [other]) => one - other);
  return { kind: "table", tableId: info.get("table_id") ?? "", isDurable: info.has("table_durable"), slots };
}

async function readMasters(server: Server, facts: ServerFacts): Promise<SourceHistory> {
  if (!facts.info.has("run_id")) return { kind: "hidden" };
  const masters = (await findMasters(server, facts)).map(async ({ node }) => {
    const name = `${node.host}:${node.port}`;
    const sections = await Promise.all(["server", "replication"].map((section) => readInfo(server, node, section)));
    const info = new Map(sections.flatMap((section) => [...section]));
    if (info.get("role") !== "master") throw interrupted(`the source at ${name} is a replica`);
    return parseMaster(name, info);
  });
  return { kind: "masters", masters: await Promise.all(masters) };
}

function parseMaster(name: string, info: ReadonlyMap<string, string>): MasterHistory {
  // `second_repl_offset` is that of the first byte that the master has not got from its origin, or -1.
  const originOffset = Number(info.get("second_repl_offset")) - 1;
  return {
    name,
    runId: info.get("run_id") ?? "",
    replicationId: info.get("master_replid") ?? "",
    ...(info.get("repl_backlog_active") === "1" && { offset: Number(info.get("master_repl_offset")) || 0 }),
    ...(originOffset >= 0 && { origin: { replicationId: info.get("master_replid2") ?? "", offset: originOffset } }),
  };
}
