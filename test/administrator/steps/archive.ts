/** The administrator makes backups, edits `spec.backup.tables`, restores in place, and promotes a standby. */

import { present } from "../../../node/base/assert.ts";
import { readBlock } from "../../support/runbook.ts";
import type { Dice } from "../../swarm/plan/dice.ts";
import { demandEqual, demandSuccess, Violation } from "../invariants.ts";
import { familyOf, selectKeys } from "../keys.ts";
import type { Place } from "../place.ts";
import { SMALL_QUOTA } from "../site.ts";
import type { Moment, Step, World } from "../world.ts";
import { stopWriter } from "./applications.ts";
import { canBe, drawPlace, formatFlags } from "./choices.ts";
import { stop } from "./following.ts";

const APPLY = "pika apply -f cluster.yaml";
const MISTYPED = "mistyped";

async function apply(world: World, table: string, fields: object): Promise<void> {
  world.note(`the spec of ${table} gets ${JSON.stringify(fields, (_, value) => value ?? null)}`);
  world.site.edit(table, fields);
  world.site.write();
  demandSuccess(await world.run(`${APPLY} --wait`));
}

/** Returns the archived tables whose contents the model knows. */
const listArchived = (world: World): Place[] =>
  world.places.filter((place) => world.site.archived.has(place.name) && canBe("source", world, place));

function drawArchived(world: World, dice: Dice): Place {
  return drawPlace(dice, listArchived(world), (place) => (place.keysIn().length > 0 ? 10 : 1));
}

async function backUp(world: World, place: Place): Promise<Moment> {
  const backup = `step-${world.step}`;
  const moment = { place, backup, contents: await place.read(), liveFamily: place.writer?.family };
  demandSuccess(await world.run(`pika backup create ${backup} --table ${place.name} --wait`));
  world.moments.push(moment);
  return moment;
}

async function demandMoment(place: Place, { backup, contents, liveFamily }: Moment): Promise<void> {
  if (backup === MISTYPED) throw new Violation("complete", "the archive has no such backup");
  const isKnown = (name: string) => familyOf(name) !== liveFamily;
  demandEqual(selectKeys(contents, isKnown), selectKeys(await place.read(), isKnown));
}

async function stopClients(world: World, place: Place): Promise<void> {
  await stopWriter(world, place);
  for (const job of [...world.jobsAt("source", place), ...world.jobsAt("target", place)])
    await stop(world, job, "SIGINT");
}

/** Removes a table from `spec.backup.tables`. If a table has already been removed, adds that one back instead. */
async function editArchived(world: World, dice: Dice): Promise<void> {
  const { site, unarchivedSteps, standby } = world;
  const [place = dice.pick(world.moments).place] = unarchivedSteps.keys();
  if (unarchivedSteps.delete(place)) site.archived.add(place.name);
  else site.archived.delete(place.name);
  if (!site.archived.has(place.name)) unarchivedSteps.set(place, world.step);
  if (standby?.source === place) standby.isCutOff = true;
  world.note(`spec.backup.tables becomes ${[...site.archived].join(", ")}`);
  site.write();
  demandSuccess(await world.run(`${APPLY} --wait`));
  if (!site.archived.has(place.name)) await site.cluster.untilUnarchived(place.name);
}

/**
 * Returns three ways to restore in place: the manual's runbook, a backup of all tables
 * before `--recreate`, and `--recreate` alone.
 */
function listRunbooks(table: string, backup: string): string[] {
  const recreate = `${APPLY} --recreate ${table} --wait`;
  return [
    readBlock("restore.md", "--recreate", { orders: table, "before-restore-$(date +%s)": backup }).trim(),
    `pika backup create ${backup} --wait && ${recreate}`,
    recreate,
  ];
}

