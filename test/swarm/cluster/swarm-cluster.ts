/**
 * Runs a cluster with `pika up` inside the seed's namespaces. Each node has a small disk, and each node and manager has a
 * simulated `Machine`. `pika up` restarts every process that dies. To keep a process down, the test switches its machine off,
 * which blocks the new process at startup until `heal`.
 */

import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setDefaultCACertificates } from "node:tls";
import { build } from "rolldown";
import { present } from "../../../node/base/assert.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { isProxyVariable } from "../../../node/base/network/proxy-choice.ts";
import { isRunning } from "../../../node/base/process/process-mark.ts";
import { REPLACEMENT_OWNER } from "../../../node/meta/api/replacement-api.ts";
import { type ClusterRecord, StateDirectory } from "../../../operator/cli/local/state-directory.ts";
import { connectManagers } from "../../../operator/connect-managers.ts";
import type { ManagerClient } from "../../../operator/manager/api/client.ts";
import { SmallDisk } from "../../support/limits/small-disk.ts";
import { notesOf } from "../../support/managers/notes.ts";
import { LocalClusterProcess } from "../../support/processes/local-cluster.ts";
import { readLostWrites } from "../../support/processes/lost-writes.ts";
import type { PikaProcess } from "../../support/processes/pika-process.ts";
import type { CommandResult } from "../../support/processes/program.ts";
import { waitFor } from "../../support/wait-for.ts";
import { ARCHIVE } from "../plan/fields.ts";
import { CLUSTER, clusterSettings, renderManifests, type Setup } from "../plan/setup.ts";
import { CLIENT_CA_SECRET } from "./client-identity.ts";
import { SwarmEtcd } from "./etcd.ts";
import { Firewall } from "./firewall.ts";
import { Machine } from "./machine.ts";
import { MACHINES_VARIABLE } from "./machine-state.ts";
import { type Equipment, NodeLimits } from "./node-limits.ts";
import { ALL_NODES, clientPortOf, MANAGER_PORT, numberOf } from "./ports.ts";
import { S3_HOSTS, startS3StandIn } from "./s3-stand-in.ts";

const DISK_MIB = 192;
const MACHINES = "/run/machines";
const PRELOAD = "/run/machine-preload.mjs";

export interface Program {
  /** The path of the `bin/pika` executable. */
  readonly path: string;
}

export interface Holders {
  /** The process names, such as `node-0`, of the nodes that lead at least one slot of the table. */
  readonly leaders: readonly string[];
  readonly all: readonly string[];
  readonly leaderBySlot: readonly (string | undefined)[];
  readonly bySlot: readonly (readonly string[])[];
}

const urlOfManager = (name: string) => `http://127.0.0.1:${MANAGER_PORT + numberOf(name)}`;

export interface SwarmClusterOptions {
  readonly setup: Setup;
  readonly seed: number;
  /** Whether the nodes keep their data on the host's real disk. Faults then cannot fill or damage their disks. */
  readonly hasRealDisks?: true;
  readonly equipment?: Equipment;
}

export class SwarmCluster {
  readonly firewall = new Firewall();
  readonly limits: NodeLimits;
  /** The process names of the managers. */
  readonly managers: readonly string[];
  readonly manager: ManagerClient;
  /** The setup that was applied last, not counting temporary ones. */
  setup: Setup;
  /** Extra tables, such as one with an eviction policy or a standby table. Every manifest has them, and no step edits them. */
  otherTables: Setup["tables"] = {};
  readonly #options: SwarmClusterOptions;
  readonly #local = new LocalClusterProcess(CLUSTER, MANAGER_PORT);
  readonly #state = new StateDirectory(this.directory, CLUSTER);
  readonly #machines = new Map<string, Machine>();
  readonly #disks = new Map<string, SmallDisk>();
  readonly #secrets: object[] = [CLIENT_CA_SECRET];
  readonly #paused = new Set<string>();
  /** Every `pika up` process that was started so far. */
  readonly #supervisors: PikaProcess[] = [];
  #up: PikaProcess | undefined;
  #etcd: SwarmEtcd | undefined;

