/**
 * `pika up -f FILE…`: runs a whole cluster as local processes, and supervises them until Ctrl-C or `pika down`.
 * `pika apply` writes new manifests to the state directory and sends SIGHUP, and this process applies them.
 * Before it starts anything, it refuses an invalid manifest, a second supervisor of the same cluster, and ports in use.
 */

import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { type Clock, delay } from "../../../node/base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../../../node/base/errors.ts";
import { hostPort } from "../../../node/base/network/host-port.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import type { OptionTable } from "../../../node/base/options.ts";
import { isRunning, markOf } from "../../../node/base/process/process-mark.ts";
import { countOf } from "../../../node/base/text/count-of.ts";
import { quoteWord } from "../../../node/base/text/quote-word.ts";
import { formatProblem, type Manifest, type ManifestFile, readManifest } from "../../api/v1alpha1/manifest.ts";
import { declaredModeOf } from "../../api/v1alpha1/table/consistency.ts";
import { listNotes } from "../../diagnosis/notes.ts";
import { type BackupManagerPort, describeBackups, LocalBackups } from "../backup/local-backups.ts";
import type { Output } from "../output.ts";
import { LocalStandbys } from "../standby/local-standbys.ts";
import { type Progress, STORE_DEADLINE_MS } from "./apply-deadlines.ts";
import { countRecentExits, type RecordedExit } from "./findings.ts";
import { describeHolds, type QuotaHolds } from "./held-quotas.ts";
import { DEFAULT_HOST } from "./host.ts";
import { describeProgress, LocalCluster, type ManagerPort } from "./local-cluster.ts";
import type { LocalLogin } from "./logins.ts";
import { readFiles } from "./manifest-files.ts";
import { countLocalMembers, findLocalClusterId } from "./members.ts";
import { type LocalPlan, type LocalPlanOptions, planLocalCluster } from "./plan.ts";
import { refuseBusyPorts } from "./ports.ts";
import { managerUrls, specifyProcesses } from "./processes.ts";
import { askConverting, askReadiness } from "./readiness.ts";
import { writeBindings, writeCertificate } from "./secrets.ts";
import { type ClusterRecord, StateDirectory } from "./state-directory.ts";
import { type Launch, type ProcessSpec, Supervisor } from "./supervisor.ts";
import { checkNewTables, describeKeptPassword } from "./table-access.ts";

export interface UpOptions {
  readonly files: readonly string[];
  readonly dataDir: string;
  readonly portBase: number;
  /** The loopback address that all processes listen on. Default: 127.0.0.1. */
  readonly host?: string | undefined;
  /** The etcd endpoints. If empty, the embedded store is used. */
  readonly etcd: readonly string[];
}

export interface UpDeps {
  readonly output: Output;
  readonly clock: Clock;
  readonly random: () => number;
  /** Returns a function that starts a `pika` child process, with its output going to `logFile`. */
  readonly launch: (logFile: string) => Launch;
  readonly connect: (options: {
    readonly urls: readonly string[];
    readonly secretFile: string;
  }) => ManagerPort & BackupManagerPort;
  readonly hashPassword: (password: string) => string;
  /** The options that `spec.nodes.config` may set. */
  readonly nodeOptions: OptionTable;
  /** Aborts at Ctrl-C or SIGTERM. */
  readonly signal: AbortSignal;
  /** Calls `reload` at SIGHUP. */
  readonly onReload: (reload: () => void) => void;
}

/** The interval at which the cluster is polled for the status line. */
const STATUS_MS = 1000;
/** The minimum interval between progress updates in cluster.json. */
const PROGRESS_MS = 2000;

/** Plans a cluster from its manifests. @throws OperatingError `InvalidManifest` with one line for each problem. */
export function planManifest(manifest: Manifest, options: LocalPlanOptions): LocalPlan {
  const result = planLocalCluster(manifest, options);
  if (result.ok) return result.plan;
  throw new OperatingError("InvalidManifest", result.problems.map(formatProblem).join("\n"));
}

