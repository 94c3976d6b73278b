/** Adds clients and status queries to a cluster that `pika up` runs. Its supervisor restarts any process that exits. */

import { createServer } from "node:net";
import { join } from "node:path";
import { Redis, type RedisOptions } from "ioredis";
import { SystemClock } from "../../../node/base/clock.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import type { StatusReply } from "../../../node/meta/api/manager-api.ts";
import { ARCHIVER_PORT_OFFSET } from "../../../operator/cli/backup/backup-plan.ts";
import { askReadiness } from "../../../operator/cli/local/readiness.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { freeBlock } from "../free-port.ts";
import { eventually, waitFor } from "../wait-for.ts";
import { askManagers } from "./ask-managers.ts";
import { LocalProcesses } from "./local-processes.ts";

const clock = new SystemClock();

export class LocalClusterProcess extends LocalProcesses {
  readonly #clients: Redis[] = [];

  /** Creates a cluster, not yet started, with free ports for `nodeCount` nodes. */
  static async create(cluster: string, nodeCount: number): Promise<LocalClusterProcess> {
    return new LocalClusterProcess(cluster, await findPortBase(nodeCount));
  }

  /** Returns a client of the managers. The caller must close it. */
  connect(): ManagerClient {
    return connectManagers({ urls: this.record.managers, secretFile: this.secretFile }, clock);
  }

  /** Sends a request to the managers, and retries it while they are temporarily unavailable. */
  askManagers<T>(question: (client: ManagerClient) => Promise<T>): Promise<T> {
    return askManagers(this.connect(), question);
  }

  /** Asks for the cluster's status once. @throws if no manager answers. */
  ask(): Promise<StatusReply> {
    const client = this.connect();
    return client.status().finally(() => client.close());
  }

  /** Opens a connection to a node, which `remove` closes. By default it does not reconnect, so a test notices when it breaks. */
  client(node: number, options: Omit<RedisOptions, "replyMapping"> = {}): Redis {
    const redis = new Redis({ host: this.#host, port: this.clientPort(node), retryStrategy: null, ...options });
    this.#clients.push(redis);
    return redis.on("error", () => undefined);
  }

  /** Resolves once every node serves, every slot has its leader and all followers are in sync. */
  async ready(timeoutMs = 60_000): Promise<StatusReply> {
    const http = new HttpClient(clock);
    const poll = async () => {
      // The manager may still count the previous process of a restarted node as ready.
      for (const { name, httpPort } of this.record.nodes) {
        const awaited = await askReadiness(http, this.#host, httpPort);
        if (awaited !== undefined) throw new Error(`${name}: ${awaited}`);
      }
      const status = await this.ask();
      if (!status.isReady) throw new Error(JSON.stringify(status));
      return status;
    };
    return await waitFor(poll, { timeoutMs, what: "a cluster that is ready" }).finally(() => http.close());
  }

  /** A `file://` URL for `spec.backup`. The directory is removed with the cluster. */
  get archiveUrl(): string {
    return `file://${join(this.dataDir, "archive")}`;
  }

  /**
   * Resolves once every archived table can be restored to `timeMs`.
   * That takes 30 s if the table gets no write after that time.
   */
  async restorable(timeMs: number, timeoutMs = 60_000): Promise<void> {
    const isReached = (backup: StatusReply["backup"]) =>
      backup !== undefined &&
      backup.tables.length > 0 &&
      backup.tables.every(({ windows }) => (windows.at(-1)?.untilMs ?? 0) >= timeMs);
    await eventually(async () => (await this.ask()).backup, isReached, timeoutMs);
  }

  /** Returns, for each slot of the table, the numbers of the nodes that have a replica. The leader comes first. */
  async holdersOf(table: string): Promise<number[][]> {
    const { tables, assignments, nodes } = await this.askManagers((client) => client.topology());
    const slots = [...assignments].find(([id]) => tables.get(id)?.name === table)?.[1] ?? [];
    return slots.map(({ replicas, leader }) => {
      const numbers = replicas.map(({ node }) => Number(nodes.get(node)?.name.split("-").at(-1)));
      return [...numbers.splice(leader, 1), ...numbers];
    });
  }

  /** Waits until the node leads a slot of the default table, and returns `count` keys from the slots that it leads. */
  async keysLedBy(node: number, count: number): Promise<string[]> {
    const redis = new Redis({ host: "127.0.0.1", port: this.clientPort(node) });
    try {
      const findLed = async () => {
        const own = (await redis.cluster("SLOTS")).filter(([, , leader]) => leader?.[1] === this.clientPort(node));
        return own.length > 0 ? own : undefined;
      };
      const led = await waitFor(findLed, { timeoutMs: 60_000, what: `node ${node} to lead a slot` });
      const keys: string[] = [];
      for (let i = 0; keys.length < count; i++) {
        const slot = Number(await redis.cluster("KEYSLOT", `k${i}`));
        if (led.some(([first, last]) => first <= slot && slot <= last)) keys.push(`k${i}`);
      }
      return keys;
    } finally {
      redis.disconnect();
    }
  }

  override async remove(): Promise<void> {
    for (const redis of this.#clients.splice(0)) redis.disconnect();
    await super.remove();
  }

  get #host(): string {
    return this.findRecord()?.host ?? "127.0.0.1";
  }

  /** Waits for a ready cluster, and kills the leader of the table's first slot as `kill` does. */
  async killLeader(table: string): Promise<void> {
    await this.ready(120_000);
    const [[leader] = []] = await this.holdersOf(table);
    await this.kill(`node-${leader}`);
  }
}

export async function findPortBase(nodeCount: number): Promise<number> {
  for (;;) {
    const base = await freeBlock();
    const ports = Array.from({ length: 3 }, (_, index) => base + index);
    ports.push(base + ARCHIVER_PORT_OFFSET);
    for (let node = 0; node < nodeCount; node++) for (let k = 0; k < 3; k++) ports.push(base + 21 + 10 * node + k);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return base;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createServer();
    probe.once("error", () => resolve(false));
    probe.listen(port, "127.0.0.1", () => probe.close(() => resolve(true)));
  });
}
