/**
 * Shows that a cluster client's reads stay in its zone: with three nodes in three zones, after a hand-over, and after a failover.
 * The nodes count the reads that they execute, so a read that is sent to the right node and then forwarded does not pass.
 *
 * A reader finds its settings in NODE_PORTS, ZONES and KEY_COUNT, and connects one client for each zone. For each zone's name on
 * its input, it reads `key:0` and the following keys with that client. It then prints `round ok` or `round failed: ERROR`.
 * It exits if a value is wrong.
 */

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { RespClient } from "../support/clients/resp-client.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";
import type { Application } from "./applications.ts";
import { folderOf, launcherOf } from "./languages.ts";

/** `pika up` assigns these zones to the nodes in this order. */
const ZONES = ["zone-a", "zone-b", "zone-c"];
const KEY_COUNT = 200;
/** The deadline of each wait, which only a hanging run should reach. */
const DEADLINE_MS = 60_000;

const manifestOf = (isConsistent: boolean) => `apiVersion: pika.io/v1alpha1
kind: PikaCluster
metadata: { name: zones }
spec:
  nodes: { replicas: ${ZONES.length}, zones: [${ZONES.map((name) => `{ name: ${name} }`).join(", ")}] }
---
apiVersion: pika.io/v1alpha1
kind: PikaTable
metadata: { name: default }
spec: { clusterRef: { name: zones }, slots: 16, replicas: 3, leaders: Together${isConsistent ? ", consistency: Consistent" : ""} }
`;

export class ZoneRun {
  readonly #cluster: LocalClusterProcess;
  /** A connection to each running node, by node number. */
  readonly #nodes = new Map<number, RespClient>();
  #reader: ChildProcessByStdio<Writable, Readable, null> | undefined;
  readonly #rounds: string[] = [];
  #exit: string | undefined;

  private constructor(cluster: LocalClusterProcess) {
    this.#cluster = cluster;
  }

  static async create(): Promise<ZoneRun> {
    return new ZoneRun(await LocalClusterProcess.create("zones", ZONES.length));
  }