/** Builds a local cluster's plan from manifest files. The plan also covers the nodes that an earlier run left in `dataDir`. */
export function planFiles(files: readonly ManifestFile[], options: UpOptions, nodeOptions: OptionTable): LocalPlan {
  const { portBase, host, etcd, dataDir } = options;
  const countMembers = (cluster: string) => countLocalMembers(new StateDirectory(dataDir, cluster).path);
  return planManifest(readManifest(files), { portBase, host, hasEtcd: etcd.length > 0, nodeOptions, countMembers });
}

/** Runs until the signal aborts, then stops everything in order. */
export async function runUp(options: UpOptions, deps: UpDeps): Promise<void> {
  const files = readFiles(options.files);
  const plan = planFiles(files, options, deps.nodeOptions);
  const state = new StateDirectory(options.dataDir, plan.cluster);
  refuseRunning(state.readRecord(), state);
  if (findLocalClusterId(state.path) === undefined) checkNewTables(plan.tables);
  await refuseBusyPorts(plan, options.portBase);
  state.prepare();
  state.writeManifest(files);
  const run = new UpRun({ options, deps, state, plan });
  await run.untilStopped();
}

/** @throws OperatingError if the cluster's supervisor is running, or has left orphaned processes. */
export function refuseRunning(record: ClusterRecord | undefined, state: StateDirectory): void {
  if (!record) return;
  const { cluster, supervisor } = record;
  if (isRunning(supervisor)) {
    throw new OperatingError(
      "AlreadyRunning",
      `cluster ${cluster} already runs (process ${supervisor.pid}); change it with ${state.commandFor("apply")}, stop it with ${state.commandFor("down")}`,
    );
  }
  refuseOrphans(record, state);
}

/** Checks that a `pika up` that was killed has left no child processes running. @throws OperatingError `ProcessesLeft` if it has. */
export function refuseOrphans({ cluster, children }: ClusterRecord, state: StateDirectory): void {
  const left = children.filter(isRunning);
  if (left.length === 0) return;
  const names = left.map(({ name, pid }) => `${name} (${pid})`).join(", ");
  throw new OperatingError(
    "ProcessesLeft",
    `the supervisor of cluster ${cluster} is gone but its processes still run: ${names}; stop them with ${state.commandFor("down")}`,
  );
}

interface UpRunOptions {
  readonly options: UpOptions;
  readonly deps: UpDeps;
  readonly state: StateDirectory;
  readonly plan: LocalPlan;
}

/** One run of the supervising process, from start to shutdown. */
class UpRun {
  readonly #options: UpOptions;
  readonly #deps: UpDeps;
  readonly #state: StateDirectory;
  readonly #supervisor: Supervisor;
  readonly #manager: ManagerPort & BackupManagerPort;
  readonly #cluster: LocalCluster;
  readonly #backups: LocalBackups;
  readonly #standbys: LocalStandbys;
  #clusterId: string | undefined;
  #restoring: readonly string[] = [];
  #plan: LocalPlan;
  #generation = 1;
  #phase: ClusterRecord["phase"] = "starting";
  #message = "";
  #progress = "";
  #isConverting = false;
  readonly #http: HttpClient;
  #moves: ClusterRecord["moves"];
  #holds: QuotaHolds = new Map();
  #unpromoted: readonly string[] = [];
  #keptPasswords: readonly string[] = [];
  /** The most recent exit of each process, by process name. */
  readonly #exits = new Map<string, RecordedExit>();
  #progressReportedMs = 0;
  #tokenFault = "";
  /** Aborts the running `apply` when a newer manifest comes. */
  #applying = new AbortController();
  #applied = Promise.resolve();

