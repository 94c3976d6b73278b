/**
 * The administrator runs a plain `pika import` or `pika restore`, neither of which deletes keys, or
 * empties a target with FLUSHALL.
 */

import { type Contents, listDifferences } from "../../migration/checker.ts";
import type { Dice } from "../../swarm/plan/dice.ts";
import { demandEqual, demandSuccess, merge } from "../invariants.ts";
import { databaseOf, familyOf, selectKeys } from "../keys.ts";
import type { Place } from "../place.ts";
import type { Step, World } from "../world.ts";
import { canBe, drawPlace, drawRoute, drawSignal, drawUser, formatFlags } from "./choices.ts";

interface Copy {
  readonly line: string;
  readonly target: Place;
  readonly copied: Contents;
  readonly replaces: boolean;
  /** Whether the manual promises exit code 0. */
  readonly isPromised: boolean;
  readonly isWholeRestore?: boolean;
  /** Whether exit code 0 says that the kept keys are equal to the copied ones. A partial restore does not say that. */
  readonly comparesKept?: boolean;
  /** Returns false for a key that an application may change during the copy. */
  isAtRest(name: string): boolean;
}

/** Runs the command and checks the target. Some runs are dry runs, and some are interrupted after the first keys and repeated. */
async function copy(world: World, dice: Dice, job: Copy): Promise<void> {
  const { line, target, copied, replaces, isPromised, isAtRest } = job;
  const [isDryRun, isInterrupted] = [dice.chance(0.08), dice.chance(0.3) && isPromised];
  // The target's contents are unknown while an `import --follow` may still be applying its source's changes to it.
  const followers = world.jobsAt("target", target);
  const isKnown = followers.every(({ changed }) => changed.size === 0);
  const before = await target.read();
  const countKeys = () => target.send(0, [["DBSIZE"]]).then(Number, () => Number.POSITIVE_INFINITY);
  const keyCount = await countKeys();
  const command = world.start(isDryRun ? `${line} --dry-run` : line);
  if (isInterrupted) await world.watch(command, async () => (await countKeys()) > keyCount);
  const signal = isInterrupted && !isDryRun && !command.hasEnded ? drawSignal(dice) : undefined;
  let code = await world.end(command, signal);
  // The signal may arrive after a restore's last step. Without `--once`, the second run would refuse the target for having keys.
  if (signal !== undefined && code !== 0) code = await world.run(job.isWholeRestore ? `${line} --once` : line);
  if (isPromised) demandSuccess(code);
  if (!isDryRun) {
    const isWritten = code === 0 && [...copied.keys()].some((name) => isAtRest(name) && !before.has(name));
    const { writtenStep } = target;
    world.noteWrites(target, [...copied.keys(), ...world.places.flatMap(({ writer }) => writer?.family ?? [])]);
    if (!isWritten) target.writtenStep = writtenStep;
  }
  if (code !== 0 || !isKnown || (isDryRun && target.limit !== undefined)) return;
  // A target with a memory limit may evict its older keys, so check only the copied keys there.
  const isChecked = (name: string) => isAtRest(name) && (target.limit === undefined || copied.has(name));
  const wanted = isDryRun ? before : merge(copied, before, replaces || job.comparesKept === true);
  demandEqual(selectKeys(wanted, isChecked), selectKeys(await target.read(), isChecked));
}

async function importOnce(world: World, dice: Dice): Promise<void> {
  const route = drawRoute(world, dice);
  const replaces = dice.chance(0.4);
  const stateFile = `${world.seed}-${world.step}.json`;
  const flags = formatFlags({ "state-file": stateFile, replace: replaces, patience: !route.isSound && 2 });
  const line = `pika import ${(await route.admit()).join(" ")} ${flags}`;
  const [source, target, copied] = [route.source.place, route.target.place, await route.readWanted()];
  const isIdle = (place: Place) => place.writer === undefined && world.jobsAt("target", place).length === 0;
  const kept = selectKeys(await target.read(), (name) => copied.has(name));
  const offered = selectKeys(copied, (name) => kept.has(name));
  // Compare in both directions, because `listDifferences` lets a copy expire much later than its original.
  const hasConflict = listDifferences(offered, kept).length + listDifferences(kept, offered).length > 0;
  await copy(world, dice, {
    line,
    target,
    copied,
    replaces,
    comparesKept: true,
    isPromised: route.isSound && isIdle(source) && (replaces || (isIdle(target) && !hasConflict)),
    isAtRest: route.isAtRest,
  });
}

const SELECTIONS: Readonly<Record<string, (name: string) => boolean>> = {
  "--match '*1'": (name) => name.endsWith("1"),
  "--database 0": (name) => databaseOf(name) === 0,
};

const listIdle = (world: World): Place[] =>
  world.places.filter((place) => canBe("target", world, place) && world.jobsAt("target", place).length === 0);
const listIdleTables = (world: World): Place[] => listIdle(world).filter(({ isTable }) => isTable);

async function restore(world: World, dice: Dice): Promise<void> {
  const { place, backup, contents, liveFamily } = dice.pick(world.moments);
  const target = drawPlace(dice, listIdleTables(world), ({ listed }) => (listed.length === 0 ? 2 : 1));
  const isEmpty = target.listed.length === 0;
  const user = drawUser(dice, target);
  const isFit = user === "owner" && target.limit === undefined;
  // A whole-table restore closes an empty target to clients, and leaves it closed if the restore fails.
  // Where that can happen, choose a whole-table restore only if it is expected to succeed.
  const mayClose = target.keysIn().length === 0 || target.limit !== undefined;
  const isWhole = dice.chance(isEmpty ? 0.8 : 0.3) && (!mayClose || (isFit && target.writer === undefined));
  const [selection, isSelected] = isWhole ? ["", () => true] : dice.pick(Object.entries(SELECTIONS));
  const replaces = !isWhole && dice.chance(0.5);
  const isAtRest = (name: string) => familyOf(name) !== liveFamily && !target.isLive(name);
  const copied = selectKeys(contents, (name) => isSelected(name) && isAtRest(name));
  const flags = formatFlags({ table: place.name, backup, replace: replaces, patience: !isFit && 2 });
  const line = `pika restore ${flags} ${selection} ${await target.admit(user)}`;
  const isPromised = isFit && (isWhole ? isEmpty : copied.size > 0);
  await copy(world, dice, { line, target, copied, replaces, isPromised, isAtRest, isWholeRestore: isWhole });
}

const listFlushable = (world: World): Place[] =>
  listIdle(world).filter((place) => place.writer === undefined && place.keysIn().length > 0);

async function flush(world: World, dice: Dice): Promise<void> {
  const place = dice.pick(listFlushable(world));
  world.note(`FLUSHALL in ${place.name}`);
  await place.send(0, [["FLUSHALL"]]);
  place.release(() => true);
  world.noteWrites(place, place.listed);
}

export const COPY_STEPS: Readonly<Record<string, Step>> = {
  import: { weight: () => 1, run: importOnce },
  restore: { weight: (world) => (world.moments.length > 0 && listIdleTables(world).length > 0 ? 5 : 0), run: restore },
  flush: { weight: (world) => (listFlushable(world).length > 1 ? 0.5 : 0), run: flush },
};
