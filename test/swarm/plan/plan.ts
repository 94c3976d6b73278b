/** Draws everything that a seed does. Pure: the same seed and the same forced choices give the same plan. */

import { isDeepStrictEqual } from "node:util";
import { present } from "../../../node/base/assert.ts";
import { declaredModeOf } from "../../../operator/api/v1alpha1/table/consistency.ts";
import { needsManagedFailover } from "../checks/promises.ts";
import { BULK_WORKLOADS } from "../clients/bulk-workloads.ts";
import { CONNECTION_KINDS, type ConnectionKindName } from "../clients/connection-kinds.ts";
import { ERRANDS, type ErrandName, type ErrandPlace } from "../clients/errands.ts";
import { WORKLOADS, type WorkloadName } from "../clients/workloads.ts";
import type { Fault } from "../faults/fault.ts";
import { FAULTS, type FaultName } from "../faults/faults.ts";
import { Dice } from "./dice.ts";
import { type CalmErrands, drawCalmErrands, ERRAND_KEY, listErrandSizes } from "./errand-plan.ts";
import { type DrawnFault, drawFaults } from "./fault-plan.ts";
import { CLUSTER_FIELDS, DATABASES, drawCache, drawRestore, KEY_LETTERS, TABLE_FIELDS } from "./fields.ts";
import { ANY, type Forced, NOTHING_FORCED } from "./forced.ts";
import {
  allTableSettings,
  applyEdit,
  CLUSTER,
  clusterSettings,
  type Edit,
  isValid,
  LOCAL_USER,
  type Setup,
  type Spec,
  specOf,
  tableSettings,
  valueAt,
  withField,
  withSpec,
} from "./setup.ts";
import { drawStandby, type StandbyPlan } from "./standby-plan.ts";

/** A list of unique numbers that clients append to. The workload decides which Redis data types and commands store it. */
export interface Sequence {
  /** The name of the PikaTable. */
  readonly table: string;
  readonly workload: WorkloadName;
  /** The sequence's main key. Its other keys have this key as a prefix, or share its hash tag. */
  readonly key: string;
  readonly database: number;
  /** Whether the workload may use keys in several slots. True if the table is `Together` and forwards commands in every step. */
  readonly spansSlots: boolean;
  /** Whether the sequence's clients pipeline their operations, with only short pauses. */
  readonly isBusy?: true;
}

export interface ClientPlan {
  /** An index into `Plan.sequences`. */
  readonly sequence: number;
  readonly node: number;
  readonly kinds: readonly ConnectionKindName[];
  readonly role: "writer" | "reader" | "both";
  /** Set for a busy client, which pipelines up to `depth` operations. */
  readonly pace?: { readonly depth: number; readonly longestPauseMs: number };
}

export interface Step {
  readonly fault: FaultName;
  /** A change of the manifests. It is applied `delayMs` before the fault begins, and may still be in progress then. */
  readonly edit?: Edit;
  readonly delayMs: number;
  /**
   * If set, the fault begins as soon as the edit has changed the table's slot assignment this many times,
   * instead of after `delayMs`.
   */
  readonly afterChanges?: number;
  /** A heavy write to `table` that is sent just before the fault begins. */
  readonly errand?: { readonly name: ErrandName; readonly place: ErrandPlace };
  /** The fault lasts at least this long. */
  readonly lengthMs: number;
  /** The fault's first victim is a node that has `role` in this table. */
  readonly table: string;
  readonly role: "leader" | "follower";
  /** Seeds the random choices that the fault makes while it runs. */
  readonly seed: number;
}

export interface RestorePlan {
  /** The index of the step before which the restore point is taken. The restore itself runs after the last step. */
  readonly beforeStep: number;
  /** True if some step skews a clock. A restore to a time may then be refused, and is retried with `clock: Store`. */
  readonly mayBeRefused: boolean;
  readonly source: string;
  /** The spec of the new table that receives the restore. */
  readonly spec: Spec;
}

