/** The servers for the applications: a cluster of three nodes, or a redis-server, which checks the applications themselves. */

import { execFileSync } from "node:child_process";
import { REDIS, ServerProcess } from "../bench/harness/server-process.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { findRedisServer } from "../support/redis/redis-releases.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Balancer } from "./balancer.ts";

export interface Servers {
  /** Resolves to the client ports, the leader's first. */
  start(): Promise<readonly number[]>;
  /** Pauses the leader, and then calls `release` to send the held writes, which the paused leader cannot answer. */
  stall(release: () => void): Promise<void>;
  /** Kills the leader. */
  strike(balancers: readonly Balancer[]): Promise<void>;
  /** @throws Error if the killed node is still the leader, or if another node has logged an error. */
  verify(): Promise<void>;
  remove(): Promise<void>;
}

const NODE_COUNT = 3;

/** The login of the table `app`. */
export const APP_LOGIN = { user: "app", password: "the-applications-know-it" };

export interface Setup {
  readonly isConsistent: boolean;
  /** Whether the applications use the Standalone table `app`. The test then kills that table's leader. */
  readonly isStandalone: boolean;
  /** Whether the cluster has a table `default` without a password, which serves clients that do not log in. */
  readonly hasDefault: boolean;
}

const specOf = ({ isConsistent }: Setup) =>
  `clusterRef: { name: apps }, slots: 64, ${isConsistent ? "consistency: Consistent" : "replicas: 2"}, leaders: Together`;

const defaultTableOf = (setup: Setup) => `---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: { name: default }
spec: { ${specOf(setup)} }
`;

const appTableOf = (setup: Setup) => `---
apiVersion: v1
kind: Secret
metadata: { name: app }
stringData: { password: ${APP_LOGIN.password} }
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: { name: app }
spec: { ${specOf(setup)}, clientRouting: Standalone, redisVersion: "7.4", passwordSecretRef: { name: app, key: password } }
`;

const manifestOf = (setup: Setup) => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: { name: apps }
spec:
  nodes: { replicas: ${NODE_COUNT} }
  auth: { adminSecretRef: { name: admin, key: password } }
---
apiVersion: v1
kind: Secret
metadata: { name: admin }
stringData: { password: no-application-knows-it }
${setup.hasDefault ? defaultTableOf(setup) : ""}${setup.isStandalone ? appTableOf(setup) : ""}`;

export class ThreeNodes implements Servers {
  readonly #cluster: LocalClusterProcess;
  readonly #ports: readonly number[];
  readonly #setup: Setup;
  #leader = -1;
  #isStalled = false;

  private constructor(cluster: LocalClusterProcess, setup: Setup) {
    this.#setup = setup;
    this.#cluster = cluster;
    this.#ports = Array.from({ length: NODE_COUNT }, (_, node) => cluster.clientPort(node));
  }

  static async create(setup: Setup): Promise<ThreeNodes> {
    return new ThreeNodes(await LocalClusterProcess.create("apps", NODE_COUNT), setup);
  }

  async start(): Promise<readonly number[]> {
    const { code, stderr } = await this.#cluster.up(this.#cluster.write("apps.yaml", manifestOf(this.#setup)));
    if (code !== 0) throw new Error(`pika up failed: ${stderr}`);
    await this.#cluster.ready();
    // Kill the supervisor, so that the killed leader stays down and only a failover lets the applications continue.
    process.kill(this.#cluster.record.supervisor.pid, "SIGKILL");
    this.#leader = await this.#askLeader(0);
    return [...this.#ports.slice(this.#leader), ...this.#ports.slice(0, this.#leader)];
  }

  async stall(release: () => void): Promise<void> {
    const pid = this.#leaderPid;
    process.kill(pid, "SIGSTOP");
    this.#isStalled = true;
    const readState = () => execFileSync("ps", ["-o", "state=", "-p", `${pid}`], { encoding: "utf8" });
    await waitFor(() => readState().startsWith("T"), { what: "the leader to stop" });
    release();
    // Once a node answers on a new connection, it has also read the released writes and forwarded them to the leader.
    for (const port of this.#ports.filter((_, node) => node !== this.#leader)) {
      const client = await RespClient.connect(port);
      await client.ask("RESET").finally(() => client.close());
    }
  }

  /** Resolves as soon as the leader's connections have broken, which is before a follower takes over. */
  async strike(balancers: readonly Balancer[]): Promise<void> {
    process.kill(this.#leaderPid, "SIGKILL");
    this.#isStalled = false;
    const killed = this.#cluster.clientPort(this.#leader);
    const isGone = () => !balancers.some((balancer) => balancer.isUsing(killed));
    await waitFor(isGone, { what: "the leader's connections to break" });
  }

  get #leaderPid(): number {
    return this.#cluster.pidOf(`node-${this.#leader}`) as number;
  }

  async verify(): Promise<void> {
    for (const node of this.#ports.keys()) {
      if (node === this.#leader) continue;
      if ((await this.#askLeader(node)) === this.#leader) throw new Error("the killed node still leads");
      const faults = this.#cluster.log(`node-${node}`).match(/^.*"level":"(error|fatal)".*$/gm);
      if (faults) throw new Error(`node ${node} has logged errors:\n${faults.slice(0, 5).join("\n")}`);
    }
  }

  remove(): Promise<void> {
    // A leader that is paused by SIGSTOP would not exit with the cluster.
    if (this.#isStalled) process.kill(this.#leaderPid, "SIGKILL");
    return this.#cluster.remove();
  }

  async #askLeader(node: number): Promise<number> {
    const client = await RespClient.connect(this.#cluster.clientPort(node));
    try {
      if (this.#setup.isStandalone) await client.ask("AUTH", APP_LOGIN.user, APP_LOGIN.password);
      // A read waits until the table has a leader.
      await client.ask("EXISTS", "any");
      const ranges = (await client.ask("PKCLUSTER", "SLOTS")) as [number, number, [string, number]][];
      const [port, ...others] = new Set(ranges.map(([, , [, port]]) => port));
      if (port === undefined || others.length > 0) throw new Error("the table has not exactly one leader");
      return this.#ports.indexOf(port);
    } finally {
      client.close();
    }
  }
}

/** A single redis-server. It cannot fail over, so the test breaks all its connections instead of killing it. */
export class OneRedis implements Servers {
  readonly #setup: Setup;
  #server: ServerProcess | undefined;

  constructor(setup: Setup) {
    this.#setup = setup;
  }

  async start(): Promise<readonly number[]> {
    const user = ["--user", APP_LOGIN.user, "on", `>${APP_LOGIN.password}`, "~*", "&*", "+@all"];
    const redis74 = () => ({
      ...REDIS,
      command: findRedisServer("7.4"),
      args: (port: number, directory: string) => [...REDIS.args(port, directory), ...user],
    });
    this.#server = await ServerProcess.start(this.#setup.isStandalone ? redis74() : REDIS);
    return [this.#server.port];
  }

  /** Does not release the held writes, so they are lost when `strike` breaks their connections. */
  async stall(): Promise<void> {}

  async strike(balancers: readonly Balancer[]): Promise<void> {
    for (const balancer of balancers) balancer.cut();
  }

  async verify(): Promise<void> {}

  async remove(): Promise<void> {
    await this.#server?.remove();
  }
}
