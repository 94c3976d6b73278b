/**
 * The clients of a plan. Each has one connection and one sequence, and records every operation. Like an application's client, it
 * follows MOVED and reconnects when its connection is closed, but not after an error reply.
 */

import { present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import type { CachedRead, SwarmOperation } from "../checks/episode.ts";
import { clientPortOf, nodeAtPort } from "../cluster/ports.ts";
import { Dice } from "../plan/dice.ts";
import type { ClientPlan, Plan, Sequence } from "../plan/plan.ts";
import { clusterSettings, type Setup, tableSettings } from "../plan/setup.ts";
import { type Connection, ReplyError, WrongReply } from "./connection.ts";
import { CONNECTION_KINDS, type ConnectionKind, logIn } from "./connection-kinds.ts";
import { DIGITS, WORKLOADS } from "./workloads.ts";

const clock = new SystemClock();
const RECONNECT_MS = 250;
/** A client sends its operations in bursts, with up to this pause between two bursts. */
const LONGEST_PAUSE_MS = 600;
const BURST_SHARE = 0.5;

interface Client extends ClientPlan {
  readonly place: Sequence;
  readonly mayReadStale: boolean;
  readonly caches: boolean;
  /** Where it connects next, and where it is connected. */
  at: number;
  connection: Connection | undefined;
  /** What it has read, and the connection's count of invalidations before that read. */
  cached: { readonly value: number; readonly invalidationCount: number } | undefined;
  isBusy: boolean;
  /** When it sent the last operation that succeeded. A client that writes counts only writes. */
  servedMs: number;
  problem: string;
}

export class Load {
  /** In the order of their ends. */
  operations: SwarmOperation[] = [];
  readonly #clients: readonly Client[];
  readonly #setup: () => Setup;
  readonly #dice: Dice;
  readonly #paused = new Set<string>();
  #lastValue = 10 ** (DIGITS - 1);

  /** @param setup the present one, which has the passwords. */
  constructor(plan: Plan, setup: () => Setup) {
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
        servedMs: 0,
        problem: "",
      };
    });
  }

  /** The clients run until the process ends. */
  start(): void {
    for (const client of this.#clients) void this.#run(client);
  }

  /** The clients of these tables finish their operations and keep their connections. */
  pause(tables: readonly string[]): void {
    for (const table of tables) this.#paused.add(table);
  }

  resume(): void {
    this.#paused.clear();
  }

  /** Drops the history of a table that was deleted. */
  forget(table: string): void {
    this.operations = this.operations.filter((operation) => operation.table !== table);
  }

  /** The paused clients that still wait for a reply. */
  listBusy(): string[] {
    return this.#clients.filter(({ isBusy, place }) => isBusy && this.#paused.has(place.table)).map(describe);
  }

  /** The clients that have had no success since that time. @param isWanted selects them by table and node. */
  listUnserved(sinceMs: number, isWanted: (table: string, node: number) => boolean = () => true): string[] {
    return this.#clients
      .filter(({ servedMs, place, at }) => servedMs < sinceMs && isWanted(place.table, at))
      .map((client) => `${describe(client)}: ${client.problem || "no reply"}`);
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
    for (;;) {
      if (!this.#paused.has(client.place.table)) {
        client.isBusy = true;
        const isWrite = client.role === "writer" || (client.role === "both" && this.#dice.chance(0.6));
        const isDone = await this.#operate(client, isWrite);
        client.isBusy = false;
        if (isDone && this.#dice.chance(BURST_SHARE)) continue;
      }
      await delay(clock, this.#dice.between(20, client.connection ? LONGEST_PAUSE_MS : RECONNECT_MS));
    }
  }

  async #connect(client: Client): Promise<Connection | undefined> {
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

  /** @returns whether it succeeded. */
  async #operate(client: Client, isWrite: boolean): Promise<boolean> {
    client.connection ??= await this.#connect(client);
    const { connection, place, at, mayReadStale } = client;
    if (connection === undefined) return false;
    const sentMs = clock.monotonicMs();
    if (hasValidCache(client)) {
      client.servedMs = sentMs;
      return false;
    }
    const value = isWrite ? ++this.#lastValue : 0;
    const result = await this.#ask(client, connection, value).catch((error: Error) => this.#explain(client, error));
    const isDone = result.outcome === "done";
    if (isDone && (isWrite || client.role === "reader")) client.servedMs = sentMs;
    client.problem = result.error ?? "";
    this.operations.push({
      ...{ kind: isWrite ? "write" : "read", table: place.table, key: place.key, node: `${at}`, mayReadStale },
      ...{ value, sentMs, endedMs: clock.monotonicMs(), ...result },
    });
    return isDone;
  }

  /** @param value what to append; 0 for a read. */
  async #ask(client: Client, connection: Connection, value: number): Promise<Result> {
    const workload = WORKLOADS[client.place.workload];
    if (value !== 0) {
      const length = await workload.append(connection, client.place, value);
      return length === undefined ? { outcome: "refused" } : { outcome: "done", length };
    }
    const { invalidationCount } = connection;
    const read = await workload.readLast(connection, client.place);
    if (client.caches) client.cached = { value: read, invalidationCount };
    return { outcome: "done", value: read };
  }

  #explain(client: Client, error: Error): Result {
    const port = error instanceof ReplyError ? /^MOVED \d+ .*:(\d+)$/.exec(error.message)?.[1] : undefined;
    if (port !== undefined || !client.connection?.isOpen) {
      client.connection?.close();
      client.connection = undefined;
      client.cached = undefined;
    }
    if (port !== undefined) {
      client.at = nodeAtPort(Number(port));
      return { outcome: "refused" };
    }
    if (error instanceof WrongReply) return { outcome: "unknown", error: error.message, isWrong: true };
    if (!(error instanceof ReplyError)) return { outcome: "broken", error: error.message };
    return { outcome: error.message.includes("outcome unknown") ? "unknown" : "refused", error: error.message };
  }
}

type Result = Pick<SwarmOperation, "outcome"> & Partial<Pick<SwarmOperation, "length" | "value" | "error" | "isWrong">>;

function hasValidCache({ cached, connection }: Client): boolean {
  return connection?.isOpen === true && cached?.invalidationCount === connection.invalidationCount;
}

function describe({ place, role, at, kinds }: Client): string {
  return `${[role, ...kinds].join("+")} of ${place.key} at node ${at}`;
}