export interface Plan {
  readonly seed: number;
  readonly setup: Setup;
  readonly sequences: readonly Sequence[];
  readonly clients: readonly ClientPlan[];
  readonly steps: readonly Step[];
  readonly restore?: RestorePlan;
  readonly standby?: StandbyPlan;
  /** The spec of an extra table with an eviction policy. */
  readonly cache?: Spec;
  /** Whether the run ends with a long, fault-free step that checks that the leaders stop changing. */
  readonly hasRest: boolean;
  /** Heavy writes that run without a fault at the end of a seed. Only seeds without a restore have them. */
  readonly calmErrands?: CalmErrands;
}

export const RESTORED_TABLE = "restored";
const TABLES = ["one", "two", "three"] as const;
const SEQUENCES_PER_TABLE = 5;
/**
 * These workloads keep state in their connection, so the code path that they take depends on the table and the node. Every table
 * therefore gets two of the three.
 */
const STATEFUL_WORKLOADS: readonly WorkloadName[] = ["watch", "half-closed", "queue"];
/** The probability that a step also edits the manifests, if its fault has `overlapsEdits`. */
const EDIT_SHARE = 0.5;
/** The probability that the first table is a replicated one in the default mode or asynchronous, and the second has another mode. */
const CONTRAST_SHARE = 0.8;
/** The probability that such a first table has the default mode. */
const DEFAULT_MODE_SHARE = 0.7;
const MODE_FIELDS = ["consistency", "replication"];
/** The probability that a step targets a leader of one of the tables that `Fault.prefers` selects. */
const AIM_SHARE = 0.85;
/** The fields whose edits the managers carry out in several phases. The mode's fields are repeated to make them more likely. */
const RECONFIGURATIONS = [...MODE_FIELDS, ...MODE_FIELDS, "replicas", "leaders", "placement.nodes"];
const ERRAND_SHARE = 0.6;
const CACHE_SHARE = 0.3;
const REST_SHARE = 0.25;
const ATTEMPTS = 1000;
const ATTEMPTS_FOR_FAULTS = 50;

/** @throws Error if the forced choices exclude each other. */
export function drawPlan(seed: number, forced: Forced = NOTHING_FORCED): Plan {
  const dice = new Dice(seed);
  // Draw the faults before the setup, so that faults that need a special setup are as frequent as the others.
  let faults = forced.faults.map((name): DrawnFault => ({ name }));
  return untilDrawn("a plan", (attempt) => {
    // Some combinations of faults fit no setup, so draw new faults after every ATTEMPTS_FOR_FAULTS failed attempts.
    if (forced.faults.length === 0 && attempt % ATTEMPTS_FOR_FAULTS === 0) faults = drawFaults(dice, seed);
    const needed = faults.map(({ name }) => (FAULTS[name] as Fault).clusterValues);
    const setup = drawSetup(dice, { ...forced, cluster: Object.assign({}, ...needed, forced.cluster) });
    const steps = setup && drawSteps(dice, setup, { ...forced, faults });
    if (!setup || !steps || !forced.workloads.every((workload) => canRun(workload, setup))) return undefined;
    if (forced.kinds.includes("local-reads") && !hasLocalUser(setup, TABLES[0])) return undefined;
    // The standby uses a separate random generator, so that the rest of the plan is the same with and without a standby.
    const wantsStandby = forced.hasStandby || seed % 2 === 0;
    const standby = wantsStandby ? drawStandby(new Dice(seed), setupsOf({ setup, steps }), steps) : undefined;
    if (forced.hasStandby && !standby) return undefined;
    const sequences = drawSequences(dice, setupsOf({ setup, steps }), forced);
    const restore = drawRestorePlan(dice, setup, steps);
    const withErrands = addErrands(dice, { setup, steps, sequences }, forced);
    if (withErrands.filter(({ errand }) => errand).length < forced.errands.length) return undefined;
    const hasCache = dice.chance(CACHE_SHARE) || forced.hasCache;
    return {
      seed,
      setup,
      sequences,
      clients: drawClients(dice, { setup, steps, sequences }, forced),
      steps: withErrands,
      hasRest: dice.chance(REST_SHARE) || forced.hasRest,
      ...(hasCache && { cache: drawCache(dice) }),
      ...(restore ? { restore } : { calmErrands: drawCalmErrands(dice, setup) }),
      ...(standby && { standby }),
    };
  });
}

/** Returns the initial setup, followed by the setup after each step's edit. */
export function setupsOf({ setup, steps }: Pick<Plan, "setup" | "steps">): Setup[] {
  const setups = [setup];
  for (const { edit } of steps) setups.push(applyEdit(setups.at(-1) ?? setup, edit));
  return setups;
}