  constructor({ options, deps, state, plan }: UpRunOptions) {
    this.#options = options;
    this.#deps = deps;
    this.#state = state;
    this.#plan = plan;
    this.#clusterId = findLocalClusterId(state.path);
    this.#supervisor = new Supervisor({
      launch: (spec) => deps.launch(state.logFile(spec.name))(spec),
      clock: deps.clock,
      random: deps.random,
      events: {
        onStart: () => this.#record(),
        onFinish: (name, exit) => {
          this.#backups.noteFinish(name, exit);
          if (exit.code === 0) this.#exits.delete(name);
          this.#record();
        },
        onExit: (name, how, restartMs) => {
          const nowMs = deps.clock.wallMs();
          const count = countRecentExits(this.#exits.get(name), nowMs) + 1;
          this.#exits.set(name, { name, how, at: new Date(nowMs).toISOString(), count });
          this.#record();
          deps.output.line(
            `${name} exited (${how}); restarting it in ${Math.round(restartMs)} ms. Log: ${state.logFile(name)}`,
          );
        },
      },
    });
    this.#manager = deps.connect({ urls: managerUrls(plan), secretFile: state.secretFile });
    this.#http = new HttpClient(deps.clock);
    this.#cluster = new LocalCluster({
      supervisor: this.#supervisor,
      manager: this.#manager,
      clock: deps.clock,
      hashPassword: deps.hashPassword,
      specify: (wanted) => this.#specify(wanted),
      askReadiness: ({ httpPort }) => askReadiness(this.#http, plan.host, httpPort),
      askConverting: ({ httpPort }) => askConverting(this.#http, plan.host, httpPort),
      removeData: (name) => state.removeDataOf(name),
    });
    const say = (line: string) => deps.output.line(line);
    const shared = { supervisor: this.#supervisor, manager: this.#manager, state, clock: deps.clock };
    this.#backups = new LocalBackups({ ...shared, say });
    this.#standbys = new LocalStandbys({ ...shared, plan: () => this.#plan });
  }

