/**
 * Executes the plan of one seed. Between two steps, the cluster is ready and stable, and the clients are paused. The tables are
 * read and checked at that point, so every violation belongs to one step.
 *
 * Limits
 * - If a process waits 400 ms for a CPU core, the step prints that and tolerates the same effects as for a paused node.
 *   The check for errors is therefore weaker on a busy machine. Synchronous and consistent tables
 *   must still lose nothing.
 * - A forwarded write that its leader could not confirm fails with the same text as that leader's own writes. The check for
 *   unknown outcomes accepts that text.
 * - A simulated power cut drops only the unsynced bytes of the binlog. Other files are unaffected.
 * - `pika up` has no internal TLS. Fields that only Kubernetes reads are in the manifests, but have no effect.
 * - No seed triggers the balancing of leaders by load, which needs five minutes without a fault. The tests
 *   in test/operator/manager/leader-load cover that.
 */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { present } from "../../node/base/assert.ts";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { hasTransition } from "../../node/base/transitions.ts";
import { GAP_MARK_NAME } from "../../node/binlog/receipts/gap-mark.ts";
import { waitFor } from "../support/wait-for.ts";
import { checkApproximateCounts, listInexactTables } from "./checks/approximate-counts.ts";
import { Cache } from "./checks/cache.ts";
import { checkCalmErrands } from "./checks/calm-errands.ts";
import { CHECKS, findStaleCaches } from "./checks/checks.ts";
import type { Episode } from "./checks/episode.ts";
import { prepareErrand } from "./checks/errand-run.ts";
import { compareReplicas, type Ground, markMoment } from "./checks/final-checks.ts";
import { chooseFollowingTable, type FollowedRedis, followRedis } from "./checks/followed-redis.ts";
import { ForecastWatch } from "./checks/forecast-watch.ts";
import { describeErrors } from "./checks/history.ts";
import { checkLastWrites } from "./checks/last-writes.ts";
import { checkLeadersAtRest } from "./checks/leaders-at-rest.ts";
import { findMessageProblems, type Subscription } from "./checks/messages.ts";
import { checkNodeZones } from "./checks/node-zones.ts";
import { checkLinearizability } from "./checks/porcupine.ts";
import { UNDISTURBED } from "./checks/promises.ts";
import { Standby } from "./checks/standby.ts";
import { listHitByEdit, listStepErrors, promiseInStep, type StepFacts } from "./checks/step-promise.ts";
import { stopWorkers } from "./checks/stopped-workers.ts";
import { SeedVerdict, Stuck } from "./checks/verdict.ts";
import { ImpatientClients } from "./clients/impatient-clients.ts";
import { Load } from "./clients/load.ts";
import { readSequences } from "./clients/read-sequence.ts";
import { startSubscribers } from "./clients/subscribers.ts";
import { DIGITS, WORKLOADS } from "./clients/workloads.ts";
import { MemoryWatch } from "./cluster/memory-watch.ts";
import type { Equipment } from "./cluster/node-limits.ts";
import { StarvationWatch } from "./cluster/starvation.ts";
import { type Program, SwarmCluster } from "./cluster/swarm-cluster.ts";
import { WarmingWatch } from "./cluster/warming-watch.ts";
import type { Fault, Scene } from "./faults/fault.ts";
import { FAULTS } from "./faults/faults.ts";
import { Dice } from "./plan/dice.ts";
import { CACHE } from "./plan/fields.ts";
import { describeStep, type Plan, type Step } from "./plan/plan.ts";
import { applyEdit, clusterSettings, tableSettings } from "./plan/setup.ts";