  /** Resolves to a summary line each for the start, the hand-over and the failover. @throws Error if reads leave their zone. */
  async run(application: Application, isConsistent: boolean): Promise<string[]> {
    const cluster = this.#cluster;
    await this.#start(isConsistent);
    this.#launch(application);
    const lines = [`at first: ${await this.#checkZones()}`];
    const first = await this.#findLeader();
    const { code, stderr } = await cluster.pika("failover", `zones-nodes-${first}`);
    if (code !== 0) throw new Error(`pika failover failed: ${stderr}`);
    await this.#awaitLeaderOtherThan(first);
    lines.push(`after a hand-over: ${await this.#checkZones()}`);
    // Kill the supervisor first, so that it does not restart the killed leader.
    process.kill(cluster.record.supervisor.pid, "SIGKILL");
    const killed = await this.#findLeader();
    this.#nodes.get(killed)?.close();
    this.#nodes.delete(killed);
    process.kill(cluster.pidOf(`node-${killed}`) as number, "SIGKILL");
    await this.#awaitLeaderOtherThan(killed);
    lines.push(`after a failover: ${await this.#checkZones()}`);
    const what = "the client of the lost zone to read elsewhere";
    await waitFor(async () => (await this.#countRound(killed)) !== undefined, { what, timeoutMs: DEADLINE_MS });
    return lines;
  }

  async remove(): Promise<void> {
    this.#reader?.kill("SIGKILL");
    for (const node of this.#nodes.values()) node.close();
    await this.#cluster.remove();
  }

  async #start(isConsistent: boolean): Promise<void> {
    const cluster = this.#cluster;
    const { code, stderr } = await cluster.up(cluster.write("zones.yaml", manifestOf(isConsistent)));
    if (code !== 0) throw new Error(`pika up failed: ${stderr}`);
    await cluster.ready();
    for (const node of ZONES.keys()) this.#nodes.set(node, await RespClient.connect(cluster.clientPort(node)));
    const writer = this.#nodes.get(0) as RespClient;
    for (let i = 0; i < KEY_COUNT; i++) await writer.ask("SET", `key:${i}`, `value:${i}`);
    await writer.ask("WAIT", "2", "0");
  }

  #launch({ language, main }: Application): void {
    const [program = "", ...args] = [...launcherOf(language), main];
    const ports = ZONES.map((_, node) => this.#cluster.clientPort(node));
    const env = { ...process.env, NODE_PORTS: ports.join(), ZONES: ZONES.join(), KEY_COUNT: `${KEY_COUNT}` };
    const reader = spawn(program, args, { cwd: folderOf(language), env, stdio: ["pipe", "pipe", "inherit"] });
    this.#reader = reader;
    reader.stdin.on("error", () => undefined);
    reader.once("error", ({ message }) => (this.#exit = message));
    reader.once("exit", (code, signal) => (this.#exit = `${code ?? signal}`));
    createInterface({ input: reader.stdout }).on(
      "line",
      (line) => line.startsWith("round ") && this.#rounds.push(line),
    );
  }

  /** A follower forwards reads until it has heard from a new leader, so a zone may need several rounds. */
  async #checkZones(): Promise<string> {
    const results: string[] = [];
    for (const node of this.#nodes.keys()) {
      let counts: ReadonlyMap<number, number> | undefined;
      const isLocal = async () => {
        counts = await this.#countRound(node);
        return counts && [...counts].every(([one, count]) => count === (one === node ? KEY_COUNT : 0));
      };
      const describe = () => `${ZONES[node]} ${counts ? [...counts.values()].join("/") : "had errors"}`;
      await waitFor(isLocal, { what: "reads to stay in their zone", timeoutMs: DEADLINE_MS }).catch((cause) => {
        throw new Error(`${this.#exit ? `it ended with ${this.#exit}` : "reads left their zone"}: ${describe()}`, {
          cause,
        });
      });
      results.push(describe());
    }
    return results.join(", ");
  }

  /** How many reads each node executed for the client in the zone of `node`. Undefined if the client had an error. */
  async #countRound(node: number): Promise<Map<number, number> | undefined> {
    const before = await this.#countReads();
    this.#reader?.stdin.write(`${ZONES[node]}\n`);
    await waitFor(() => this.#rounds.length > 0 || this.#exit !== undefined, {
      what: "a round",
      timeoutMs: DEADLINE_MS,
    });
    if (this.#exit !== undefined) throw new Error(`it ended with ${this.#exit}`);
    if (this.#rounds.shift() !== "round ok") return undefined;
    return new Map([...(await this.#countReads())].map(([one, count]) => [one, count - (before.get(one) ?? 0)]));
  }

  async #countReads(): Promise<Map<number, number>> {
    const counts = new Map<number, number>();
    for (const [node, client] of this.#nodes)
      counts.set(node, Number(/^keyspace_hits:(\d+)/m.exec(String(await client.ask("INFO", "stats")))?.[1]));
    return counts;
  }

  /** Returns the number of the node that leads all slots, or −1 while the slots have several leaders. */
  async #findLeader(): Promise<number> {
    const [client] = this.#nodes.values();
    const ranges = (await client?.ask("PKCLUSTER", "SLOTS")) as [number, number, [string, number]][];
    const ports = new Set(ranges.map(([, , [, port]]) => port));
    return ports.size === 1 ? ZONES.findIndex((_, node) => ports.has(this.#cluster.clientPort(node))) : -1;
  }

  async #awaitLeaderOtherThan(node: number): Promise<void> {
    const hasChanged = async () => ![-1, node].includes(await this.#findLeader());
    await waitFor(hasChanged, { what: "a new leader", timeoutMs: DEADLINE_MS });
  }
}