/**
 * An inclusive range of a run's stages. Stage 0 is the warm-up, stage n is step n, and any number after the last step stands
 * for the final checks.
 */
export type Stages = readonly [first: number, last: number];

/** Shortens the plan to the warm-up and the given stages. The initial setup then includes the edits of the skipped steps. */
export function keepStages(plan: Plan, [first, last]: Stages): Plan {
  const { restore, calmErrands, standby: _, ...rest } = plan;
  const skippedCount = Math.min(Math.max(0, first - 1), plan.steps.length);
  const steps = plan.steps.slice(skippedCount, last);
  const ending = {
    ...(restore && { restore: { ...restore, beforeStep: Math.max(0, restore.beforeStep - skippedCount) } }),
    ...(calmErrands && { calmErrands }),
  };
  const setup = present(setupsOf(plan)[skippedCount], "a setup");
  return { ...rest, setup, steps, hasRest: false, ...(last > plan.steps.length && ending) };
}

function untilDrawn<T>(what: string, draw: (attempt: number) => T | undefined): T {
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const drawn = draw(attempt);
    if (drawn !== undefined) return drawn;
  }
  throw new Error(`cannot draw ${what}: the forced choices exclude each other`);
}

/**
 * Draws a spec for `table`, or for the cluster, and adds it to the setup. Returns undefined if no attempt gives a valid setup.
 * @param values fixes fields by their path. An undefined value keeps its field unset.
 */
function addSpec(
  dice: Dice,
  setup: Setup,
  { table, values = {} }: { readonly table?: string; readonly values?: Spec },
): Setup | undefined {
  const tables = allTableSettings(setup).map(({ name }) => name);
  for (let attempt = 0; attempt < 50; attempt++) {
    const diceOf = dice.fork();
    let spec: Spec = {};
    for (const { path, share, draw } of table === undefined ? CLUSTER_FIELDS : TABLE_FIELDS) {
      const own = diceOf(path);
      const isDrawn = own.chance(share) || values[path] === ANY;
      const drawn = isDrawn ? draw(own, { name: table ?? CLUSTER, spec, tables }) : undefined;
      spec = withField(spec, path, path in values && values[path] !== ANY ? values[path] : drawn);
    }
    const added = withSpec(setup, table, spec);
    if (isValid(added)) return added;
  }
  return undefined;
}

/** Draws the fields that give the first two tables different modes. */
function drawContrast(dice: Dice): Spec[] {
  const plain = { consistency: undefined, replication: undefined, minInSyncReplicas: undefined };
  const [asynchronous, consistent] = [{ ...plain, replication: "Asynchronous" }, { consistency: "Consistent" }];
  const replicas = dice.pick([2, 2, 3]);
  if (!dice.chance(DEFAULT_MODE_SHARE)) return [{ ...asynchronous, replicas }, consistent];
  return [{ ...plain, replicas }, dice.pick<Spec>([asynchronous, consistent, consistent])];
}

function drawSetup(dice: Dice, forced: Forced): Setup | undefined {
  let setup = addSpec(dice, { cluster: {}, tables: {} }, { values: forced.cluster });
  const hasContrast = Object.keys(forced.table).length === 0 && dice.chance(CONTRAST_SHARE);
  const values = hasContrast ? drawContrast(dice) : [forced.table];
  for (const [index, table] of TABLES.slice(0, dice.between(2, TABLES.length)).entries())
    setup &&= addSpec(dice, setup, { table, values: values[index] ?? {} });
  // A table with approximate counts skips the read before a write only if its keys do not all fit in the cache. Use a small cache
  // to reach that path.
  const hasApproximate = setup && allTableSettings(setup).some(({ isApproximate }) => isApproximate);
  return setup && hasApproximate ? applyEdit(setup, { path: "nodes.config.cacheBytes", value: "4Mi" }) : setup;
}