const clock = new SystemClock({ keepsAlive: true });
/** The clients run this long before each fault. */
const LEAD_MS = 500;
/** A step's errand (a heavy write) is sent up to this long before the fault begins. */
const ERRAND_LEAD_MS = 200;
const PHASE_POLL_MS = 2;
/** The most problems that one check can report. They are spread into function arguments, whose number is limited. */
const MAX_PROBLEMS = 1000;
/** A step with no fault and no edit, in which only the clients run. */
const WARM_UP: Step = { fault: "edit", delayMs: 0, lengthMs: 0, table: "one", role: "leader", seed: 0 };

export interface SwarmOptions {
  readonly plan: Plan;
  readonly program: Program;
  readonly equipment?: Equipment;
  /** The path of the linearizability checker that `buildChecker` has built. */
  readonly checker: string;
  /** Whether to skip the remaining steps after the first violation. */
  readonly stopsEarly?: boolean;
  /** The timeout of each wait for the cluster. */
  readonly patienceMs: number;
}

export class SwarmRun {
  readonly cluster: SwarmCluster;
  readonly verdict: SeedVerdict;
  readonly #options: SwarmOptions;
  readonly #plan: Plan;
  readonly #load: Load;
  readonly #starvation = new StarvationWatch();
  readonly #memory = new MemoryWatch();
  readonly #forecasts = new ForecastWatch();
  readonly #warming = new WarmingWatch();
  readonly #writtenMs = new Map<number, number>();
  /** The numbers that each sequence held at the end of the previous step, by the sequence's key. */
  #contents = new Map<string, readonly number[]>();
  #standby: Standby | undefined;
  #cache: Cache | undefined;
  #subscriptions: readonly Subscription[] = [];

  constructor(options: SwarmOptions) {
    this.#options = options;
    this.#plan = options.plan;
    this.verdict = new SeedVerdict(options.patienceMs, (line) => process.stderr.write(line));
    this.cluster = new SwarmCluster(options.program, { ...options.plan, equipment: options.equipment ?? {} });
    this.#load = new Load(options.plan, () => this.cluster.setup);
  }