  #specify(plan: LocalPlan): ProcessSpec[] {
    return specifyProcesses(plan, { state: this.#state, etcd: this.#options.etcd, clusterId: this.#clusterId });
  }

  async untilStopped(): Promise<void> {
    const { signal, output } = this.#deps;
    this.#deps.onReload(() => this.#reload());
    try {
      this.#beginApply();
      while (!signal.aborted) {
        await delay(this.#deps.clock, STATUS_MS, signal);
        this.#followSecret();
        await this.#followStandbys();
        await this.#showStatus();
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    } finally {
      output.status("");
      output.line("stopping");
      this.#setPhase("stopping", "");
      await this.#supervisor.stop();
      this.#http.close();
      this.#state.removeRecord();
    }
  }

  /**
   * Updates the read-only token's file to match the current cluster secret.
   * If that fails, for example on a full disk, the error is printed and the next poll retries.
   */
  #followSecret(): void {
    try {
      this.#state.updateReadOnlyToken();
    } catch (error) {
      const fault = `cannot update ${this.#state.readOnlyTokenFile}: ${codeOf(error) ?? messageOf(error)}`;
      if (fault !== this.#tokenFault) this.#deps.output.line(fault);
      this.#tokenFault = fault;
    }
  }

  /**
   * Reconciles the replicators of the standbys. This runs independently of applying manifests, so that a slow or failed apply
   * cannot delay a promotion.
   */
  async #followStandbys(): Promise<void> {
    // Errors are ignored here, because the status line reports an unreachable manager.
    if (this.#standbys.isBusy) await this.#standbys.reconcile().catch(() => undefined);
    this.#applyPromoted();
  }

  /** Applies the plan again once a standby is promoted, if some of its fields were waiting for the promotion. */
  #applyPromoted(): void {
    const table = this.#unpromoted.find((name) => this.#standbys.isPromoted(name));
    if (table === undefined) return;
    this.#deps.output.line(`table ${table} is promoted: applying the fields that waited for that`);
    this.#beginApply();
  }

  /**
   * Aborts the previous apply, and starts the next only after it has ended.
   * Otherwise the old plan might retire a node that the new plan has just started.
   */
  #beginApply(): void {
    this.#applying.abort(new OperatingError("Superseded", "superseded by a newer manifest"));
    this.#applying = new AbortController();
    const signal = AbortSignal.any([this.#applying.signal, this.#deps.signal]);
    const desired = { plan: this.#plan, generation: this.#generation, signal };
    this.#moves = undefined;
    this.#holds = new Map();
    this.#unpromoted = [];
    this.#standbys.forgetTables();
    this.#setPhase("starting", "");
    this.#applied = this.#applied.then(() => this.#apply(desired));
  }

  async #apply(desired: {
    readonly plan: LocalPlan;
    readonly generation: number;
    readonly signal: AbortSignal;
  }): Promise<void> {
    const { output } = this.#deps;
    const { plan, generation, signal } = desired;
    if (signal.aborted) return;
    for (const notice of plan.notices) output.line(`note: ${notice}`);
    const noteMoves = (moves: ClusterRecord["moves"], notes: readonly string[] = []) => {
      if (signal.aborted || isDeepStrictEqual(moves, this.#moves)) return;
      if (moves?.obstacle && moves.obstacle !== this.#moves?.obstacle) output.line(`obstacle: ${moves.obstacle}`);
      this.#moves = moves;
      this.#setPhase("ready", notes.join("\n"), generation);
    };
    try {
      await writeCertificate(plan, this.#state, this.#deps.clock.wallMs());
      await this.#backups.runArchiver(plan);
      signal.throwIfAborted();
      const status = await this.#cluster.apply({
        ...desired,
        onProgress: (progress) => this.#showProgress(progress, generation),
      });
      signal.throwIfAborted();
      this.#holds = status.holds;
      this.#keptPasswords = status.keptPasswords;
      // The id of a new cluster is known only after its first apply. Add it to the managers' command lines, so that a restarted
      // manager can rebuild lost metadata. This does not restart the running managers.
      this.#clusterId = status.clusterId;
      this.#supervisor.ensure(this.#specify(plan).filter(({ args }) => args[0] === "manager"));
      this.#restoring = await this.#backups.runRestores(plan);
      // Errors are ignored here, because `settle` retries and reports them.
      await this.#standbys.reconcile().catch(() => undefined);
      signal.throwIfAborted();
      this.#unpromoted = status.unpromoted;
      writeBindings(plan, this.#state, status);
      output.status("");
      for (const note of listNotes(status.findings)) output.line(`note: ${note}`);
      for (const line of describeReady(plan, this.#state, this.#currentRecord())) output.line(line);
      for (const note of describeHolds(status.holds)) output.line(`note: ${note}`);
      for (const line of describeBackups(plan, this.#state, this.#restoring)) output.line(line);
      noteMoves({ text: "applying" });
      const hasStandbys = this.#standbys.isBusy;
      let notes = await this.#cluster.settle(plan, noteMoves, signal);
      await this.#backups.settle(plan, noteMoves, signal);
      await this.#standbys.settle(noteMoves, signal);
      this.#applyPromoted();
      // The restores and standbys have now settled, so fetch the status notes again.
      // The notes fetched above may still say that those tables are closed to clients.
      if (this.#restoring.length > 0 || hasStandbys) notes = await this.#cluster.settle(plan, noteMoves, signal);
      this.#restoring = [];
      noteMoves(undefined, notes);
    } catch (error) {
      if (signal.aborted) return;
      output.status("");
      output.line(`error: ${messageOf(error)}`);
      this.#setPhase("failed", messageOf(error), generation);
    }
  }

  /**
   * Shows progress in the terminal's status line, and writes it to cluster.json for other commands.
   * A `fault` message is instead printed once as a normal line, because it may be too long for the status line.
   */
  #showProgress({ text, fault, isConverting = false }: Progress, generation: number): void {
    const { output, signal } = this.#deps;
    if (signal.aborted) return;
    const faultText = fault ?? "";
    if (this.#message !== faultText) {
      if (faultText !== "") output.line(describeWaiting(faultText));
      this.#setPhase("starting", faultText, generation);
    }
    output.status(fault === undefined ? text : "");
    const nowMs = this.#deps.clock.monotonicMs();
    if (generation !== this.#generation || nowMs - this.#progressReportedMs < PROGRESS_MS) return;
    this.#progressReportedMs = nowMs;
    this.#progress = text;
    this.#isConverting = isConverting;
    this.#record();
  }

  #reload(): void {
    const { output } = this.#deps;
    // Advance the generation even for invalid manifests, because `pika apply` waits for the outcome of the next generation.
    this.#generation++;
    try {
      this.#plan = planFiles(readFiles([this.#state.manifestFile]), this.#options, this.#deps.nodeOptions);
    } catch (error) {
      output.line(`error: ${messageOf(error)}`);
      this.#setPhase("failed", messageOf(error));
      return;
    }
    output.line("applying new manifests");
    this.#beginApply();
  }

  async #showStatus(): Promise<void> {
    if (this.#phase === "starting") return;
    try {
      const status = await this.#manager.status();
      const wait = (this.#restoring.length > 0 || this.#standbys.isBusy) && this.#moves ? ` · ${this.#moves.text}` : "";
      const backup = status.backup ? ` · backup ${status.backup.health}` : "";
      this.#deps.output.status(`${describeProgress(status)}${backup}${wait}`);
      // Make sure that the leading manager has the list of held backups, which a newly elected one lacks.
      // Until it has the list, the retention deletes nothing from the archive.
      // Ignore errors, because the backup status reports them.
      if (status.backup) await this.#backups.hold(this.#plan).catch(() => undefined);
      if (await this.#hasReleasedHold()) {
        this.#deps.output.line("a quota that waited would now evict at most half of its table: applying it");
        this.#beginApply();
      }
    } catch (error) {
      this.#deps.output.status(`manager: ${messageOf(error)} (nodes keep serving clients)`);
    }
  }

  async #hasReleasedHold(): Promise<boolean> {
    const holds = this.#holds;
    if (holds.size === 0) return false;
    const current = await this.#cluster.recheckHolds(this.#plan, this.#generation);
    // Return true if a quota that was waiting for confirmation no longer needs to wait.
    // If newer manifests were applied during the await, `holds` is out of date, so return false.
    return holds === this.#holds && holds.keys().some((name) => !current.has(name));
  }

  /**
   * Writes the phase of the apply, such as "ready" or "failed", to cluster.json.
   * `generation` says which manifests the phase is about.
   * The call is ignored if newer manifests have arrived since, even invalid ones.
   */
  #setPhase(phase: ClusterRecord["phase"], message: string, generation = this.#generation): void {
    if (generation !== this.#generation) return;
    this.#phase = phase;
    this.#message = message;
    this.#progress = "";
    this.#isConverting = false;
    this.#progressReportedMs = this.#deps.clock.monotonicMs();
    this.#record();
  }

  /**
   * Writes cluster.json. A failure, such as a full disk or a deleted directory, is only printed,
   * so the cluster can still run and stop.
   */
  #record(): void {
    try {
      this.#state.writeRecord(this.#currentRecord());
    } catch (error) {
      this.#deps.output.line(
        `error: ${messageOf(error)}; \`pika\` cannot find this cluster until that file can be written`,
      );
    }
  }

  #currentRecord(): ClusterRecord {
    const plan = this.#plan;
    return {
      schema: "local-cluster",
      version: 1,
      cluster: plan.cluster,
      supervisor: markOf(process.pid),
      portBase: this.#options.portBase,
      host: plan.host,
      managers: managerUrls(plan),
      nodes: plan.nodes.map(({ name, clientPort, httpPort }) => ({ name, clientPort, httpPort })),
      tables: plan.tables.map(({ name, password }) => ({ name, hasPassword: password !== "" })),
      children: this.#supervisor.running().map(({ name, pid }) => ({ name, ...markOf(pid) })),
      startFlags: plan.startFlags,
      generation: this.#generation,
      phase: this.#phase,
      message: this.#message,
      progress: this.#progress,
      isConverting: this.#isConverting || undefined,
      moves: this.#moves,
      heldQuotas: describeHolds(this.#holds),
      keptPasswords: [...this.#keptPasswords],
      heldBackups: plan.backup?.held.map(({ name }) => name),
      restoring: [...this.#restoring],
      standbys: this.#standbys.records,
      failures: this.#backups.failures,
      exits: [...this.#exits.values()],
    };
  }
}

/** Returns the line that is printed while an apply waits for the metadata store. `fault` says what is wrong with the store. */
export function describeWaiting(fault: string): string {
  return `waiting, for at most ${STORE_DEADLINE_MS / 60_000} minutes: ${fault}`;
}

/** The lines to print once the cluster is ready. */
export function describeReady(
  plan: LocalPlan,
  state: StateDirectory,
  { standbys = [], keptPasswords = [] }: Pick<ClusterRecord, "standbys" | "keptPasswords"> = {},
): string[] {
  const addresses = plan.nodes.map(({ clientPort }) => hostPort(plan.host, clientPort));
  const first = plan.nodes[0]?.clientPort ?? 0;
  const lines = [`ready: cluster ${plan.cluster} at ${addresses.join(", ")} (any node answers for all)`];
  const ca = plan.tls?.certificate?.ca === "" ? "" : ` --cacert ${quoteWord(join(state.tlsDirectory, "ca.crt"))}`;
  const host = plan.host === DEFAULT_HOST ? "" : ` -h ${plan.host}`;
  const client = `redis-cli${host} -p ${first}${plan.tls ? ` --tls${ca}` : ""}${plan.clientCertificates ? " --cert FILE --key FILE" : ""}`;
  if (plan.tls) lines.push(`  TLS is ${plan.tls.mode}: rediss://${addresses[0]}`);
  const describeBinding = (secret: string | undefined, indent: string) =>
    secret ? [`${indent}its connection Secret: ${join(state.bindingsDirectory, secret)}/`] : [];
  for (const table of plan.tables) {
    const { name, replicas, connectionSecret } = table;
    const slots = standbys.find((one) => one.name === name)?.slots ?? (table.standby ? "its source's" : table.slots);
    const declared = declaredModeOf(table);
    const mode = declared === "Synchronous" ? "" : `, ${declared.toLowerCase()}`;
    const hasKept = keptPasswords.includes(name);
    lines.push(
      `  table ${name}: ${typeof slots === "number" ? countOf(slots, "slot") : `${slots} slots`} × ${replicas}${mode}   ${client}${describeLogin(table, hasKept)}`,
    );
    lines.push(...describeBinding(connectionSecret, "    ").map((line) => (hasKept ? `${line} (not updated)` : line)));
    for (const login of table.logins ?? []) {
      lines.push(`    user ${login.name}   ${client}${describeLogin(login)}`);
      lines.push(...describeBinding(login.connectionSecret, "      "));
    }
  }
  const notes = keptPasswords.map((name) => `note: ${describeKeptPassword(name)}`);
  return [...lines, ...standbys.flatMap((standby) => standby.lines), ...notes];
}

function describeLogin({ name, password }: LocalLogin, hasKeptPassword = false): string {
  if (password !== "" || hasKeptPassword) return ` --user ${name} --pass …`;
  return name === "default" ? "" : `, then SELECT ${name}`;
}
