/** 10,000 idle, blocked or subscribed clients: their memory, the latency of another client, and the time to reach them all. */

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { waitFor } from "../../support/wait-for.ts";
import { BenchCluster } from "../harness/bench-cluster.ts";
import { encodeCommand, type Part, RespClient } from "../harness/resp-client.ts";
import {
  cpuSecondsOf,
  findFreePorts,
  pikaNode,
  REDIS,
  rssAnonBytesOf,
  type ServerCommand,
  ServerProcess,
} from "../harness/server-process.ts";
import { formatSpread, percentileOf, spreadOf } from "../harness/statistics.ts";

interface CrowdOptions {
  readonly rounds: number;
  readonly clientCount: number;
}

/** A server that was just started. */
interface Target {
  /** Where the many clients and the other one connect. */
  readonly port: number;
  /** Where the command that wakes them is sent. */
  readonly leaderPort: number;
  readonly pids: readonly number[];
  remove(): Promise<void>;
}

interface State {
  /** Brings the clients into the state, at first and after each round. */
  enter(crowd: Crowd, at: RespClient): Promise<unknown>;
  /** Makes the server send something to each client. */
  reach(crowd: Crowd, leader: RespClient): Promise<unknown>;
}

const MIB = 2 ** 20;
/** Fewer than a listening socket's backlog. */
const CONNECTING_AT_ONCE = 100;
const SPARE_CLIENTS = 100;

const STATES: Readonly<Record<string, State>> = {
  idle: {
    enter: async () => undefined,
    reach: (crowd) => crowd.receive("+PONG\r\n", () => crowd.send("PING")),
  },
  blocked: {
    enter(crowd, at) {
      crowd.send("BLPOP", "jobs", 0);
      const line = `blocked_clients:${crowd.size}\r`;
      return waitFor(async () => `${await at.call("INFO", "clients")}`.includes(line), { what: line });
    },
    reach: (crowd, leader) =>
      crowd.receive(encodeCommand(["jobs", "job"]), () =>
        leader.call("RPUSH", "jobs", ...Array(crowd.size).fill("job")),
      ),
  },
  subscribed: {
    enter: (crowd) =>
      crowd.receive("*3\r\n$9\r\nsubscribe\r\n$4\r\nnews\r\n:1\r\n", () => crowd.send("SUBSCRIBE", "news")),
    reach: (crowd, leader) =>
      crowd.receive(encodeCommand(["message", "news", "hello"]), () => leader.call("PUBLISH", "news", "hello")),
  },
};

const TARGETS: Readonly<Record<string, (maxClients: number) => Promise<Target>>> = {
  "redis-server": (max) => alone({ ...REDIS, args: (...own) => [...REDIS.args(...own), "--maxclients", `${max}`] }),
  pika: (max) => alone(pikaNode({ extra: ["--max-clients", `${max}`] })),
  "pika, forwarding": async (maxClients) => {
    const cluster = new BenchCluster({ nodeCount: 2, slotCount: 1, replicaCount: 1, maxClients });
    const remove = () => cluster.remove();
    try {
      await cluster.start(await findFreePorts(50));
      const { leader, other } = await cluster.roles();
      return { port: other.port, leaderPort: leader.port, pids: [leader.pid, other.pid], remove };
    } catch (error) {
      await remove();
      throw error;
    }
  },
};

async function alone(command: ServerCommand): Promise<Target> {
  const server = await ServerProcess.start(command);
  return { port: server.port, leaderPort: server.port, pids: [server.pid], remove: () => server.remove() };
}

export async function benchManyClients(options: CrowdOptions): Promise<string> {
  const lines: string[] = [];
  for (const [stateName, state] of Object.entries(STATES)) {
    for (const [targetName, start] of Object.entries(TARGETS)) {
      const target = await start(options.clientCount + SPARE_CLIENTS);
      const cells = await measureCrowd(target, state, options).finally(() => target.remove());
      lines.push(`| ${[stateName, targetName, ...cells].join(" | ")} |`);
    }
  }
  return [
    `${options.clientCount.toLocaleString("en")} connections to a new server, with \`maxclients\` raised. They are reached by a PING of each, by one RPUSH to the list on which all wait,`,
    "or by one PUBLISH. That time ends when one Node process has read all the answers. Another client sends one GET at a time, before they connect",
    "and while they wait. With forwarding, all are at one node of two, the other leads and gets the RPUSH or PUBLISH, and memory and CPU are of both.",
    "",
    "| clients | server | RssAnon MiB, before → with them | KiB a client | GET p50 ms, before → with them | GET p99 ms | ms to reach all | server's CPU ms for that |",
    "|---|---|---|---|---|---|---|---|",
    ...lines,
  ].join("\n");
}

