/**
 * Simulates an application that keeps writing during a migration. It uses counters, sessions whose short expiry is renewed,
 * deletions, collections, and streams with consumer groups. It ignores errors, so it keeps running while its server is down or
 * read-only. Most keys change only for a short time, so that no later write hides a change that the import missed.
 */

import { Cluster, Redis } from "ioredis";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Place } from "./checker.ts";

const clock = new SystemClock({ keepsAlive: true });
const PAUSE_MS = 40;
const SESSION_MS = 1500;
const HOUR_MS = 3_600_000;
/** Each session, cart and stream is written for this many rounds, and then left alone. */
const ACTIVE_ROUNDS = 20;
const OLD_KEY_COUNT = 500;

type Command = readonly [name: string, ...args: (string | number | Buffer)[]];

export function connectTo({ urls }: Place, database = 0): Redis | Cluster {
  const options = { protocol: 2, maxRetriesPerRequest: 1 } as const;
  const [first = ""] = urls;
  const client =
    urls.length > 1
      ? new Cluster([...urls], { redisOptions: options })
      : new Redis(first, { ...options, db: database });
  client.on("error", () => {});
  return client;
}

export class Application {
  readonly #clients: readonly (Redis | Cluster)[];
  readonly #pauseMs: number;
  #round: number;
  #cleanRoundCount = 0;
  #lastError: unknown;
  #running: Promise<void> | undefined;
  #isStopping = false;

  /** @param options.firstRound the round to start at, to continue an earlier `Application` whose data is already there. */
  constructor(place: Place, { firstRound = 0, pauseMs = PAUSE_MS } = {}) {
    this.#clients = place.databases.map((database) => connectTo(place, database));
    this.#round = firstRound;
    this.#pauseMs = pauseMs;
  }

  get round(): number {
    return this.#round;
  }

  /** The message of the most recent error that any command received. */
  get lastError(): string {
    return `${this.#lastError}`;
  }

  /** Writes the keys that exist before the import starts. */
  async fill(): Promise<void> {
    const old = Array.from({ length: OLD_KEY_COUNT }, (_, index): Command => ["SET", `old:${index}`, `v${index}`]);
    const commands: Command[] = [
      ...old,
      ["SET", Buffer.from("\xff\0\r\n", "latin1"), Buffer.from("\xfe\0", "latin1")],
      ["PFADD", "visitors", "ann", "bob"],
      ["XADD", "idle-stream", "1-1", "n", "1"],
      ["XADD", "idle-stream", "2-1", "n", "2"],
      ["XGROUP", "CREATE", "idle-stream", "workers", "0"],
    ];
    for (const [database, client] of this.#clients.entries()) {
      await Promise.all(commands.map(([name, ...args]) => client.call(name, ...args)));
      await client.set("database", database);
    }
  }

  start(): void {
    this.#running = this.#run();
  }

  /** Resolves after `roundCount` more rounds have completed without an error. */
  async work(roundCount = 2 * ACTIVE_ROUNDS): Promise<void> {
    const goal = this.#cleanRoundCount + roundCount;
    await waitFor(() => this.#cleanRoundCount >= goal, { timeoutMs: 120_000 }).catch(() => {
      throw new Error(`the application makes no progress; its last error was ${this.lastError}`);
    });
  }

  /**
   * Stops writing, and resolves when no write is in flight. The last write is an XREADGROUP on an otherwise unchanged stream,
   * which tests that the import copies a change that affects only a consumer group.
   */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    await this.#running;
    for (const client of this.#clients) {
      await this.#send(client, ["XREADGROUP", "GROUP", "workers", "last", "COUNT", 1, "STREAMS", "idle-stream", ">"]);
      client.disconnect();
    }
  }

  async #run(): Promise<void> {
    while (!this.#isStopping) {
      const round = this.#round++;
      const results = await Promise.all(
        this.#clients.flatMap((client) => [
          ...listCommands(round).map((command) => this.#send(client, command)),
          this.#consume(client, round),
          this.#count(client, round),
        ]),
      );
      if (results.every(Boolean)) this.#cleanRoundCount++;
      await delay(clock, this.#pauseMs);
    }
  }

  /** Increments a new key several times in sequence, so that some increments arrive while the import is copying that key. */
  async #count(client: Redis | Cluster, round: number): Promise<boolean> {
    for (let step = 0; step <= round % 6; step++)
      if (!(await this.#send(client, ["INCR", `burst:${round}`]))) return false;
    return true;
  }

  /** Adds a stream entry and reads it in a group. Depending on the round, the entry is acknowledged, claimed, or left pending. */
  async #consume(client: Redis | Cluster, round: number): Promise<boolean> {
    const [key, id] = [`events:${Math.floor(round / ACTIVE_ROUNDS)}`, `${round + 1}-0`];
    // Ignore the error, because the group already exists in most rounds.
    await client.call("XGROUP", "CREATE", key, "workers", "0", "MKSTREAM").catch(() => undefined);
    const endings: Command[] = [
      ["XACK", key, "workers", id],
      ["XCLAIM", key, "workers", "bob", 0, id],
      ["XGROUP", "CREATECONSUMER", key, "workers", `idle-${round}`],
    ];
    const commands: Command[] = [
      ["XADD", key, id, "round", `r${round}`],
      ["XREADGROUP", "GROUP", "workers", "ann", "STREAMS", key, ">"],
      endings[round % endings.length] as Command,
    ];
    return (await Promise.all(commands.map((command) => this.#send(client, command)))).every(Boolean);
  }

  /** Sends a command, and returns whether it succeeded. */
  async #send(client: Redis | Cluster, [name, ...args]: Command): Promise<boolean> {
    try {
      await client.call(name, ...args);
      return true;
    } catch (error) {
      this.#lastError = error;
      return false;
    }
  }
}

function listCommands(round: number): Command[] {
  const period = Math.floor(round / ACTIVE_ROUNDS);
  const step = round % ACTIVE_ROUNDS;
  const ending = round - ACTIVE_ROUNDS;
  return [
    ["INCR", `counter:${round % 7}`],
    ["SET", `session:${round}`, `user-${round}`, "PX", SESSION_MS],
    ["PEXPIRE", `session:${round - ACTIVE_ROUNDS / 2}`, SESSION_MS],
    // A session's last renewal gives it an hour in every second round. The other sessions expire soon after.
    ["PEXPIRE", `session:${ending}`, ending % 2 === 0 ? HOUR_MS : SESSION_MS],
    ["HSET", "session:long", "seen", `r${round}`],
    ["PEXPIRE", "session:long", SESSION_MS],
    ["SET", `ticket:${round}`, "open"],
    round % 3 === 0 ? ["PEXPIRE", `ticket:${ending}`, 2 * HOUR_MS] : ["DEL", `ticket:${ending}`],
    ["UNLINK", `old:${round}`],
    ["SET", `draft:{${round}}`, `r${round}`],
    ["RENAME", `draft:{${round}}`, `page:{${round}}`],
    ["HINCRBY", `cart:${period}`, `item-${step % 4}`, 1],
    ["ZADD", `scores:${period}`, round / 7, `player-${step % 5}`],
    ["SADD", `tags:${period}`, `tag-${step}`],
    ["RPUSH", `log:${period}`, `r${round}`],
    ["LTRIM", `log:${period}`, -10, -1],
  ];
}
