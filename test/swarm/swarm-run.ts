/**
 * Carries out a plan. Each step begins and ends with a cluster that is ready and at rest, and with clients that wait. The tables
 * are then read and checked, so every violation belongs to one step.
 */

import { present } from "../../node/base/assert.ts";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { messageOf } from "../../node/base/errors.ts";
import { describeErrors } from "../chaos/history.ts";
import { waitFor } from "../support/wait-for.ts";
import { CHECKS, compareRestored } from "./checks/checks.ts";
import type { Episode } from "./checks/episode.ts";
import { listHitByEdit, listStepErrors, promiseInStep, type StepFacts } from "./checks/step-promise.ts";
import { Load } from "./clients/load.ts";
import { readSequence } from "./clients/read-sequence.ts";
import { DIGITS, WORKLOADS } from "./clients/workloads.ts";
import { StarvationWatch } from "./cluster/starvation.ts";
import { MANAGER, type Program, SwarmCluster } from "./cluster/swarm-cluster.ts";
import type { Fault, Scene } from "./faults/fault.ts";
import { FAULTS } from "./faults/faults.ts";
import { Dice } from "./plan/dice.ts";
import { BACKUP_NAME } from "./plan/fields.ts";
import { describeStep, type Plan, RESTORED_TABLE, type RestorePlan, type Step } from "./plan/plan.ts";
import { applyEdit, type Spec, tableSettings, valueAt, withField, withSpec } from "./plan/setup.ts";

const clock = new SystemClock({ keepsAlive: true });
const SHOWN_PER_CHECK = 3;
const WARM_UP_MS = 1500;

export interface SwarmOptions {
  readonly plan: Plan;
  readonly program: Program;
  /** After this time, a wait for the cluster has failed. */
  readonly patienceMs: number;
}

/** The cluster did not come back, so the later steps cannot run. */
class Stuck extends Error {}

type Contents = ReadonlyMap<string, readonly number[]>;

export class SwarmRun {
  readonly cluster: SwarmCluster;
  /** Each has the step, the check and what is wrong. */
  readonly violations: string[] = [];
  readonly #options: SwarmOptions;
  readonly #plan: Plan;
  readonly #load: Load;
  readonly #starvation = new StarvationWatch();
  readonly #writtenMs = new Map<number, number>();
  /** Each sequence after the last step, by its key. */
  #contents = new Map<string, readonly number[]>();
  #stage = "start";

  constructor(options: SwarmOptions) {
    this.#options = options;
    this.#plan = options.plan;
    this.cluster = new SwarmCluster(options.program, options.plan.setup);
    this.#load = new Load(options.plan, () => this.cluster.setup);
  }