function drawTarget(dice: Dice, setup: Setup, { name, interrupts }: DrawnFault): Pick<Step, "table" | "role"> {
  const prefers = interrupts ? needsManagedFailover : (FAULTS[name] as Fault).prefers;
  const tables = Object.keys(setup.tables);
  const preferred = tables.filter((table) => prefers?.(tableSettings(setup, table)));
  if (preferred.length > 0 && dice.chance(AIM_SHARE)) return { table: dice.pick(preferred), role: "leader" };
  return { table: dice.pick(tables), role: dice.chance(0.75) ? "leader" : "follower" };
}

function drawSteps(
  dice: Dice,
  first: Setup,
  forced: Omit<Forced, "faults"> & { readonly faults: readonly DrawnFault[] },
): Step[] | undefined {
  const steps: Step[] = [];
  const isForced = Object.keys(forced.table).length + forced.edits.length > 0;
  let setup = first;
  for (const [index, drawn] of forced.faults.entries()) {
    const { name, interrupts } = drawn;
    const fault: Fault = FAULTS[name];
    const path = forced.edits[index] ?? (interrupts && dice.pick(RECONFIGURATIONS));
    const hasEdit = name === "edit" || path !== undefined || (fault.overlapsEdits === true && dice.chance(EDIT_SHARE));
    const { table, role } = { ...drawTarget(dice, setup, drawn), ...(isForced && { table: TABLES[0] }) };
    // Only a step without a fault gets a random edit of the cluster. Such an edit can restart a node, which is
    // like a second fault.
    const isOfCluster =
      path === undefined ? name === "edit" && dice.chance(0.5) : !TABLE_FIELDS.some((field) => field.path === path);
    const edit = hasEdit ? drawEdit(dice, setup, { table: isOfCluster ? undefined : table, path }) : undefined;
    if (hasEdit && edit === undefined) return undefined;
    setup = applyEdit(setup, edit);
    if (fault.isPossible?.(setup, table) === false) return undefined;
    steps.push({
      fault: name,
      ...(edit && { edit }),
      delayMs: dice.between(0, 2000),
      ...(RECONFIGURATIONS.includes(path ?? "") && { afterChanges: dice.pick([1, 1, 1, 1, 2, 3]) }),
      lengthMs: dice.between(500, 3000),
      table,
      role,
      seed: dice.nextUint32(),
    });
  }
  return steps;
}

function drawEdit(
  dice: Dice,
  setup: Setup,
  { table, path: forcedPath }: { readonly table: string | undefined; readonly path: string | undefined },
): Edit | undefined {
  const editable = (table === undefined ? CLUSTER_FIELDS : TABLE_FIELDS).filter(
    ({ path, edits }) => edits !== 0 && path === (forcedPath ?? path),
  );
  const fields = new Map(editable.map((field) => [field.path, field]));
  const spec = specOf(setup, table);
  const context = { name: table ?? CLUSTER, spec, tables: allTableSettings(setup).map(({ name }) => name) };
  for (let attempt = 0; attempt < 30 && fields.size > 0; attempt++) {
    const path = dice.pickWeighted([...fields.keys()], (one) => fields.get(one)?.edits ?? 1);
    const { share, draw } = present(fields.get(path), path);
    const value = share < 1 && dice.chance(0.2) ? undefined : draw(dice, context);
    const edit = { ...(table !== undefined && { table }), path, ...(value !== undefined && { value }) };
    if (isDeepStrictEqual(value, valueAt(spec, path)) || !isValid(applyEdit(setup, edit))) continue;
    if (path === "leaders" && spec.consistency === "Consistent") continue;
    const editedSpec = specOf(applyEdit(setup, edit), table);
    if (MODE_FIELDS.includes(path) && declaredModeOf(editedSpec) === declaredModeOf(spec)) continue;
    return edit;
  }
  return undefined;
}

