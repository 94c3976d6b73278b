/** The administrator starts, stops, repeats and finishes `pika import --follow`. */

import type { PikaProcess } from "../../support/processes/pika-process.ts";
import type { Dice } from "../../swarm/plan/dice.ts";
import { demandEqual, demandSuccess, findMissingConsent, type StartFacts, Violation } from "../invariants.ts";
import { DATABASES, databaseOf, isWorkKey, listSome, selectKeys } from "../keys.ts";
import { Route } from "../route.ts";
import { RIGHTS } from "../setup.ts";
import type { Job, Step, World } from "../world.ts";
import { canBe, drawRoute, drawSignal, formatFlags } from "./choices.ts";
import { hasReloadedKeys } from "./miscounts.ts";

interface Request extends Pick<Job, "route" | "stateFile" | "deletesExtra"> {
  readonly overwrites: boolean;
}

/** How long a stopping import waits to read the log positions of its target (docs/formats/import-state.md). */
const READING_MS = 5000;

// These functions match the two lines of the import's output that the manual tells the administrator to wait for.
const hasBegun = ({ output }: PikaProcess): boolean => /^full pass \d/m.test(output);
const isInSync = ({ output }: PikaProcess): boolean => /^in sync/m.test(output);

/** Returns the running imports that write to one of this route's target databases. */
function listRivals(world: World, route: Route): Job[] {
  const overlaps = (job: Job) =>
    job.route.databasesOf("target").some((one) => route.databasesOf("target").includes(one));
  return world.jobsAt("target", route.target.place).filter(overlaps);
}

/** Whether the target has a key that the source lacks. */
function lacksKeys(route: Route): boolean {
  const inSource = new Set(route.keysOf("source").map(route.nameInTarget));
  return route.keysOf("target").some((name) => route.isAtRest(name) && !inSource.has(name));
}

function observeStart(world: World, request: Request): StartFacts {
  const { route, stateFile } = request;
  const earlier = world.jobs.get(stateFile);
  const hasRival = listRivals(world, route).some((job) => route.keysOf("target").some(job.route.covers));
  const isWritten = RIGHTS[route.target.user].canWatch && route.hasSteadyWriter("target");
  const usedBy = hasRival ? "another import" : isWritten ? "an application" : undefined;
  const facts = { ...request, hasKeys: route.keysOf("target").length > 0, usedBy };
  if (earlier?.state !== "stopped") return facts;
  const { database, place } = earlier.route.source;
  const hasOtherSource = database !== route.source.database || (place !== route.source.place && lacksKeys(route));
  const wasUsedMeanwhile = route.target.place.writtenStep > earlier.stoppedStep;
  return { ...facts, resume: { hasOtherSource, wasUsedMeanwhile, hasReading: earlier.hasReading } };
}

/** Whether the manual promises that this import will start copying. */
function mustBegin(world: World, { route, stateFile, deletesExtra, overwrites }: Request): boolean {
  const { place } = route.target;
  const earlier = world.jobs.get(stateFile);
  if (!route.isSound || world.jobsAt("target", place).length > 0 || (place.writer && !overwrites)) return false;
  const isEmpty = place.writer === undefined && place.listed.filter(route.covers).every(isWorkKey);
  const hasSource = route.keysOf("source").length > 0;
  if (earlier === undefined) return isEmpty || (deletesExtra && hasSource);
  const { source } = earlier.route;
  const isSameSource = source.place === route.source.place && source.database === route.source.database;
  const isUntouched = place.touchedStep <= earlier.stoppedStep && earlier.foreign.size === 0;
  return earlier.state === "stopped" && isSameSource && isUntouched && hasSource;
}

async function begin(world: World, dice: Dice, request: Request): Promise<void> {
  const { route, stateFile, deletesExtra, overwrites } = request;
  const { place } = route.target;
  const [isDryRun, isCutShort] = [dice.chance(0.05), dice.chance(0.12)];
  const [source, target] = await route.admit();
  const flags = formatFlags({
    "delete-extra": deletesExtra,
    overwrite: overwrites && target,
    "dry-run": isDryRun,
    patience: !route.isSound && 2,
  });
  const isResumed = world.jobs.has(stateFile);
  const isPromised = mustBegin(world, request) && !(isResumed && route.isWhole && (await hasReloadedKeys(place)));
  const process = world.start(`pika import --follow ${source} ${target} --state-file ${stateFile} ${flags}`);
  await world.watch(process, () => hasBegun(process));
  if (process.hasEnded) await process.ended();
  if (!hasBegun(process)) {
    const code = await world.end(process);
    if (code === 0 && !isDryRun) throw new Violation("complete", "the import has ended with 0 before it copied");
    if (isPromised) demandSuccess(code);
    return;
  }
  const missing = isDryRun ? "this is a dry run" : findMissingConsent(observeStart(world, request));
  if (missing !== undefined || !isCutShort) await world.watch(process, () => isInSync(process));
  if (missing !== undefined) {
    const before = place.keysIn();
    await place.audit();
    const deleted = listSome([...new Set(before).difference(new Set(place.listed))]);
    throw new Violation("consent", `the import began although ${missing}. Deleted keys: ${deleted}`);
  }
  const rivals = listRivals(world, route);
  const familiesAt = (side: "source" | "target") => new Set([route[side].place.writer?.family ?? []].flat());
  const written = { foreign: familiesAt("target"), changed: familiesAt("source") };
  const job: Job = { ...request, ...written, process, state: "running", stoppedStep: 0, hasReading: false };
  world.jobs.set(stateFile, job);
  place.release(route.covers);
  place.touchedStep = world.step;
  if (isPromised && process.hasEnded) demandSuccess(await world.end(process));
  if (isCutShort || process.hasEnded) await stop(world, job, drawSignal(dice));
  else world.note("  is in sync");
  // Two imports now write to the same target, so the model cannot predict the result of either. Kill and forget them.
  for (const one of rivals.length > 0 ? [...rivals, job] : []) {
    await stop(world, one, "SIGKILL");
    world.jobs.delete(one.stateFile);
  }
}