  async run(): Promise<void> {
    const { steps, restore, calmErrands } = this.#plan;
    try {
      const ground = { plan: this.#plan, cluster: this.cluster, verdict: this.verdict };
      await this.#start(ground);
      let finishRestore: (() => Promise<void>) | undefined;
      const followed = await this.#followRedis(ground);
      for (const [index, step] of [WARM_UP, ...steps].entries()) {
        this.verdict.stage = index === 0 ? "warm-up" : `step ${index}, ${step.fault}`;
        if (index > 0) this.verdict.print(`step ${index}: ${describeStep(step)}`);
        await this.#runStep(step);
        if (this.#isOver) return;
        await followed?.watch();
        if (index === 0) await this.#startStandby(ground);
        await this.#standby?.watch();
        if (restore?.beforeStep === index) finishRestore = await markMoment(ground, restore, new Map(this.#contents));
      }
      await followed?.finish();
      if (this.#plan.hasRest) await this.#runLastStep();
      await this.#standby?.finish(this.#contents);
      await checkApproximateCounts(ground);
      await compareReplicas(ground);
      await checkNodeZones(ground);
      if (calmErrands) await checkCalmErrands(ground, calmErrands);
      await finishRestore?.();
      if (restore) await checkLastWrites(ground, this.#load, restore);
    } catch (error) {
      if (!(error instanceof Stuck)) this.verdict.fail("test", (error as Error).stack ?? `${error}`);
    } finally {
      this.verdict.print(`the nodes accepted at least ${this.#warming.acceptedCount} warmed records`);
    }
  }

  get #isOver(): boolean {
    return this.#options.stopsEarly === true && this.verdict.violations.length > 0;
  }

  get #tables(): string[] {
    return Object.keys(this.#plan.setup.tables);
  }

  async #start(ground: Ground): Promise<void> {
    const { cluster } = this;
    const { cache, setup, sequences } = this.#plan;
    if (cache) {
      cluster.otherTables = { [CACHE.table]: cache };
      this.#cache = new Cache(ground, cache);
    }
    await cluster.start();
    await this.verdict.demand("start", async () =>
      cluster.record?.phase === "ready" ? cluster.listUnrest() : ["pika up is not ready"],
    );
    this.verdict.print("the cluster is ready");
    cluster.trustCertificate();
    const listProcesses = () => cluster.record?.children ?? [];
    const { memoryBytes } = clusterSettings(setup);
    if (memoryBytes !== undefined) this.#memory.start(memoryBytes, listProcesses);
    this.#starvation.start(listProcesses);
    this.#forecasts.start(cluster);
    this.#subscriptions = startSubscribers(sequences, () => cluster.setup);
    this.#load.pause(this.#tables);
    this.#load.start();
  }

  /** Starts `pika import --follow` from a Redis, if the plan has a suitable table. */
  async #followRedis(ground: Ground): Promise<FollowedRedis | undefined> {
    const { path } = this.#options.program;
    const table = chooseFollowingTable(this.#plan);
    if (table === undefined) return undefined;
    return await followRedis(ground, table, path);
  }

  /** Creates the plan's standby table, if it has one. */
  async #startStandby(ground: Ground): Promise<void> {
    const { path } = this.#options.program;
    if (this.#plan.standby === undefined) return;
    this.#standby = new Standby(ground, this.#plan.standby, path);
    await this.#standby.start();
  }

  /** Runs an extra step without a fault, which checks that the leaders stop changing while the clients run. */
  async #runLastStep(): Promise<void> {
    this.verdict.stage = "rest";
    await this.#runStep(WARM_UP, { promise: () => UNDISTURBED, begin: checkLeadersAtRest });
  }

  async #runStep(step: Step, fault: Fault = FAULTS[step.fault]): Promise<void> {
    const { cluster } = this;
    const [load, setup] = [this.#load, cluster.setup];
    const [hit, damaged] = [listHitByEdit(setup, step.edit), [] as string[]];
    const [startMs, startTime] = [clock.monotonicMs(), new Date().toISOString()];
    this.#starvation.take();
    load.isCalm = fault.needsCalm === true;
    load.resume();
    if (!load.isCalm) void this.#cache?.overfill();
    await this.verdict.demand("service", () => load.listUnserved(startMs));
    await delay(clock, LEAD_MS);
    const { scene, onVictim } = await this.#setScene(step, { hit, damaged });
    const topology = await waitFor(() => cluster.manager.topology(), { timeoutMs: this.#options.patienceMs });
    const facts: StepFacts = {
      step,
      setup,
      onVictim,
      isStarved: false,
      hasReceipts: hasTransition(topology, "receipts"),
    };
    const errand = step.errand && (await prepareErrand(scene));
    const hasCounters = step !== WARM_UP && !fault.emptiesTable;
    const impatient = hasCounters ? new ImpatientClients(scene) : undefined;
    await impatient?.start();
    const applying = step.edit && cluster.apply(applyEdit(setup, step.edit));
    if (applying) await this.#awaitPhase(step, applying);
    errand?.send();
    if (errand) await delay(clock, scene.dice.between(0, ERRAND_LEAD_MS));
    const withGap = this.#listNodesWithGap();
    await fault.begin(scene);
    const arrivals = step.edit ? this.#listArrivals(scene.victim) : [];
    await this.#standby?.disturb(scene);
    await delay(clock, step.lengthMs);
    onVictim.push(...(await arrivals));
    const serving = this.#tables.filter((table) => promiseInStep(table, facts).mustServe);
    const faultMs = clock.monotonicMs();
    await this.verdict.expect("service during the fault", () =>
      load.listUnserved(faultMs, (table, node) => serving.includes(table) && !hit.includes(`node-${node}`)),
    );
    cluster.heal();
    await fault.end?.(scene);
    await this.#finishApply(step, await applying);
    await this.#settle();
    // A gap hides a write's outcome if its node restarts, or if the snapshot follows the write, as when an edit moves replicas.
    const hasReceiptGap =
      withGap.some((node) => hit.includes(node)) || (step.edit !== undefined && this.#listNodesWithGap().length > 0);
    const inexact = await listInexactTables(cluster.setup);
    if (inexact.length > 0) this.verdict.print(`  blind writes in ${inexact.join(", ")}`);
    const { counters = [], operations = [] } = (await impatient?.finish()) ?? {};
    load.operations.push(...operations);
    const lostJobs = await stopWorkers(scene);

    const starved = this.#starvation
      .take()
      .filter(({ name }) => !hit.includes(name) && [...cluster.nodes, ...cluster.managers].includes(name));
    const finalFacts = { ...facts, isStarved: starved.length > 0 };
    if (!finalFacts.isStarved) this.verdict.fail("lost job", ...lostJobs);
    const exits = (cluster.record?.exits ?? []).filter(({ at }) => at >= startTime);
    const promises = new Map(this.#tables.map((table) => [table, promiseInStep(table, finalFacts)]));
    const starvedMs = Math.min(...starved.map(({ sinceMs }) => sinceMs));
    const [{ outages, replicated }, extraErrors] = [scene, listStepErrors(step)];
    await errand?.check(present(promises.get(step.table), step.table), { hit, isStarved: finalFacts.isStarved });
    await this.#cache?.check();
    const memoryShares = this.#memory.take();
    await this.#check({
      startMs,
      starvedMs,
      promises,
      hit,
      outages,
      errand: errand?.operation,
      hasReceiptGap,
      replicated,
      damaged,
      exits,
      extraErrors,
      memoryShares,
      warmingMismatches: await this.#warming.take(cluster),
      counters,
    });
    this.verdict.fail("forecast", ...this.#forecasts.take());
    if (starved.length > 0)
      this.verdict.print(
        `  the machine starved ${starved.map(({ name }) => name).join(", ")} from ${(starvedMs / 1000).toFixed(1)} s on`,
      );
  }

  /** Lists the nodes whose logs may lack a receipt of the last minute. */
  #listNodesWithGap(): string[] {
    const { cluster } = this;
    return cluster.nodes.filter((node) => existsSync(join(cluster.disk(node).path, "binlog", GAP_MARK_NAME)));
  }

  /**
   * Waits for the point during an edit at which the fault should begin. With `afterChanges`, this polls the table's assignment,
   * because a phase of a reconfiguration can last only milliseconds and a fixed delay would miss it.
   */
  async #awaitPhase({ table, delayMs, afterChanges }: Step, applying: Promise<unknown>): Promise<void> {
    if (afterChanges === undefined) return await delay(clock, delayMs);
    const { name } = tableSettings(this.cluster.setup, table);
    const seen = new Set<string>();
    const applied = applying.then(() => true);
    do {
      const assignment = await this.cluster.readAssignment(name).catch(() => undefined);
      if (assignment !== undefined) seen.add(assignment);
    } while (seen.size <= afterChanges && !(await Promise.race([applied, delay(clock, PHASE_POLL_MS)])));
  }

  /**
   * Lists the tables that have a replica on the victim now. An edit of one table can make the manager move other tables there.
   * Returns none if the fault keeps the managers from answering.
   */
  async #listArrivals(victim: string): Promise<string[]> {
    const { cluster } = this;
    const holders = await cluster.findHolders().catch(() => undefined);
    return this.#tables.filter((table) => holders?.get(tableSettings(cluster.setup, table).name)?.all.includes(victim));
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
      cluster,
      load: this.#load,
      step,
      dice,
      victim,
      others: dice.shuffle(cluster.nodes.filter((node) => node !== victim)),
      hit: (...processes) => {
        hit.push(...processes);
        this.verdict.print(`  hits ${processes.join(", ")}`);
      },
      outages: [],
      replicated: new Set(),
      damage: (node) => damaged.push(node),
      forget: (table) => {
        this.#noteWrites(this.#load.operations);
        this.#load.forget(table);
        for (const sequence of this.#plan.sequences) if (sequence.table === table) this.#contents.delete(sequence.key);
      },
      wait: (lengthMs) => delay(clock, lengthMs),
      expect: (what, listProblems) => this.verdict.expect(what, listProblems),
      fail: (what, problem) => this.verdict.fail(what, problem),
      note: (text) => this.verdict.print(`  ${text}`),
    };
    return {
      scene,
      onVictim: this.#tables.filter((table) => holdersOf(table).all.includes(victim)),
    };
  }

  /**
   * Applies the manifests again if the step's fault made `pika apply` or `pika up` fail, as a user would. Both commands may
   * report a blocker or give up while a node is down. In a step without a fault, a failed apply is a violation.
   */
  async #finishApply(
    step: Step,
    result: { readonly code: number; readonly stderr: string } | undefined,
  ): Promise<void> {
    const { cluster } = this;
    if ((result?.code ?? 0) === 0 && cluster.record?.phase !== "failed") return;
    if (step.fault === "edit")
      return this.verdict.fail("apply", `pika apply exits with ${result?.code}: ${result?.stderr}`);
    await this.verdict.demand("healing", () => cluster.listUnrest());
    const { code, stderr } = await cluster.apply(cluster.setup);
    if (code !== 0) this.verdict.fail("apply", `pika apply exits with ${code}: ${stderr}`);
  }

  /** Waits until the cluster has healed and serves every client, and then pauses the clients. */
  async #settle(): Promise<void> {
    const { cluster } = this;
    const listUnrest = async () =>
      cluster.record?.phase === "ready"
        ? cluster.listUnrest()
        : [`pika up: ${cluster.record?.progress || cluster.record?.message}`];
    await this.verdict.demand("healing", listUnrest);
    const healedMs = clock.monotonicMs();
    await this.verdict.demand("service", () => this.#load.listUnserved(healedMs));
    this.#load.pause(this.#tables);
    await this.verdict.demand("reply", () => this.#load.listBusy());
    await this.verdict.demand("healing", listUnrest);
  }

  #noteWrites(operations: Episode["operations"]): void {
    for (const { kind, value, endedMs } of operations) if (kind === "write") this.#writtenMs.set(value, endedMs);
  }

  async #check(facts: Omit<Episode, "operations" | "writtenMs" | "sequences" | "saved">): Promise<void> {
    const operations = this.#load.operations.splice(0);
    this.#noteWrites(operations);
    const seconds = ((operations.at(-1)?.endedMs ?? 0) - facts.startMs) / 1000;
    const before = this.#contents;
    const after = await readSequences(this.#plan.sequences, this.cluster.setup, this.verdict);
    this.#contents = new Map(after);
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
    for (const [name, check] of Object.entries(CHECKS))
      this.verdict.fail(name, ...check(episode).slice(0, MAX_PROBLEMS));
    const { checkedCount, problems } = await checkLinearizability(this.#options.checker, episode);
    this.verdict.fail("linearizability", ...problems);
    await this.verdict.expect("right messages", () => findMessageProblems(this.#subscriptions, episode));
    await this.verdict.expect("invalidation", () => findStaleCaches(this.#load.listCached(), after));
    const errors = describeErrors(operations.filter(({ error }) => error !== undefined));
    const findings = [
      `${operations.length} operations, ${Math.round(operations.length / seconds)} a second`,
      `errors: ${errors}`,
      `${episode.saved.size} numbers in lost-writes`,
      `${checkedCount - problems.length} histories are linearizable`,
      ...(facts.memoryShares.size > 0
        ? [`memory: ${Math.round(100 * Math.max(...facts.memoryShares.values()))} %`]
        : []),
    ];
    this.verdict.print(`  ${findings.join("; ")}`);
  }
}
