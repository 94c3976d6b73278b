/** What the applications run against: a cluster of three nodes, or a redis-server, which shows that the applications are right. */

import { execFileSync } from "node:child_process";
import { RespClient } from "../bench/resp-client.ts";
import { REDIS, ServerProcess } from "../bench/server-process.ts";
import { LocalClusterProcess } from "../support/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Balancer } from "./balancer.ts";

export interface Servers {
  /** Resolves to the client ports, the leader's first. */
  start(): Promise<readonly number[]>;
  /** Stalls the leader and passes the held writes on, which it then cannot answer. */
  stall(balancers: readonly Balancer[]): Promise<void>;
  /** Kills the leader. */
  strike(balancers: readonly Balancer[]): Promise<void>;
  /** @throws Error if the servers did not come through it as they should. */
  verify(): Promise<void>;
  remove(): Promise<void>;
}

const NODE_COUNT = 3;

const manifestOf = (isConsistent: boolean) => `apiVersion: pika.io/v1alpha1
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
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: { name: default }
spec: { clusterRef: { name: apps }, slots: 64, ${isConsistent ? "consistency: Consistent" : "replicas: 2"}, leaders: Together }
`;

export class ThreeNodes implements Servers {
  readonly #cluster: LocalClusterProcess;
  readonly #ports: readonly number[];
  readonly #manifest: string;
  #leader = -1;

  private constructor(cluster: LocalClusterProcess, manifest: string) {
    this.#manifest = manifest;
    this.#cluster = cluster;
    this.#ports = Array.from({ length: NODE_COUNT }, (_, node) => cluster.clientPort(node));
  }

  static async create(isConsistent: boolean): Promise<ThreeNodes> {
    return new ThreeNodes(await LocalClusterProcess.create("apps", NODE_COUNT), manifestOf(isConsistent));
  }

  async start(): Promise<readonly number[]> {
    const { code, stderr } = await this.#cluster.up(this.#cluster.write("apps.yaml", this.#manifest));
    if (code !== 0) throw new Error(`pika up failed: ${stderr}`);
    await this.#cluster.ready();
    // Without its supervisor the killed node stays away, so only a failover lets the applications go on.
    process.kill(this.#cluster.record.supervisor.pid, "SIGKILL");
    this.#leader = await this.#askLeader(0);
    return [...this.#ports.slice(this.#leader), ...this.#ports.slice(0, this.#leader)];
  }

  async stall(balancers: readonly Balancer[]): Promise<void> {
    const pid = this.#leaderPid;
    process.kill(pid, "SIGSTOP");
    const readState = () => execFileSync("ps", ["-o", "state=", "-p", `${pid}`], { encoding: "utf8" });
    await waitFor(() => readState().startsWith("T"), { what: "the leader to stop" });
    for (const balancer of balancers) balancer.heldWrite?.release();
    // A node that answers a later connection has read these writes, and has forwarded them.
    for (const port of this.#ports.filter((_, node) => node !== this.#leader)) {
      const client = await RespClient.connect(port);
      await client.call("PING").finally(() => client.close());
    }
  }

  /** Resolves as soon as the leader's connections have broken, which is before a follower takes over. */
  async strike(balancers: readonly Balancer[]): Promise<void> {
    process.kill(this.#leaderPid, "SIGKILL");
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
    return this.#cluster.remove();
  }

  async #askLeader(node: number): Promise<number> {
    const client = await RespClient.connect(this.#cluster.clientPort(node));
    try {
      // A read waits until the table has a leader.
      await client.call("EXISTS", "any");
      const ranges = (await client.call("CLUSTER", "SLOTS")) as unknown as [number, number, [string, number]][];
      const [port, ...others] = new Set(ranges.map(([, , [, port]]) => port));
      if (port === undefined || others.length > 0) throw new Error("the table has not exactly one leader");
      return this.#ports.indexOf(port);
    } finally {
      client.close();
    }
  }
}

/** It has no follower, so all its connections are broken instead. */
export class OneRedis implements Servers {
  #server: ServerProcess | undefined;

  async start(): Promise<readonly number[]> {
    this.#server = await ServerProcess.start(REDIS);
    return [this.#server.port];
  }

  /** The held writes are lost with their connections. */
  async stall(): Promise<void> {}

  async strike(balancers: readonly Balancer[]): Promise<void> {
    for (const balancer of balancers) balancer.cut();
  }

  async verify(): Promise<void> {}

  async remove(): Promise<void> {
    await this.#server?.remove();
  }
}