export async function stop(world: World, job: Job, signal: NodeJS.Signals): Promise<void> {
  const { route, process } = job;
  const { place, user } = route.target;
  const isOrderly = !process.hasEnded && signal !== "SIGKILL";
  const startMs = performance.now();
  world.note(`the import of ${job.stateFile}`);
  const code = await world.end(process, process.hasEnded ? undefined : signal);
  if (code === 0) throw new Violation("complete", "the import has ended with 0 without finish");
  job.state = "stopped";
  job.stoppedStep = world.step;
  const isInTime = performance.now() - startMs < READING_MS;
  job.hasReading = isOrderly && isInTime && route.isSound && route.isWhole && place.isTable && user === "owner";
}

function start(world: World, dice: Dice): Promise<void> {
  const route = drawRoute(world, dice);
  const deletesExtra = dice.chance(route.keysOf("target").length > 0 ? 0.85 : 0.15);
  const stateFile = `${world.seed}-${world.step}.json`;
  return begin(world, dice, { route, stateFile, deletesExtra, overwrites: deletesExtra && dice.chance(0.12) });
}

function listRepeatable(world: World, state: Job["state"]): Job[] {
  const isFree = ({ source, target }: Route) =>
    canBe("source", world, source.place) && canBe("target", world, target.place);
  return [...world.jobs.values()].filter((job) => job.state === state && isFree(job.route));
}

/** Runs an earlier import command again, sometimes with a different host name, database or server as its source. */
function repeat(world: World, dice: Dice, { route, stateFile, deletesExtra }: Job): Promise<void> {
  const { source, target } = route;
  const others = world.places.filter((place) => place !== target.place && canBe("source", world, place));
  const edits = [
    { host: source.host === "localhost" ? "127.0.0.1" : "localhost" },
    { place: dice.pick(others) },
    ...DATABASES.filter((one) => one !== (source.database ?? 0)).map((database) => ({ database })),
  ];
  const edited = new Route({ ...source, ...dice.maybe(dice.pick(edits), route.isWhole ? 0.4 : 0.7) }, target);
  return begin(world, dice, { route: edited, stateFile, deletesExtra, overwrites: dice.chance(0.1) });
}

export async function finish(world: World, job: Job): Promise<void> {
  const { route, process, foreign } = job;
  const { source, target } = route;
  // A source whose user may not SELECT offers only database 0, so the target's other databases keep their keys.
  const isOffered = (name: string) => !route.isWhole || source.user !== "no-select" || databaseOf(name) === 0;
  const readTarget = async () =>
    selectKeys(await target.place.read(), (name) => route.covers(name) && isOffered(name) && route.isAtRest(name));
  source.place.writer?.beginWatch();
  const code = await world.run(`pika import finish --state-file ${job.stateFile}`);
  const isPlainToSee = route.isSound && route.isWhole && source.user === "owner";
  if (route.hasSteadyWriter("source") && (code === 0 || (code === 3 && isPlainToSee)))
    throw new Violation("complete", `finish has ended with ${code} while an application writes to the source`);
  if (route.isSound && foreign.size === 0 && source.place.writer === undefined) demandSuccess(code);
  if (code !== 0 && code !== 3) {
    // A refused `finish` may leave the import copying all keys again. The model cannot track that, so kill the import.
    if (process.hasEnded || !route.isSound || foreign.size > 0) await stop(world, job, "SIGKILL");
    return;
  }
  if ((await world.end(process)) !== code)
    throw new Violation("complete", "the import and finish have different exit codes");
  job.state = "finished";
  if (code !== 0) return;
  demandEqual(await route.readWanted(), await readTarget());
}

export const FOLLOWING_STEPS: Readonly<Record<string, Step>> = {
  follow: {
    weight: (world) => [listRepeatable(world, "stopped").length > 0 ? 3 : 10, 1][world.running.length] ?? 0,
    run: start,
  },
  stop: {
    weight: (world) => 3.5 * world.running.length,
    run: (world, dice) => stop(world, dice.pick(world.running), drawSignal(dice)),
  },
  resume: {
    weight: (world) => (listRepeatable(world, "stopped").length > 0 ? 6 : 0),
    run: (world, dice) => repeat(world, dice, dice.pick(listRepeatable(world, "stopped"))),
  },
  "repeat-finished": {
    weight: (world) => (listRepeatable(world, "finished").length > 0 ? 0.6 : 0),
    run: (world, dice) => repeat(world, dice, dice.pick(listRepeatable(world, "finished"))),
  },
  finish: {
    weight: (world) => 4 * world.running.length,
    run: (world, dice) => finish(world, dice.pick(world.running)),
  },
};