async function measureCrowd(target: Target, state: State, { rounds, clientCount }: CrowdOptions): Promise<string[]> {
  const total = (of: (pid: number) => number) => target.pids.reduce((sum, pid) => sum + of(pid), 0);
  const other = await RespClient.connect(target.port);
  const leader = await RespClient.connect(target.leaderPort);
  const crowd = new Crowd();
  try {
    await other.call("SET", "page", "x".repeat(100));
    await timeGets(other, clientCount);
    const before = await timeGets(other, clientCount);
    const bytesBefore = total(rssAnonBytesOf);
    await crowd.connect(target.port, clientCount);
    await state.enter(crowd, other);
    const among = await timeGets(other, clientCount);
    const bytes = total(rssAnonBytesOf);
    const reachMs: number[] = [];
    let cpuSeconds = 0;
    for (let round = 0; round < rounds; round++) {
      if (round > 0) await state.enter(crowd, other);
      const [startMs, cpuBefore] = [performance.now(), total(cpuSecondsOf)];
      await state.reach(crowd, leader);
      reachMs.push(performance.now() - startMs);
      cpuSeconds += total(cpuSecondsOf) - cpuBefore;
    }
    return [
      `${(bytesBefore / MIB).toFixed(0)} → ${(bytes / MIB).toFixed(0)}`,
      ((bytes - bytesBefore) / 1024 / clientCount).toFixed(1),
      ...[50, 99].map((percent) => [before, among].map((ms) => percentileOf(ms, percent).toFixed(3)).join(" → ")),
      formatSpread(spreadOf(reachMs), 0),
      ((1000 * cpuSeconds) / rounds).toFixed(0),
    ];
  } finally {
    for (const connection of [crowd, other, leader]) connection.close();
  }
}

async function timeGets(client: RespClient, count: number): Promise<number[]> {
  const latencies: number[] = [];
  for (let i = 0; i < count; i++) {
    const startMs = performance.now();
    await client.call("GET", "page");
    latencies.push(performance.now() - startMs);
  }
  return latencies;
}

/** Connections that all send the same and must all receive the same. */
class Crowd {
  readonly #sockets: Socket[] = [];
  #expected = "";
  #dueCount = 0;
  #round = Promise.withResolvers<void>();

  get size(): number {
    return this.#sockets.length;
  }

  /** Resolves when the server has answered each of them. */
  async connect(port: number, count: number): Promise<void> {
    while (this.size < count) {
      const length = Math.min(CONNECTING_AT_ONCE, count - this.size);
      await Promise.all(Array.from({ length }, () => this.#open(port)));
    }
  }

  send(...command: readonly Part[]): void {
    const bytes = Buffer.from(encodeCommand(command));
    for (const socket of this.#sockets) socket.write(bytes);
  }

  /** @throws Error if one of them receives something else, or not all do within a minute. */
  async receive(expected: string, cause: () => unknown): Promise<void> {
    const round = Promise.withResolvers<void>();
    this.#round = round;
    this.#expected = expected;
    this.#dueCount = this.size;
    const deadline = setTimeout(() => round.reject(new Error(`${this.#dueCount} clients got nothing`)), 60_000);
    await Promise.all([round.promise, cause()]).finally(() => clearTimeout(deadline));
  }

  close(): void {
    // A reset leaves no port in TIME_WAIT, of which there would soon be none left.
    for (const socket of this.#sockets) socket.resetAndDestroy();
  }

  async #open(port: number): Promise<void> {
    const socket = connect({ host: "127.0.0.1", port, noDelay: true }).setEncoding("latin1");
    this.#sockets.push(socket);
    socket.write("PING\r\n");
    const [answer] = await once(socket, "data");
    if (answer !== "+PONG\r\n") throw new Error(`client ${this.size} was told ${answer}; is \`ulimit -Hn\` too low?`);
    let received = "";
    socket.on("error", (error) => this.#round.reject(error));
    socket.on("data", (text: string) => {
      received += text;
      if (!this.#expected.startsWith(received)) this.#round.reject(new Error(`a client got ${received}`));
      if (received !== this.#expected) return;
      received = "";
      if (--this.#dueCount === 0) this.#round.resolve();
    });
  }
}
