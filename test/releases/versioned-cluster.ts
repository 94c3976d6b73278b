/**
 * Managers and nodes as processes, each of the program that it is told to be of: that of a released commit, or today's.
 * A member that ended is started again over its data, by the same program or another one.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { SystemClock } from "../../node/base/clock.ts";
import type { StatusReply } from "../../node/meta/manager-api.ts";
import { connectManagers } from "../../operator/connect-managers.ts";
import type { ManagerClient } from "../../operator/manager/api/client.ts";
import { freePort } from "../support/free-port.ts";
import { waitFor } from "../support/wait-for.ts";

/** What of a member's output an error repeats. */
const SHOWN_CHARACTERS = 2000;

interface Member {
  readonly child: ChildProcess;
  readonly port: number;
  readonly ended: Promise<unknown>;
  said: string;
  hasEnded: boolean;
}

export class VersionedCluster {
  /** Holds `secret`, `metadata` and a directory for each node. */
  readonly directory: string;
  readonly #members = new Map<string, Member>();
  /** A node keeps them, because at another address it must wait until the manager takes its last start for dead. */
  readonly #innerPorts = new Map<string, readonly [peer: number, http: number]>();
  readonly #clock = new SystemClock();

  constructor(directory: string) {
    this.directory = directory;
    if (!existsSync(this.#secretFile)) writeFileSync(this.#secretFile, `${"5e".repeat(32)}\n`, { mode: 0o600 });
  }

  get #secretFile(): string {
    return join(this.directory, "secret");
  }

  get #passwordFile(): string {
    return join(this.directory, "password");
  }

  /** @param store flags that say where the metadata are; by default in the cluster's directory. */
  async startManager(
    program: string,
    store: readonly string[] = ["--data-dir", join(this.directory, "metadata")],
  ): Promise<void> {
    const port = this.#members.get("manager")?.port ?? (await freePort());
    const own = ["--port", `${port}`, "--secret-file", this.#secretFile, ...store];
    const member = this.#start("manager", { program, port }, ["manager", ...own]);
    await this.#said(member, "manager listens");
    await waitFor(() => this.ask((client) => client.cluster()), { what: "the manager to lead" });
  }

  /** A node of the cluster; it is ready when `whenReady` says so. */
  async startNode(name: string, program: string): Promise<void> {
    await this.#startNode(name, program, ["--secret-file", this.#secretFile, "--managers", this.#managerUrl]);
  }

  /** A node without managers, in `alone`; resolves when it serves. */
  async startAlone(program: string): Promise<void> {
    const flags = existsSync(this.#passwordFile) ? ["--password-file", this.#passwordFile] : [];
    await this.#said(await this.#startNode("alone", program, flags), "node ready");
  }

  /** The node without managers asks for a password from its next start on. Only then can it have users. */
  setPassword(password: string): void {
    writeFileSync(this.#passwordFile, password, { mode: 0o600 });
  }

  /** Calls `use` with a connection to the node without managers. */
  async atAlone<T>(use: (redis: Redis) => Promise<T>): Promise<T> {
    const login = existsSync(this.#passwordFile) && { password: readFileSync(this.#passwordFile, "utf8") };
    const redis = new Redis({ host: "127.0.0.1", port: this.portOf("alone"), ...login });
    return await use(redis).finally(() => redis.disconnect());
  }

  async #startNode(name: string, program: string, membership: readonly string[]): Promise<Member> {
    const port = this.#members.get(name)?.port ?? (await freePort());
    const [peerPort, httpPort] = this.#innerPorts.get(name) ?? [await freePort(), await freePort()];
    this.#innerPorts.set(name, [peerPort, httpPort]);
    const ports = ["--port", `${port}`, "--peer-port", `${peerPort}`, "--http-port", `${httpPort}`];
    const own = ["--name", name, "--data-dir", join(this.directory, name), ...membership];
    return this.#start(name, { program, port }, ["node", ...ports, ...own]);
  }

  async #said(member: Member, text: string): Promise<void> {
    await waitFor(() => member.said.includes(text) || member.hasEnded, { what: text });
    if (!member.said.includes(text)) throw new Error(`it ended and said ${member.said.slice(-SHOWN_CHARACTERS)}`);
  }

  #start(name: string, run: { readonly program: string; readonly port: number }, args: readonly string[]): Member {
    const { program, port } = run;
    const child = spawn(program, [...args, "--host", "127.0.0.1"], { stdio: ["ignore", "pipe", "pipe"] });
    const member: Member = { child, port, ended: once(child, "exit"), said: "", hasEnded: false };
    child.once("exit", () => {
      member.hasEnded = true;
    });
    for (const stream of [child.stdout, child.stderr]) {
      stream.on("data", (chunk: Buffer) => {
        member.said += chunk;
      });
    }
    this.#members.set(name, member);
    return member;
  }

  /** What `pika status` and its like are given to find the manager. */
  get managerFlags(): readonly string[] {
    return ["--manager", this.#managerUrl, "--secret-file", this.#secretFile];
  }

  get #managerUrl(): string {
    return `http://127.0.0.1:${this.portOf("manager")}`;
  }

  /** For clients. */
  portOf(name: string): number {
    const member = this.#members.get(name);
    if (member === undefined) throw new Error(`${name} was never started`);
    return member.port;
  }

  async ask<T>(question: (client: ManagerClient) => Promise<T>): Promise<T> {
    const client = connectManagers({ urls: [this.#managerUrl], secretFile: this.#secretFile }, this.#clock);
    try {
      return await question(client);
    } finally {
      client.close();
    }
  }

  /** Waits until so many nodes are ready, every slot has its leader and every follower all that the leader has. */
  async whenReady(nodeCount: number): Promise<StatusReply> {
    // The manager may not have noticed yet that a node ended that is started again.
    for (const [name, member] of this.#members) {
      if (name !== "manager" && !member.hasEnded) await this.#said(member, "node ready");
    }
    const isReady = async () => {
      const status = await this.ask((client) => client.status());
      if (!status.isReady || status.nodes.ready !== nodeCount) throw new Error(JSON.stringify(status));
      return status;
    };
    return await waitFor(isReady, { timeoutMs: 50_000, what: `a cluster of ${nodeCount} that is ready` }).catch(
      (error: Error) => {
        const said = [...this.#members].map(([name, member]) => `${name}: ${member.said.slice(-SHOWN_CHARACTERS)}`);
        throw new Error(`${error.message}\n${said.join("\n")}`, { cause: error.cause });
      },
    );
  }

  /** Makes these members stand still, or go on. */
  signal(signal: "SIGSTOP" | "SIGCONT", names: readonly string[]): void {
    for (const name of names) this.#members.get(name)?.child.kill(signal);
  }

  /** Ends these members at one moment, all where none is named. */
  async end(signal: "SIGTERM" | "SIGKILL", names: readonly string[] = [...this.#members.keys()]): Promise<void> {
    const members = names.flatMap((name) => this.#members.get(name) ?? []);
    for (const { child } of members) child.kill(signal);
    await Promise.all(members.map(({ ended }) => ended));
  }
}