async function restoreInPlace(world: World, dice: Dice): Promise<void> {
  const moment = { ...dice.pick(world.moments), ...dice.maybe({ backup: MISTYPED }, 0.08) };
  const { place } = moment;
  const backup = `before-${world.step}`;
  const runbook = dice.pick(listRunbooks(place.name, backup));
  const quota = dice.chance(0.35) && !place.isApproximate ? { maxBytes: SMALL_QUOTA } : undefined;
  const [overwrites, isDryRun] = [quota === undefined && dice.chance(0.15), dice.chance(0.08)];
  await stopClients(world, place);
  const before: Moment = { place, backup, contents: await place.read(), liveFamily: undefined };
  const leftStep = world.unarchivedSteps.get(place);
  const fields = { restore: { backup: moment.backup }, quota };
  world.note(`the spec of ${place.name} gets ${JSON.stringify(fields)}`);
  world.site.edit(place.name, fields);
  world.site.write();
  place.disconnect();
  const code = await world.run(
    `${runbook} ${formatFlags({ overwrite: overwrites && place.name, "dry-run": isDryRun })}`,
  );
  world.site.edit(place.name, { restore: undefined, quota: undefined });
  const fits = quota === undefined || JSON.stringify([...moment.contents]).length < 100_000;
  if (leftStep === undefined && fits && moment.backup !== MISTYPED) demandSuccess(code);
  if (code !== 0 || isDryRun) return;
  if (leftStep !== undefined && place.writtenStep > leftStep && before.contents.size > 0 && !overwrites)
    throw new Violation("consent", `${place.name} was deleted with writes that no archive has`);
  await demandMoment(place, moment);
  place.release(() => true);
  place.touchedStep = world.step;
  // Record the backup that the runbook has just made, so that a later step can use it to undo this restore.
  if (leftStep === undefined && runbook.includes(backup)) world.moments.push(before);
  if (leftStep !== undefined) world.unarchivedSteps.set(place, world.step);
  for (const job of world.jobs.values()) if (job.route.target.place === place) job.hasReading = false;
  if (world.standby?.source === place) world.standby.isCutOff = true;
  await apply(world, place.name, { restore: undefined, quota: undefined });
}

async function addStandby(world: World, dice: Dice): Promise<void> {
  const [name, source] = [`standby-${world.seed}`, drawArchived(world, dice)];
  // Creating a backup waits until the archive has the current table, and not just an earlier table of the same name.
  await backUp(world, source);
  const keyCount = source.isApproximate ? "Approximate" : undefined;
  await apply(world, name, { replicaOf: { url: world.site.cluster.archiveUrl, table: source.name }, keyCount });
  world.standby = { name, source, isCutOff: false, isPromoted: false };
}

async function promote(world: World, dice: Dice): Promise<void> {
  const standby = present(world.standby, "a standby");
  const { name, source, isCutOff } = standby;
  const way = dice.pick(isCutOff ? ["earlier"] : ["switch", "switch", "latest", "latest", "earlier", MISTYPED]);
  const isPlanned = way === "switch" || way === "latest";
  if (isPlanned) await stopClients(world, source);
  if (way === "switch") await apply(world, source.name, { readOnly: true });
  const earlier = dice.pick(world.moments.filter(({ place }) => place === source));
  const moment = isPlanned ? await backUp(world, source) : { ...earlier, ...(way === MISTYPED && { backup: way }) };
  const line = `pika promote ${name} ${way === "latest" ? "--latest" : `--backup ${moment.backup}`}`;
  if (isPlanned && dice.chance(0.3)) {
    const first = world.start(line);
    await world.watch(first, () => first.output !== "");
    await world.end(first, "SIGINT");
  }
  const code = await world.run(line);
  if (isPlanned) demandSuccess(code);
  if (code !== 0 && code !== 3) return;
  standby.isPromoted = true;
  const place = await world.addPlace({ name, kind: "table", settings: { ...world.site.cluster.tables.get(name) } });
  if (code === 0) await demandMoment(place, moment);
  if (way === "switch") await apply(world, source.name, { readOnly: undefined });
}

/** Promotes or recreates a promoted table, whose manifest still has `replicaOf`. The table must keep its keys. */
async function repeatAfterPromotion(world: World, dice: Dice): Promise<void> {
  const { name } = present(world.standby, "a standby");
  world.site.write();
  if (dice.chance(0.4)) await world.run(`pika promote ${name}`);
  else if ((await world.run(`${APPLY} --recreate ${name} --wait`)) === 0)
    throw new Violation("consent", `the promoted table ${name} was deleted`);
}

export const ARCHIVE_STEPS: Readonly<Record<string, Step>> = {
  backup: {
    weight: (world) => (listArchived(world).length === 0 ? 0 : world.moments.length === 0 ? 30 : 1.5),
    run: async (world, dice) => void (await backUp(world, drawArchived(world, dice))),
  },
  "edit-archived": {
    weight: ({ moments, unarchivedSteps }) => (moments.length === 0 ? 0 : unarchivedSteps.size > 0 ? 1 : 4),
    run: editArchived,
  },
  "restore-in-place": { weight: ({ moments }) => (moments.length > 0 ? 6 : 0), run: restoreInPlace },
  standby: { weight: (world) => (!world.standby && listArchived(world).length > 0 ? 3 : 0), run: addStandby },
  promote: { weight: ({ standby }) => (standby?.isPromoted !== false ? 0 : standby.isCutOff ? 2 : 12), run: promote },
  "repeat-promoted": { weight: ({ standby }) => (standby?.isPromoted ? 2 : 0), run: repeatAfterPromotion },
};