  constructor(program: Program, options: SwarmClusterOptions) {
    this.#options = options;
    this.limits = new NodeLimits(options.equipment ?? {});
    this.#local.program = program.path;
    this.setup = options.setup;
    this.managers = clusterSettings(this.setup).hasEtcd ? ["manager-0", "manager-1", "manager-2"] : ["manager-0"];
    // Create the cluster secret now, because the manager client is needed before `pika up` has written its state.
    this.#state.prepare();
    const urls = this.managers.map(urlOfManager);
    this.manager = connectManagers({ urls, secretFile: this.#state.secretFile }, new SystemClock());
  }

  /** The directory with the manifests and the logs. */
  get directory(): string {
    return this.#local.dataDir;
  }

  /** The process names of the control plane: the managers and the etcd members. */
  get control(): string[] {
    return [...this.managers, ...(this.#etcd?.names ?? [])];
  }

  /** The process names of the nodes in the current setup. */
  get nodes(): string[] {
    return ALL_NODES.slice(0, clusterSettings(this.setup).nodeCount);
  }

  get record(): ClusterRecord | undefined {
    return this.#local.findRecord();
  }

  async start(): Promise<void> {
    const { hasEtcd, memoryBytes } = clusterSettings(this.setup);
    execFileSync("sh", ["-ec", `ip link set lo up; mount -t tmpfs tmpfs /run; mkdir ${MACHINES} ${ARCHIVE.directory}`]);
    // Bundle the preload script once, because stripping its types would cost time and memory in every process and thread.
    await build({
      input: join(import.meta.dirname, "machine-preload.ts"),
      platform: "node",
      output: { file: PRELOAD },
    });
    for (const name of [...ALL_NODES, ...this.managers]) this.#machines.set(name, new Machine(MACHINES, name));
    for (const name of ALL_NODES) {
      if (memoryBytes !== undefined) this.machine(name).set({ memoryBytes });
      const source = this.limits.findVolume(name)?.path ?? DISK_MIB;
      if (!this.#options.hasRealDisks) this.#disks.set(name, new SmallDisk(`/run/disks/${name}`, source));
    }
    if (hasEtcd) this.#etcd = await SwarmEtcd.create();
    const ports = new Map<string, readonly number[]>(this.#etcd?.listPorts());
    for (const name of ALL_NODES) ports.set(name, [clientPortOf(numberOf(name)) + 1, clientPortOf(numberOf(name)) + 2]);
    for (const name of this.managers) ports.set(name, [MANAGER_PORT + numberOf(name)]);
    this.firewall.start(ports);
    this.#etcd?.heal();
    writeFileSync("/run/hosts", `${readFileSync("/etc/hosts", "utf8")}\n127.0.0.1 ${S3_HOSTS.join(" ")}\n`);
    execFileSync("mount", ["--bind", "/run/hosts", "/etc/hosts"]);
    for (const name of Object.keys(process.env).filter(isProxyVariable)) delete process.env[name];
    // Odd seeds use a bucket that refuses overwrites.
    const isLocked = this.#options.seed % 2 === 1;
    this.#secrets.push(await startS3StandIn(() => this.setup.cluster, isLocked));
    process.env.AWS_EC2_METADATA_DISABLED = "true";
    this.up();
  }

  /** Runs `pika up`, and does not wait for it. */
  up(): void {
    const environment = { NODE_OPTIONS: `--import=${PRELOAD}`, [MACHINES_VARIABLE]: MACHINES };
    const flags = this.#etcd ? ["--etcd", this.#etcd.endpoints.join()] : [];
    this.#up = this.#local.start(this.#write(this.setup), flags, { environment });
    this.#supervisors.push(this.#up);
  }

  /** Makes this process and its later children trust the CA that `pika up` has made for TLS, if there is one. */
  trustCertificate(): void {
    if (clusterSettings(this.setup).tlsMode === "Disabled") return;
    const file = join(this.#state.tlsDirectory, "ca.crt");
    process.env.NODE_EXTRA_CA_CERTS = file;
    setDefaultCACertificates([readFileSync(file, "utf8")]);
  }

  async down(): Promise<void> {
    if (this.#up === undefined) return;
    const { code, stderr } = await this.#local.down();
    if (code !== 0) throw new Error(`pika down exits with ${code}: ${stderr}`);
    this.#up = undefined;
  }

  /** Runs `pika apply --wait`. Unless `isTemporary` is set, the given setup also replaces `this.setup`. */
  apply(setup: Setup, { isTemporary = false, recreated = "" } = {}): Promise<CommandResult> {
    if (!isTemporary) this.setup = setup;
    return this.#local.apply(this.#write(setup), ["--wait", ...(recreated ? ["--recreate", recreated] : [])]);
  }

  pika(...args: readonly string[]): Promise<CommandResult> {
    return this.#local.pika(...args);
  }

  log(process: string): string {
    return this.#local.log(process);
  }

  pidOf(process: string): number {
    return present(this.#local.pidOf(process), `the process of ${process}`);
  }

  machine(process: string): Machine {
    return present(this.#machines.get(process), `the machine of ${process}`);
  }

  disk(node: string): SmallDisk {
    return present(this.#disks.get(node), `the disk of ${node}`);
  }

  /** Switches the machines off, sends all processes the signal at once, and waits until they have ended. */
  async end(processes: readonly string[], signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    for (const name of processes) this.#machines.get(name)?.set({ isOff: true });
    const children = this.#signal(processes, signal);
    await this.#etcd?.kill(processes);
    await waitFor(() => !children.some(isRunning), { what: `${processes} to end`, timeoutMs: 60_000 });
  }

  /** Cuts the processes off from all others. */
  cutOff(processes: readonly string[]): void {
    this.firewall.cut(
      processes,
      [...this.nodes, ...this.control].filter((name) => !processes.includes(name)),
    );
  }

  /** Simulates the loss of a machine. The network is cut before the kill, because a dead machine sends no FIN or RST. */
  loseMachine(processes: readonly string[]): Promise<void> {
    this.cutOff(processes);
    return this.end(processes, "SIGKILL");
  }

  findLeadingManager(): Promise<string> {
    const find = async () => {
      const { leader } = await this.manager.status();
      return this.managers.find((name) => urlOfManager(name) === leader.url);
    };
    return waitFor(find, { what: "a leading manager", timeoutMs: 60_000 });
  }

  async findEtcdMember(role: "leader" | "follower"): Promise<string> {
    const etcd = present(this.#etcd, "etcd");
    const leader = await waitFor(() => etcd.findLeader(), { what: "a leader of etcd", timeoutMs: 60_000 });
    return present(
      etcd.names.find((name) => (name === leader) === (role === "leader")),
      role,
    );
  }

  switchOn(processes: readonly string[]): void {
    for (const name of processes) this.machine(name).set({ isOff: false });
  }

  pause(process: string): void {
    this.#paused.add(process);
    this.#signal([process], "SIGSTOP");
  }

  wipeDisk(node: string): void {
    const { path } = this.disk(node);
    for (const name of readdirSync(path)) rmSync(join(path, name), { recursive: true });
  }

  /** Ends every fault. Damaged files stay damaged. */
  heal(): void {
    this.firewall.heal();
    this.#etcd?.heal();
    for (const disk of this.#disks.values()) disk.makeRoom();
    for (const machine of this.#machines.values()) machine.set({ isOff: false, clockOffsetMs: 0 });
    this.#signal([...this.#paused], "SIGCONT");
    this.#paused.clear();
  }

  /**
   * Returns the reasons why the cluster is not yet ready and stable, or an empty list. It also starts pending moves, as `pika
   * rebalance` does, because the managers postpone balancing for a minute after a restart.
   */
  async listUnrest(): Promise<string[]> {
    if (this.#up?.hasEnded) return [`pika up has ended: ${this.#up.lastOutput}`];
    const { manager } = this;
    const [status, nodes, tables] = await Promise.all([manager.status(), manager.nodes(), manager.tables()]);
    const { moves, slots } = status;
    if (status.isReady && moves?.running === 0 && moves.pending > 0) await manager.rebalance();
    const members = nodes.filter(({ state }) => state !== "retired");
    return [
      ...(status.isReady && !status.isSettling
        ? []
        : [`not ready: ${JSON.stringify({ nodes: status.nodes, slots, notes: notesOf(status) })}`]),
      ...((await this.#etcd?.listUnrest()) ?? []),
      ...(status.managers.length === this.managers.length ? [] : [`${status.managers.length} managers run`]),
      ...(moves?.running === 0 && moves.pending === 0 ? [] : [`moves: ${JSON.stringify(moves)}`]),
      ...members
        .filter(({ unreachablePeers }) => unreachablePeers.length > 0)
        .map(({ name }) => `${name} misses a peer`),
      ...members
        .filter(({ drainedBy }) => drainedBy === REPLACEMENT_OWNER)
        .map(({ name }) => `${name} is not used again`),
      ...tables
        .filter(({ presentConsistency, isTogether }) => presentConsistency !== undefined || isTogether === false)
        .map((table) => `${table.name} is changing: ${notesOf(table)}`),
    ];
  }

  /** Returns the nodes that hold and lead each table's slots, by the table's name in the cluster. */
  async findHolders(): Promise<Map<string, Holders>> {
    const { nodes, tables, assignments } = await this.manager.topology();
    return new Map(
      [...tables.values()].map(({ id, name }) => {
        const slots = (assignments.get(id) ?? []).map(({ leader, replicas }) => {
          const all = replicas.map(({ node }) => `node-${nodes.get(node)?.name.split("-").at(-1)}`);
          return { leader: all[leader], all };
        });
        const leaderBySlot = slots.map(({ leader }) => leader);
        const leaders = [...new Set(leaderBySlot.flatMap((leader) => leader ?? []))];
        const bySlot = slots.map(({ all }) => all);
        return [name, { leaders, all: [...new Set(bySlot.flat())], leaderBySlot, bySlot }];
      }),
    );
  }

  /** Returns a string that changes whenever the replicas, the leader or the consistency mode of a slot of the table change. */
  async readAssignment(table: string): Promise<string> {
    const { tables, assignments } = await this.manager.topology();
    return JSON.stringify([...assignments].filter(([id]) => tables.get(id)?.name === table));
  }

  /** Returns the commands in all lost-writes files, including those in quarantined data directories. */
  readLostWrites(): string[][] {
    const quarantined = (path: string) => readdirSync(path).filter((name) => name.startsWith("retired-"));
    const paths = [...this.#disks.values()].map(({ path }) => path);
    return readLostWrites(paths.flatMap((path) => [path, ...quarantined(path).map((name) => join(path, name))]));
  }

  /** Kills all processes and copies the nodes' disks next to the logs, because the disks' mounts vanish when the seed ends. */
  async keepDisks(): Promise<void> {
    await this.#killAll();
    writeFileSync(join(this.directory, "up.log"), this.#supervisors.map(({ output }) => output).join(""));
    const filter = (path: string) => !/\/(reserve|ballast)$/.test(path);
    cpSync("/run/disks", join(this.directory, "disks"), { recursive: true, filter });
  }

  async remove(): Promise<void> {
    await this.#killAll();
    await this.#local.remove();
  }

  async #killAll(): Promise<void> {
    await this.limits.lift();
    await this.#up?.stop("SIGKILL");
    await this.end(
      (this.record?.children ?? []).map(({ name }) => name),
      "SIGKILL",
    );
    await this.#etcd?.remove();
  }

  #signal(processes: readonly string[], signal: NodeJS.Signals): ClusterRecord["children"] {
    const children = (this.record?.children ?? []).filter(
      (child) => processes.includes(child.name) && isRunning(child),
    );
    for (const { pid } of children) process.kill(pid, signal);
    return children;
  }

  /** Writes the manifests and returns the file's path. Also gives an empty disk to each node that has no data directory. */
  #write(setup: Setup): string {
    for (const node of this.nodes.filter((name) => this.#disks.has(name) && !existsSync(this.#state.dataOf(name)))) {
      this.wipeDisk(node);
      symlinkSync(this.disk(node).path, this.#state.dataOf(node));
    }
    mkdirSync(join(this.directory, "manifests"), { recursive: true });
    const file = join(this.directory, "manifests", `${readdirSync(join(this.directory, "manifests")).length}.yaml`);
    const whole = { ...setup, tables: { ...setup.tables, ...this.otherTables } };
    writeFileSync(file, renderManifests(whole, this.#secrets));
    return file;
  }
}
