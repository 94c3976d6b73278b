/**
 * The clients of a plan. Each has one connection and one sequence, and records every operation. Like an application's client, it
 * follows MOVED and reconnects when its connection is closed, but not after an error reply.
 */

import { present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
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
/** A client that pauses checks this often whether it is awaited. */
const NAP_MS = 100;
/** A busy client shortens a pipeline that takes longer. On a starved machine, a deep one could outlast the test's patience. */
const SLOW_PIPELINE_MS = 150;

interface Client extends ClientPlan {
  readonly place: Sequence;
  readonly mayReadStale: boolean;
  readonly caches: boolean;
  /** Where it connects next, and where it is connected. */
  at: number;
  connection: RespClient | undefined;
  /** What it has read, and the connection's count of invalidations before that read. */
  cached: { readonly value: number; readonly invalidationCount: number } | undefined;
  isBusy: boolean;
  isAwaited: boolean;
  /** When it sent the last operation that succeeded. A client that writes counts only writes. */
  servedMs: number;
  problem: string;
}

export class Load {
  /** In the order of their ends. */
  operations: SwarmOperation[] = [];
  /** The busy clients are as slow as the others. */
  isCalm = false;
  readonly #clients: readonly Client[];
  readonly #setup: () => Setup;
  readonly #dice: Dice;
  readonly #paused = new Set<Client>();
  #isStopped = false;
  #lastValue = 10 ** (DIGITS - 1);

  /** @param setup the present one, which has the passwords. */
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

  /** The clients of these tables finish their operations and keep their connections. */
  pause(tables: readonly string[]): void {
    for (const client of this.#clients) if (tables.includes(client.place.table)) this.#paused.add(client);
  }

  /** Pauses the clients whose single writes can fill a socket's buffer. */
  pauseBulk(): void {
    for (const client of this.#clients) if (client.place.workload in BULK_WORKLOADS) this.#paused.add(client);
  }

  /**
   * Connects one more writer to the node for each sequence whose clients run. The connections last until the node ends.
   * @returns the function that makes each of these writers append one number.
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
   * The clients that have had no success since that time. They cut their pauses short.
   * @param isWanted selects them by table and node.
   */
  listUnserved(sinceMs: number, isWanted: (table: string, node: number) => boolean = () => true): string[] {
    const unserved = this.#clients.filter(({ servedMs, place, at }) => servedMs < sinceMs && isWanted(place.table, at));
    for (const client of unserved) client.isAwaited = true;
    return unserved.map((client) => `${describe(client)}: ${client.problem || "no reply"}`);
  }

  /** The values that tracking clients would use now without asking. */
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

  /** A pipeline has one read, because many concurrent reads make the search for a linearization exponential. */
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
      // A cluster client asks another node when the one that it was sent to is down.
      if (login.table.isRedirecting) client.at++;
      return undefined;
    }
  }

  /** Sends the operations at once. @returns whether all succeeded. */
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
      // A compare-and-set can lose every race to a client at the leader. It counts as served if such a rival is.
      if (isConflict) client.servedMs = Math.min(sentMs, this.#findLastWriteMs(place));
      client.problem = result.error ?? (isConflict ? "its write was not executed" : "");
      this.operations.push({
        kind,
        table: place.table,
        key: place.key,
        node: `${at}`,
        mayReadStale,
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
    // A connection that the node has closed while it was idle must show in the next operation.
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

  /** @param value what to append; 0 for a read. */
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

/** What the failure of an operation says about its outcome. */
export function explain(error: Error): Result {
  if (error instanceof WrongReply) return { outcome: "unknown", error: error.message, isWrong: true };
  if (!(error instanceof ReplyError)) return { outcome: "broken", error: error.message };
  const port = /^MOVED \d+ .*:(\d+)$/.exec(error.message)?.[1];
  if (port !== undefined) return { outcome: "refused", movedTo: nodeAtPort(Number(port)) };
  return { outcome: error.message.includes("outcome unknown") ? "unknown" : "refused", error: error.message };
}

function hasValidCache({ cached, connection }: Client): boolean {
  return connection?.isOpen === true && cached?.invalidationCount === connection.pushes.length;
}

function describe({ place, role, at, kinds }: Client): string {
  return `${[role, ...kinds].join("+")} of ${place.key} at node ${at}`;
}
