/**
 * A real etcd cluster on loopback. Each member has its own directory, which a test can delete to simulate a lost volume.
 * Members start as they do in a pod: `prepareMember` writes a configuration file, and etcd starts with that file.
 */

import { type ChildProcess, spawn } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { randomHex } from "../../../node/base/auth/mac.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import type { EtcdFlags } from "../../../operator/manager/member/core/start.ts";
import { decodeReport, type MemberReport } from "../../../operator/manager/member/member-report.ts";
import { type PrepareMemberDeps, prepareMember } from "../../../operator/manager/member/prepare-member.ts";
import { freePort } from "../free-port.ts";
import { waitFor } from "../wait-for.ts";
import { askEtcd, etcdProgram } from "./etcd.ts";

interface Member {
  readonly name: string;
  readonly folder: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  child?: ChildProcess | undefined;
}

export class EtcdMembersGround {
  readonly members: readonly Member[];
  readonly #root: string;
  /** Extra etcd flags for every member. */
  readonly #extra: EtcdFlags;
  isBootstrapped = false;
  /** The token of the cluster, which is its id on Kubernetes. */
  token = "test";

  private constructor(root: string, members: readonly Member[], extra: EtcdFlags) {
    this.#root = root;
    this.members = members;
    this.#extra = extra;
  }

  static async make(count: number, extra: EtcdFlags = {}): Promise<EtcdMembersGround> {
    const root = await mkdtemp(join(tmpdir(), "pika-etcd-members-"));
    const members: Member[] = [];
    for (let i = 0; i < count; i++) {
      const [client, peer] = [await freePort(), await freePort()];
      const url = (port: number) => `http://127.0.0.1:${port}`;
      members.push({ name: `m-${i}`, folder: join(root, `m-${i}`), clientUrl: url(client), peerUrl: url(peer) });
    }
    return new EtcdMembersGround(root, members, extra);
  }

  get endpoints(): string[] {
    return this.members.map(({ clientUrl }) => clientUrl);
  }

  #member(name: string): Member {
    const found = this.members.find((member) => member.name === name);
    if (!found) throw new Error(`there is no member ${name}`);
    return found;
  }

  /**
   * Runs `prepareMember`, as a pod does before etcd starts, and resolves when etcd may start.
   * The report and note files that it writes persist until `lose`, like those of one pod.
   */
  async prepare(
    name: string,
    connect: PrepareMemberDeps["connect"] = refuse,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<void> {
    const { folder, clientUrl, peerUrl } = this.#member(name);
    await mkdir(folder, { recursive: true });
    const flags = {
      name,
      "data-dir": join(folder, "etcd"),
      "listen-client-urls": clientUrl,
      "advertise-client-urls": clientUrl,
      "listen-peer-urls": peerUrl,
      "initial-advertise-peer-urls": peerUrl,
      "initial-cluster": this.members.map((one) => `${one.name}=${one.peerUrl}`).join(","),
      "initial-cluster-state": "new",
      "initial-cluster-token": this.token,
      "unsafe-no-fsync": true,
      "log-level": "error",
      ...this.#extra,
    };
    const options = {
      flags,
      configFile: this.configFile(name),
      isBootstrapped: this.isBootstrapped,
      reportFile: join(this.#root, `${name}.report`),
      noteFile: join(this.#root, `${name}.note`),
    };
    const deps = { connect, makeVolumeId: () => randomHex(16), clock: new SystemClock(), logger: silentLogger, signal };
    await prepareMember(options, deps);
  }

  configFile(name: string): string {
    return join(this.#member(name).folder, "etcd.json");
  }

  report(name: string): MemberReport | undefined {
    const file = join(this.#root, `${name}.report`);
    return existsSync(file) ? decodeReport(readFileSync(file, "utf8")) : undefined;
  }

  /** Starts the member's etcd process. @param gid the group id to run as. Defaults to that of the test process. */
  start(name: string, gid?: number): void {
    const member = this.#member(name);
    member.child = spawn(etcdProgram(), ["--config-file", this.configFile(name)], { stdio: "ignore", gid });
  }

  isRunning(name: string): boolean {
    const { child } = this.#member(name);
    return child !== undefined && child.exitCode === null && child.signalCode === null;
  }

  async isHealthy(name: string): Promise<boolean> {
    const answer = await askEtcd(`${this.#member(name).clientUrl}/health`).catch(() => "");
    return answer.includes('"true"');
  }

  async allHealthy(): Promise<void> {
    for (const { name } of this.members) {
      await waitFor(() => this.isHealthy(name), { timeoutMs: 30_000, what: `${name} to be healthy` });
    }
  }

  /** Starts all members for the first time, and waits until they are healthy. */
  async bootstrap(): Promise<void> {
    for (const { name } of this.members) await this.prepare(name);
    for (const { name } of this.members) this.start(name);
    await this.allHealthy();
  }

  /** Freezes or resumes the member's process. After it resumes, the member must catch up with the others. */
  setPaused(name: string, isPaused: boolean): void {
    this.#member(name).child?.kill(isPaused ? "SIGSTOP" : "SIGCONT");
  }

  /** Kills the member with SIGKILL, and waits until it has exited. */
  async kill(name: string): Promise<void> {
    const { child } = this.#member(name);
    if (child === undefined || !this.isRunning(name)) return;
    const ended = new Promise((resolve) => child.once("exit", resolve));
    child.kill("SIGKILL");
    await ended;
  }

  /** Simulates the loss of a pod and its volume: kills the member, and deletes its data and its report and note files. */
  async lose(name: string): Promise<void> {
    await this.kill(name);
    await rm(this.#member(name).folder, { recursive: true, force: true });
    for (const end of ["note", "report"]) await rm(join(this.#root, `${name}.${end}`), { force: true });
  }

  async stop(): Promise<void> {
    for (const { name } of this.members) await this.kill(name);
    await rm(this.#root, { recursive: true, force: true });
  }
}

function refuse(): never {
  throw new Error("no manager is to be asked");
}
