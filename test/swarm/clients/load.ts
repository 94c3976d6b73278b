/**
 * Runs the clients of a plan. Each client has one connection and one sequence, and records every operation. Like a real Redis
 * client, it follows MOVED and reconnects when its connection closes, but keeps the connection after an error reply.
 */

import { present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { REPLY_LOST } from "../../../node/calls/replies/refusals.ts";
import { ReplyError, type RespClient, WrongReply } from "../../support/clients/resp-client.ts";
import type { CachedRead, SwarmOperation } from "../checks/episode.ts";
import { clientPortOf, nodeAtPort } from "../cluster/ports.ts";
import { Dice } from "../plan/dice.ts";
import type { ClientPlan, Plan, Sequence } from "../plan/plan.ts";
import { clusterSettings, type Setup, tableSettings } from "../plan/setup.ts";
import { BULK_WORKLOADS } from "./bulk-workloads.ts";
import { CONNECTION_KINDS, type ConnectionKind, logIn } from "./connection-kinds.ts";
import { DIGITS, WORKLOADS } from "./workloads.ts";

const clock = new SystemClock();
const RECONNECT_MS = 250;
/** A client sends its operations in bursts, with up to this pause between two bursts. */
const LONGEST_PAUSE_MS = 1000;
const BURST_SHARE = 0.5;
/** A sleeping client checks at this interval whether the test is waiting for it (`isAwaited`). */
const NAP_MS = 100;
/**
 * A busy client halves its pipeline depth if a pipeline takes longer than this. On an overloaded machine, a deep pipeline could
 * otherwise exceed the test's timeout.
 */
const SLOW_PIPELINE_MS = 150;

interface Client extends ClientPlan {
  readonly place: Sequence;
  readonly mayReadStale: boolean;
  readonly caches: boolean;
  /** The number of the node that the client is connected to, or will connect to next. */
  at: number;
  connection: RespClient | undefined;
  /** The value that a tracking client has cached, and how many invalidations its connection had received before that read. */
  cached: { readonly value: number; readonly invalidationCount: number } | undefined;
  isBusy: boolean;
  isAwaited: boolean;
  /** When the client sent its last successful operation. For a client that writes, only writes count. */
  servedMs: number;
  problem: string;
}

export class Load {
  /** The recorded operations, in the order in which they ended. */
  operations: SwarmOperation[] = [];
  /** While this is true, the busy clients stop pipelining and run at the pace of the others. */
  isCalm = false;
  readonly #clients: readonly Client[];
  readonly #setup: () => Setup;
  readonly #dice: Dice;
  readonly #paused = new Set<Client>();
  #isStopped = false;
  #lastValue = 10 ** (DIGITS - 1);

  /** @param setup returns the current setup, from which the clients take their passwords. */
  constructor(plan: Pick<Plan, "seed" | "sequences" | "clients">, setup: () => Setup) {
    this.#setup = setup;
    this.#dice = new Dice(plan.seed);
    this.#clients = plan.clients.map((client) => {
      const place = present(plan.sequences[client.sequence], "a sequence");
      const kinds = client.kinds.map((name): ConnectionKind => CONNECTION_KINDS[name]);
      const isCacheable = client.role === "reader" && WORKLOADS[place.workload].isCacheable === true;
      return {
        ...client,
        place,
        mayReadStale: kinds.some(({ mayReadStale }) => mayReadStale),
        caches: isCacheable && kinds.some(({ caches }) => caches),
        at: client.node,
        connection: undefined,
        cached: undefined,
        isBusy: false,
        isAwaited: false,
        servedMs: 0,
        problem: "",
      };
    });
  }

  start(): void {
    for (const client of this.#clients) void this.#run(client);
  }

  /** Closes the connections, so operations in flight count as broken. */
  stop(): void {
    this.#isStopped = true;
    for (const { connection } of this.#clients) connection?.close();
  }

  /** Pauses the clients of these tables. They finish their current operations, and keep their connections open. */
  pause(tables: readonly string[]): void {
    for (const client of this.#clients) if (tables.includes(client.place.table)) this.#paused.add(client);
  }

  /** Pauses the clients whose single writes can fill a socket's buffer. */
  pauseBulk(): void {
    for (const client of this.#clients) if (client.place.workload in BULK_WORKLOADS) this.#paused.add(client);
  }

  /**
   * Connects an extra writer to `node` for each sequence whose clients are not paused. These connections stay open until
   * the node's process ends.
   * @returns a function that makes each of the extra writers append one number.
   */
  async addWritersAt(node: number): Promise<() => void> {
    const running = this.#clients.filter((client) => !this.#paused.has(client));
    const bySequence = new Map(running.map((client) => [client.place, client]));
    const writers = [...bySequence.values()].map((client): Client => ({ ...client, at: node, cached: undefined }));
    for (const writer of writers) writer.connection = await this.#connect(writer);
    return () => {
      for (const writer of writers) void this.#operate(writer, ["write"]);
    };
  }

  resume(): void {
    this.#paused.clear();
  }

  /** Drops the history of a table that was deleted or flushed. */
  forget(table: string): void {
    this.operations = this.operations.filter((operation) => operation.table !== table);
  }

  /** The paused clients that still wait for a reply. */
  listBusy(): string[] {
    return [...this.#paused].filter(({ isBusy }) => isBusy).map(describe);
  }

  /**
   * Lists the clients with no successful operation sent since `sinceMs`, and wakes them from their sleep.
   * @param isWanted filters the clients by table and node.
   */
  listUnserved(sinceMs: number, isWanted: (table: string, node: number) => boolean = () => true): string[] {
    const unserved = this.#clients.filter(({ servedMs, place, at }) => servedMs < sinceMs && isWanted(place.table, at));
    for (const client of unserved) client.isAwaited = true;
    return unserved.map((client) => `${describe(client)}: ${client.problem || "no reply"}`);
  }

  /** Lists the values that tracking clients would currently serve from their client-side caches. */
  listCached(): CachedRead[] {
    return this.#clients.flatMap((client) =>
      hasValidCache(client)
        ? { client: describe(client), key: client.place.key, value: client.cached?.value ?? 0 }
        : [],
    );
  }

  async #run(client: Client): Promise<void> {
    let depth = 1;
    while (!this.#isStopped) {
      const pace = this.isCalm ? undefined : client.pace;
      if (!this.#paused.has(client)) {
        client.isBusy = true;
        const startMs = clock.monotonicMs();
        depth = Math.min(depth, pace?.depth ?? 1);
        const isDone = await this.#operate(client, this.#chooseKinds(client, depth));
        depth = clock.monotonicMs() - startMs > SLOW_PIPELINE_MS ? Math.ceil(depth / 2) : 2 * depth;
        client.isBusy = false;
        if (isDone && pace === undefined && this.#dice.chance(BURST_SHARE)) continue;
      }
      const longestMs = client.connection ? (pace?.longestPauseMs ?? LONGEST_PAUSE_MS) : RECONNECT_MS;
      client.isAwaited = false;
      for (let leftMs = this.#dice.between(1, longestMs); leftMs > 0 && !client.isAwaited; leftMs -= NAP_MS)
        await delay(clock, Math.min(leftMs, NAP_MS));
    }
  }

  /**
   * Chooses the reads and writes of the next pipeline. A client that does both sends only one read in a pipeline, because many
   * concurrent reads make the linearizability check take exponential time.
   */
  #chooseKinds({ role, isAwaited }: Client, depth: number): Kind[] {
    if (role !== "both") return Array.from({ length: depth }, () => (role === "writer" ? "write" : "read"));
    if (depth === 1) return [isAwaited || this.#dice.chance(0.6) ? "write" : "read"];
    const readAt = this.#dice.nextBelow(depth);
    return Array.from({ length: depth }, (_, at) => (at === readAt ? "read" : "write"));
  }

  async #connect(client: Client): Promise<RespClient | undefined> {
    const setup = this.#setup();
    client.at %= clusterSettings(setup).nodeCount;
    const login = { table: tableSettings(setup, client.place.table), ...client, database: client.place.database };
    try {
      return await logIn(clientPortOf(client.at), login);
    } catch (error) {
      client.problem = (error as Error).message;
      // Like a Redis Cluster client, try the next node if the node that MOVED pointed to is down.
      if (login.table.isRedirecting) client.at++;
      return undefined;
    }
  }

  /** Sends the operations as one pipeline. Returns whether all of them succeeded. */
  async #operate(client: Client, kinds: readonly Kind[]): Promise<boolean> {
    client.connection ??= await this.#connect(client);
    const { connection, place, at, mayReadStale } = client;
    if (connection === undefined) return false;
    const sentMs = clock.monotonicMs();
    if (hasValidCache(client)) {
      client.servedMs = sentMs;
      return false;
    }
    const record = async (kind: Kind): Promise<Result> => {
      const value = kind === "write" ? ++this.#lastValue : 0;
      const result = await this.#ask(client, connection, value).catch(explain);
      if (result.outcome === "done" && (kind === "write" || client.role === "reader")) client.servedMs = sentMs;
      const isConflict = result.outcome === "refused" && result.error === undefined && result.movedTo === undefined;
      // A compare-and-set can lose every race against a client that is connected directly to the leader. After a conflict, the
      // client therefore counts as served if another writer of the sequence is served.
      if (isConflict) client.servedMs = Math.min(sentMs, this.#findLastWriteMs(place));
      client.problem = result.error ?? (isConflict ? "its write was not executed" : "");
      this.operations.push({
        kind,
        table: place.table,
        key: place.key,
        node: `${at}`,
        mayReadStale,
        isPop: kind === "read" && WORKLOADS[place.workload].pops === true,
        value,
        sentMs,
        endedMs: clock.monotonicMs(),
        ...result,
      });
      return result;
    };
    connection.socket.cork();
    const recording = kinds.map(record);
    connection.socket.uncork();
    const results = await Promise.all(recording);
    const movedTo = results.findLast((result) => result.movedTo !== undefined)?.movedTo;
    const isDone = results.every(({ outcome }) => outcome === "done");
    // Do not replace a closed connection after a success. If the node closes an idle connection, the next operation must fail on
    // it, so that the checks see the close.
    if (movedTo !== undefined || connection.socket.writableEnded || (!isDone && !connection.isOpen)) {
      connection.close();
      Object.assign(client, { connection: undefined, cached: undefined, at: movedTo ?? at });
    }
    return isDone;
  }

  #findLastWriteMs(sequence: Sequence): number {
    const writers = this.#clients.filter(({ place, role }) => place === sequence && role !== "reader");
    return Math.max(...writers.map(({ servedMs }) => servedMs));
  }

  /** Runs one operation of the client's workload. @param value the number to append, or 0 for a read. */
  async #ask(client: Client, connection: RespClient, value: number): Promise<Result> {
    const workload = WORKLOADS[client.place.workload];
    if (value !== 0) {
      const length = await workload.append(connection, client.place, value);
      return length === undefined ? { outcome: "refused" } : { outcome: "done", length };
    }
    const invalidationCount = connection.pushes.length;
    const read = await workload.readLast(connection, client.place);
    if (client.caches) client.cached = { value: read, invalidationCount };
    return { outcome: "done", value: read };
  }
}

type Kind = SwarmOperation["kind"];
type Result = Pick<SwarmOperation, "outcome"> &
  Partial<Pick<SwarmOperation, "length" | "value" | "error" | "isWrong">> & { readonly movedTo?: number };

/** Classifies the error of a failed operation: the operation was refused, its outcome is unknown, or the connection broke. */
export function explain(error: Error): Result {
  if (error instanceof WrongReply) return { outcome: "unknown", error: error.message, isWrong: true };
  if (!(error instanceof ReplyError)) return { outcome: "broken", error: error.message };
  const port = /^MOVED \d+ .*:(\d+)$/.exec(error.message)?.[1];
  if (port !== undefined) return { outcome: "refused", movedTo: nodeAtPort(Number(port)) };
  const mayHaveRun = error.message.includes("outcome unknown") || error.message === REPLY_LOST;
  return { outcome: mayHaveRun ? "unknown" : "refused", error: error.message };
}

function hasValidCache({ cached, connection }: Client): boolean {
  return connection?.isOpen === true && cached?.invalidationCount === connection.pushes.length;
}

function describe({ place, role, at, kinds }: Client): string {
  return `${[role, ...kinds].join("+")} of ${place.key} at node ${at}`;
}