  async run(): Promise<void> {
    const { steps, restore } = this.#plan;
    try {
      await this.cluster.start();
      await this.#demand("start", async () =>
        this.cluster.record?.phase === "ready" ? this.cluster.listUnrest() : ["pika up is not ready"],
      );
      this.#starvation.start(() => this.cluster.record?.children ?? []);
      this.#load.pause(this.#tables);
      this.#load.start();
      let finishRestore: (() => Promise<void>) | undefined;
      const idle: Step = {
        fault: "edit",
        delayMs: 0,
        lengthMs: 0,
        table: this.#tables[0] ?? "",
        role: "leader",
        seed: 0,
      };
      for (const [index, step] of [idle, ...steps].entries()) {
        this.#stage = index === 0 ? "warm-up" : `step ${index}, ${step.fault}`;
        if (index > 0) this.#print(`step ${index}: ${describeStep(step)}`);
        await this.#runStep(step);
        if (restore?.beforeStep === index) finishRestore = await this.#markMoment(restore);
      }
      await this.#compareReplicas();
      await finishRestore?.();
    } catch (error) {
      if (!(error instanceof Stuck)) this.#fail("test", (error as Error).stack ?? `${error}`);
    }
  }

  get #tables(): string[] {
    return Object.keys(this.#plan.setup.tables);
  }

  async #runStep(step: Step): Promise<void> {
    const { cluster } = this;
    const [load, setup] = [this.#load, cluster.setup];
    const fault: Fault = FAULTS[step.fault];
    const [hit, damaged] = [listHitByEdit(setup, step.edit), [] as string[]];
    const [startMs, startTime] = [clock.monotonicMs(), new Date().toISOString()];
    this.#starvation.take();
    load.resume();
    await this.#demand("service", () => load.listUnserved(startMs));
    await delay(clock, WARM_UP_MS);
    const { scene, onVictim } = await this.#setScene(step, { hit, damaged });
    const facts: StepFacts = { step, setup, onVictim, isStarved: false };
    const applying = step.edit && cluster.apply(applyEdit(setup, step.edit));
    if (applying) await delay(clock, step.delayMs);
    await fault.begin(scene);
    await delay(clock, step.lengthMs);
    const serving = this.#tables.filter((table) => promiseInStep(table, facts).mustServe);
    const faultMs = clock.monotonicMs();
    await this.#expect("service during the fault", () =>
      load.listUnserved(faultMs, (table, node) => serving.includes(table) && !hit.includes(`node-${node}`)),
    );
    cluster.heal();
    await fault.end?.(scene);
    await this.#finishApply(step, await applying);
    await this.#settle();

    const starved = this.#starvation
      .take()
      .filter((name) => !hit.includes(name) && [...cluster.nodes, MANAGER].includes(name));
    const finalFacts = { ...facts, isStarved: starved.length > 0 };
    const exits = (cluster.record?.exits ?? []).filter(({ at }) => at >= startTime);
    const promises = new Map(this.#tables.map((table) => [table, promiseInStep(table, finalFacts)]));
    await this.#check({ startMs, promises, hit, damaged, exits, extraErrors: listStepErrors(step) });
    if (starved.length > 0) this.#print(`  the machine starved ${starved.join(", ")}, which counts as a pause`);
  }

  async #setScene(
    step: Step,
    { hit, damaged }: { readonly hit: string[]; readonly damaged: string[] },
  ): Promise<{ readonly scene: Scene; readonly onVictim: string[] }> {
    const { cluster } = this;
    const dice = new Dice(step.seed);
    const holders = await waitFor(() => cluster.findHolders(), { timeoutMs: this.#options.patienceMs });
    const holdersOf = (table: string) => present(holders.get(tableSettings(cluster.setup, table).name), table);
    const { leaders, all } = holdersOf(step.table);
    const followers = all.filter((node) => leaders.length > 1 || !leaders.includes(node));
    const victim = dice.pick((step.role === "follower" && followers.length > 0 ? followers : leaders).toSorted());
    const scene: Scene = {
      ...{ cluster, load: this.#load, step, dice, victim },
      others: dice.shuffle(cluster.nodes.filter((node) => node !== victim)),
      hit: (...processes) => {
        hit.push(...processes);
        this.#print(`  hits ${processes.join(", ")}`);
      },
      damage: (node) => damaged.push(node),
      forget: (table) => {
        this.#load.forget(table);
        for (const sequence of this.#plan.sequences) if (sequence.table === table) this.#contents.delete(sequence.key);
      },
      wait: (lengthMs) => delay(clock, lengthMs),
      expect: (what, listProblems) => this.#expect(what, listProblems),
      fail: (what, problem) => this.#fail(what, problem),
      note: (text) => this.#print(`  ${text}`),
    };
    return {
      scene,
      onVictim: this.#tables.filter((table) => holdersOf(table).mayMove || holdersOf(table).all.includes(victim)),
    };
  }

  /** `pika apply` and `pika up` report a blocker, or give up, while a node is down. A user then applies the manifests again. */
  async #finishApply(
    step: Step,
    result: { readonly code: number; readonly stderr: string } | undefined,
  ): Promise<void> {
    const { cluster } = this;
    if ((result?.code ?? 0) === 0 && cluster.record?.phase !== "failed") return;
    if (step.fault === "edit") return this.#fail("apply", `pika apply exits with ${result?.code}: ${result?.stderr}`);
    await this.#demand("healing", () => cluster.listUnrest());
    const { code, stderr } = await cluster.apply(cluster.setup);
    if (code !== 0) this.#fail("apply", `pika apply exits with ${code}: ${stderr}`);
  }

  /** Waits until the cluster has healed and serves every client, and then pauses the clients. */
  async #settle(): Promise<void> {
    const { cluster } = this;
    const listUnrest = async () =>
      cluster.record?.phase === "ready"
        ? cluster.listUnrest()
        : [`pika up: ${cluster.record?.progress || cluster.record?.message}`];
    await this.#demand("healing", listUnrest);
    const healedMs = clock.monotonicMs();
    await this.#demand("service", () => this.#load.listUnserved(healedMs));
    this.#load.pause(this.#tables);
    await this.#demand("reply", () => this.#load.listBusy());
    await this.#demand("healing", listUnrest);
  }

  async #check(facts: Omit<Episode, "operations" | "writtenMs" | "sequences" | "saved">): Promise<void> {
    const operations = this.#load.operations.splice(0);
    for (const { kind, value, endedMs } of operations) if (kind === "write") this.#writtenMs.set(value, endedMs);
    const before = this.#contents;
    const after = await this.#readTables(this.#tables);
    this.#contents = after;
    const episode: Episode = {
      ...facts,
      operations,
      writtenMs: this.#writtenMs,
      saved: new Set(
        this.cluster.readLostWrites().flatMap((words) => words.map((word) => Number(word.slice(0, DIGITS)))),
      ),
      sequences: this.#plan.sequences.map(({ table, key, workload }) => {
        const expires = WORKLOADS[workload].expires === true;
        return { table, key, expires, before: before.get(key) ?? [], after: after.get(key) ?? [] };
      }),
    };
    for (const [name, check] of Object.entries(CHECKS)) this.#fail(name, ...check(episode));
    await this.#expect("invalidation", () =>
      this.#load
        .listCached()
        .filter(({ key, value }) => value !== (after.get(key)?.at(-1) ?? 0))
        .map(({ client, value }) => `${client} still caches ${value}`),
    );
    const errors = describeErrors(operations.filter(({ error }) => error !== undefined));
    this.#print(`  ${operations.length} operations, errors: ${errors}; ${episode.saved.size} numbers in lost-writes`);
  }

  /** @param from the table that has their keys, if that is another one. */
  async #readTables(tables: readonly string[], from?: string): Promise<Map<string, readonly number[]>> {
    const contents = new Map<string, readonly number[]>();
    for (const sequence of this.#plan.sequences.filter(({ table }) => tables.includes(table))) {
      await this.#demand(`reading ${sequence.key}`, async () => {
        const numbers = await readSequence(sequence, tableSettings(this.cluster.setup, from ?? sequence.table));
        if (typeof numbers !== "string") contents.set(sequence.key, numbers);
        else this.#fail("wrong reply", `${sequence.key}: ${numbers}`);
        return [];
      });
      if (!contents.has(sequence.key)) throw new Stuck();
    }
    return contents;
  }

  async #compareReplicas(): Promise<void> {
    this.#stage = "end";
    for (const table of this.#tables) {
      // A replica that a late move is copying cannot be compared yet.
      await this.#expect("equal replicas", async () => {
        const { code, stdout, stderr } = await this.cluster.pika(
          "verify",
          tableSettings(this.cluster.setup, table).name,
        );
        return code === 0 ? [] : [`pika verify exits with ${code}: ${stdout}${stderr}`];
      });
    }
  }

  /** Notes the moment to restore, and waits until the archive has it. @returns the function that restores and compares it. */
  async #markMoment({ source, spec }: RestorePlan): Promise<() => Promise<void>> {
    const { cluster } = this;
    const wanted: Contents = new Map(this.#contents);
    const { name } = tableSettings(cluster.setup, source);
    const windowEndMs = async () => {
      const { backup } = await cluster.manager.status();
      return backup?.tables.find((table) => table.name === name)?.windows.at(-1)?.untilMs;
    };
    await this.#demand("archive", async () => ((await windowEndMs()) === undefined ? [`${name} has no window`] : []));
    // A named backup also makes the archive reach the present, which an idle table would only after 30 s.
    const time = new Date().toISOString();
    const { code, stderr } = await cluster.pika("backup", "create", BACKUP_NAME, "--table", name, "--wait");
    if (code !== 0) this.#fail("archive", `pika backup create exits with ${code}: ${stderr}`);
    const values = { time, clusterID: (await cluster.manager.status()).clusterId };
    const filled = Object.entries(values).reduce<Spec>(
      (all, [field, value]) => (valueAt(all, `restore.${field}`) ? withField(all, `restore.${field}`, value) : all),
      spec,
    );
    return () => this.#restore(source, filled, wanted);
  }

  async #restore(source: string, spec: Spec, wanted: Contents): Promise<void> {
    this.#stage = "restore";
    this.#print(`restoring ${source}`);
    const { code, stderr } = await this.cluster.apply(withSpec(this.cluster.setup, RESTORED_TABLE, spec));
    if (code !== 0) return this.#fail("restore", `pika apply exits with ${code}: ${stderr}`);
    for (const [key, numbers] of await this.#readTables([source], RESTORED_TABLE))
      this.#fail("restore", ...compareRestored(key, wanted.get(key) ?? [], numbers));
  }

  async #expect(what: string, listProblems: () => Promise<readonly string[]> | readonly string[]): Promise<boolean> {
    const { patienceMs } = this.#options;
    let problems: readonly string[] = ["no answer"];
    const look = async () => {
      problems = await Promise.try(listProblems).catch((error: unknown) => [messageOf(error)]);
      return problems.length === 0;
    };
    const timer = new AbortController();
    // The second limit is for a question that is never answered.
    const limit = delay(clock, 2 * patienceMs, timer.signal).then(() => false);
    const isMet = await Promise.race([waitFor(look, { timeoutMs: patienceMs }), limit]).catch(() => false);
    timer.abort();
    if (!isMet) this.#fail(`no ${what} within ${patienceMs / 1000} s`, ...problems);
    return isMet;
  }

  /** As `#expect`, for what the later steps need. */
  async #demand(what: string, listProblems: () => Promise<readonly string[]> | readonly string[]): Promise<void> {
    if (!(await this.#expect(what, listProblems))) throw new Stuck();
  }

  #fail(check: string, ...problems: readonly string[]): void {
    const more = problems.length > SHOWN_PER_CHECK ? [`and ${problems.length - SHOWN_PER_CHECK} more`] : [];
    for (const problem of [...problems.slice(0, SHOWN_PER_CHECK), ...more]) {
      this.violations.push(`${this.#stage}: ${check}: ${problem.trim()}`);
      this.#print(`  VIOLATION ${check}: ${problem.trim()}`);
    }
  }

  #print(text: string): void {
    const times = `${new Date().toISOString().slice(11, 23)} ${(clock.monotonicMs() / 1000).toFixed(1).padStart(5)} s`;
    process.stderr.write(`${times} ${text}\n`);
  }
}