/** Adds errands (heavy writes) to some of the steps. Each errand runs at most once in a seed, because the disks are small. */
function addErrands(dice: Dice, plan: Pick<Plan, "setup" | "steps" | "sequences">, forced: Forced): Step[] {
  const isForced = forced.errands.length > 0;
  const names = isForced ? [...forced.errands] : dice.shuffle(Object.keys(ERRANDS) as ErrandName[]);
  const sizes = listErrandSizes(plan.setup);
  return plan.steps.map((step) => {
    const fault: Fault = FAULTS[step.fault];
    const mayRedirect = setupsOf(plan).some((setup) => tableSettings(setup, step.table).isRedirecting);
    const overlaps = step.fault === "edit" || fault.overlapsEdits || fault.overlapsErrands;
    // A step with `afterChanges` gets no errand, because sending one would delay the fault past the phase that it targets.
    const isPossible = overlaps && !mayRedirect && (isForced || !step.afterChanges);
    const name = isPossible && (isForced || dice.chance(ERRAND_SHARE)) ? names.shift() : undefined;
    if (name === undefined) return step;
    const spansSlots = plan.sequences.some((one) => one.table === step.table && one.spansSlots);
    const { isApproximate } = tableSettings(plan.setup, step.table);
    const place = { key: ERRAND_KEY, spansSlots, sizeBytes: dice.pick(sizes), ...(isApproximate && { isApproximate }) };
    return { ...step, errand: { name, place } };
  });
}

function canRun(workload: WorkloadName, setup: Setup): boolean {
  return !WORKLOADS[workload].needsMemory || clusterSettings(setup).memoryBytes === undefined;
}

/**
 * Draws the sequences of every table. Workloads are taken from a shuffled list without repeats, so a seed uses about half of
 * them. Bulk workloads are drawn less often, because they are the most expensive.
 */
function drawSequences(dice: Dice, setups: readonly Setup[], forced: Forced): Sequence[] {
  const first = present(setups[0], "a setup");
  const possible = (Object.keys(WORKLOADS) as WorkloadName[]).filter((workload) => canRun(workload, first));
  const deck = dice
    .shuffle(possible)
    .filter((name) => !STATEFUL_WORKLOADS.includes(name))
    .filter((name) => !(name in BULK_WORKLOADS) || dice.chance(0.4));
  const workloads = forced.workloads.length > 0 ? forced.workloads : deck;
  let dealtCount = 0;
  const light = (forced.workloads.length > 0 ? workloads : possible).filter((name) => WORKLOADS[name].isLight);
  return Object.keys(first.tables).flatMap((table) => {
    const all = setups.map((setup) => tableSettings(setup, table));
    const spansSlots = all.every(({ isTogether, isRedirecting }) => isTogether && !isRedirecting);
    const mayRedirect = all.some(({ isRedirecting }) => isRedirecting);
    const stateful = forced.workloads.length > 0 ? [] : dice.shuffle(STATEFUL_WORKLOADS).slice(1);
    return Array.from({ length: SEQUENCES_PER_TABLE + Math.min(1, light.length) }, (_, index) => {
      const isBusy = index === SEQUENCES_PER_TABLE;
      const workload = isBusy
        ? dice.pick(light)
        : present(stateful[index] ?? workloads[dealtCount++ % workloads.length], "a workload");
      const key = `${dice.pick(KEY_LETTERS)}:{${table}-${workload}-${index}}`;
      return {
        table,
        workload,
        key,
        database: mayRedirect ? 0 : dice.pick(DATABASES),
        spansSlots,
        ...(isBusy && { isBusy }),
      };
    });
  });
}

function hasLocalUser(setup: Setup, table: string): boolean {
  const users = (specOf(setup, table).users ?? []) as readonly Spec[];
  return users.some(({ name }) => name === LOCAL_USER);
}

/**
 * Draws the clients. Each sequence gets two clients that both write and read, and sometimes a third client. Each connection kind
 * that the seed enables is given to exactly one of the first two.
 */
function drawClients(dice: Dice, plan: Pick<Plan, "setup" | "steps" | "sequences">, forced: Forced): ClientPlan[] {
  const enabled = dice.subset(Object.keys(CONNECTION_KINDS) as ConnectionKindName[], 4);
  const setups = setupsOf(plan);
  // Drop `local-reads` if the table never has LOCAL_USER. It would then only exempt the client's reads from the staleness checks.
  const isUseful = (kind: ConnectionKindName, table: string) =>
    kind !== "local-reads" || setups.some((setup) => hasLocalUser(setup, table));
  return plan.sequences.flatMap(({ table, isBusy }, sequence) => {
    const owners = enabled.map(() => dice.nextBelow(2));
    const drawKinds = (index: number) =>
      enabled.filter((_, at) => (index < 2 ? owners[at] === index : dice.chance(0.5)));
    return dice
      .shuffle([0, 1, 2, 3])
      .slice(0, isBusy ? 2 : dice.between(2, 3))
      .map((node, index) => ({
        sequence,
        node,
        kinds: [...new Set([...drawKinds(index), ...forced.kinds])].filter((kind) => isUseful(kind, table)),
        role: index < 2 ? "both" : dice.pick(["writer", "reader", "reader"]),
        ...(isBusy && { pace: { depth: dice.pick([16, 32, 64]), longestPauseMs: 200 } }),
      }));
  });
}

function drawRestorePlan(dice: Dice, first: Setup, steps: readonly Step[]): RestorePlan | undefined {
  const setups = setupsOf({ setup: first, steps });
  const last = setups.at(-1) ?? first;
  const backup = last.cluster.backup as Spec | undefined;
  if (backup === undefined) return undefined;
  const firstStep = 1 + steps.findLastIndex(({ fault }) => fault === "lose-archive");
  // If a step skews a clock, usually put the restore point right after that step.
  const clockStep = 1 + steps.findLastIndex(({ fault }) => fault === "clock" || fault === "all-clocks");
  const meetsClock = clockStep > firstStep && dice.chance(0.8);
  const beforeStep = meetsClock ? clockStep : dice.between(firstStep, steps.length);
  const listed = valueAt((setups[beforeStep] ?? first).cluster, "backup.tables") as string[] | undefined;
  const archived = Object.keys(first.tables).filter((one) => listed?.includes(tableSettings(first, one).name) ?? true);
  const source = dice.pick(archived);
  const restore = drawRestore(dice, tableSettings(first, source).name, { backup, hasWrongClock: clockStep > 0 });
  // The restored table must not redirect, because the check reads its keys on one connection and in their original databases.
  const values = { clientRouting: dice.pick(["Forward", "Standalone"]) };
  const added = untilDrawn("a table to restore into", () => addSpec(dice, last, { table: RESTORED_TABLE, values }));
  return { beforeStep, source, mayBeRefused: clockStep > 0, spec: { ...specOf(added, RESTORED_TABLE), restore } };
}

/** Formats the plan as text for the run's output. */
export function describePlan({
  seed,
  setup,
  sequences,
  clients,
  steps,
  restore,
  standby,
  cache,
  hasRest,
  calmErrands,
}: Plan): string {
  const show = (spec: Spec) => JSON.stringify({ ...spec, clusterRef: undefined }).replaceAll('"', "");
  const describeClient = ({ role, node, kinds, pace }: ClientPlan) =>
    [`${role}@${node}${pace ? `×${pace.depth}` : ""}`, ...kinds].join("+");
  return [
    `seed ${seed}`,
    `  cluster ${show(setup.cluster)}`,
    ...Object.entries(setup.tables).flatMap(([table, spec]) => [
      `  table ${table} ${show(spec)}`,
      ...sequences.flatMap(({ table: own, key, database }, index) => {
        const its = clients.filter(({ sequence }) => sequence === index).map(describeClient);
        return own === table ? `    ${key} in database ${database}: ${its.join(", ")}` : [];
      }),
    ]),
    ...(cache ? [`  cache ${show(cache)}`] : []),
    ...steps.map((step, index) => `  step ${index + 1}: ${describeStep(step)}`),
    ...(hasRest ? ["  rest"] : []),
    ...(calmErrands ? [`  errands of ${calmErrands.place.sizeBytes} bytes in ${show(calmErrands.spec)}`] : []),
    ...(restore ? [`  restore ${restore.source} as after step ${restore.beforeStep} ${show(restore.spec)}`] : []),
    ...(standby
      ? [`  standby of ${standby.source} ${show(standby.spec)}, promoted with ${show(standby.promote)}`]
      : []),
  ].join("\n");
}

export function describeStep({ fault, edit, errand, role, table, afterChanges }: Step): string {
  const change = edit && `${edit.table ?? "cluster"}.${edit.path} = ${JSON.stringify(edit.value) ?? "unset"}`;
  const beside = errand ? `, with ${errand.name} in ${table}` : "";
  if (fault === "edit") return `edit ${change}${beside}`;
  const when = afterChanges === undefined ? "during" : `in phase ${afterChanges} of`;
  return `${fault} (a ${role} of ${table})${change ? ` ${when} the edit ${change}` : ""}${beside}`;
}
