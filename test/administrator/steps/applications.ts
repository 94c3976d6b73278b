/** The steps of the applications. Applications are unaware of the administrator's work, and write to both sources and targets. */

import type { Words } from "../../support/clients/resp-client.ts";
import type { Dice } from "../../swarm/plan/dice.ts";
import { BRIEF, databaseOf, keyOf } from "../keys.ts";
import type { Place } from "../place.ts";
import type { DataShape } from "../setup.ts";
import type { Step, World } from "../world.ts";
import { WORKLOADS, Writer } from "../writer.ts";
import { drawPlace } from "./choices.ts";

const DAY_SECONDS = 86_400;

const CREATORS: readonly ((key: string, value: string) => Words)[] = [
  (key, value) => ["SET", key, value],
  (key, value) => ["HSET", key, "field", value],
  (key, value) => ["RPUSH", key, value, "last"],
  (key, value) => ["SADD", key, value],
  (key) => ["ZADD", key, 1.5, key],
];

/** The commands that write each key, by the key's name in the model (`<database> <key>`). */
type Writes = ReadonlyMap<string, readonly Words[]>;

export function drawKeys(dice: Dice, family: string, shape: DataShape): Writes {
  const draw = (index: number): [string, Words[]] => {
    const key = `${family}:${index}`;
    const expiry = dice.chance(shape.expiringShare) ? [["EXPIRE", key, DAY_SECONDS]] : [];
    const database = shape.hasSecondDatabase && index % 20 === 1 ? 3 : 0;
    return [`${database} ${key}`, [dice.pick(CREATORS)(key, key.padEnd(shape.valueBytes, ".")), ...expiry]];
  };
  return new Map(Array.from({ length: shape.keyCount }, (_, index) => draw(index)));
}

export async function write(world: World, place: Place, writes: Writes): Promise<void> {
  for (const [database, group] of Map.groupBy(writes, ([name]) => databaseOf(name))) {
    const commands = group.flatMap(([, own]) => own);
    await place.send(database, commands);
  }
  world.noteWrites(place, [...writes.keys()]);
}

export async function stopWriter(world: World, place: Place): Promise<void> {
  if (place.writer === undefined) return;
  world.note(`the application at ${place.name} stops`);
  await place.writer.stop();
  place.writer = undefined;
}

/** Returns how likely an application is to write to the place. Places that an import or a backup involves are preferred. */
function weighPlace(world: World, place: Place): number {
  const open = [...world.jobs.values()].filter(({ state }) => state !== "finished");
  if (world.unarchivedSteps.has(place) || open.some(({ route }) => route.target.place === place)) return 10;
  if (world.moments.some((moment) => moment.place === place)) return 6;
  return open.some(({ route }) => route.source.place === place) ? 5 : 1;
}

const listWritable = (world: World): Place[] => world.places.filter(({ limit }) => limit === undefined);
const listWritten = (world: World): Place[] => world.places.filter(({ writer }) => writer !== undefined);

async function writeOnce(world: World, dice: Dice): Promise<void> {
  const place = drawPlace(dice, listWritable(world), (one) => weighPlace(world, one));
  const [kind, isBulk] = [dice.pick(["adds", "adds", "deletes", "deletes", "overwrites"]), dice.chance(0.7)];
  const family = `app${world.step}`;
  const existing = place.keysIn().filter((name) => !place.isLive(name));
  if (kind === "adds" || existing.length === 0) {
    const shape = { keyCount: isBulk ? 15 : 1, valueBytes: 20, expiringShare: dice.pick([0, 0, 1]) };
    world.note(`an application adds keys to ${place.name}: ${JSON.stringify(shape)}`);
    return await write(world, place, drawKeys(dice, family, { ...shape, hasSecondDatabase: dice.chance(0.3) }));
  }
  const names = isBulk ? existing.filter(() => dice.chance(0.5)) : [dice.pick(existing)];
  const commandFor = (key: string) => (kind === "deletes" ? ["DEL", key] : ["SET", key, family, "KEEPTTL"]);
  const writes = new Map(names.map((name) => [name, [commandFor(keyOf(name))]]));
  world.note(`an application ${kind} ${names.length} of ${existing.length} keys in ${place.name}`);
  if (kind === "deletes") place.release((name) => writes.has(name));
  await write(world, place, writes);
}

/**
 * Writes keys that expire soon. Servers notify clients of an expiry as they do of a write, and an import must not mistake the
 * expiry for another client's write.
 */
async function leaveSessions(world: World, dice: Dice): Promise<void> {
  const place = drawPlace(dice, listWritable(world), (one) => weighPlace(world, one));
  const keys = Array.from({ length: 60 }, (_, index) => `${BRIEF}:session${world.step}-${index}`);
  world.note(`an application leaves keys in ${place.name} that expire during the next 9 s`);
  const writes = new Map(keys.map((key, index) => [`0 ${key}`, [["SET", key, 1, "PX", 150 * (index + 1)]]]));
  await write(world, place, writes);
}

async function startWriter(world: World, dice: Dice): Promise<void> {
  const weightOf = (one: Place) => (one.isTable ? 4 : 1) * (1 + 3 * world.jobsAt("source", one).length);
  const place = drawPlace(dice, listWritable(world), weightOf);
  const [name, workload] = dice.pick(
    Object.entries(WORKLOADS).flatMap((row) => (row[1].isSubtle ? [row, row, row] : [row])),
  );
  const writer = new Writer(await place.connect(), `app${world.step}`, dice.chance(0.8) ? 0 : 3);
  world.note(`an application keeps writing ${name} to database ${writer.database} of ${place.name}`);
  place.writer = writer;
  await writer.start(workload);
  world.noteWrites(place, [writer.family]);
}

export const APPLICATION_STEPS: Readonly<Record<string, Step>> = {
  write: {
    weight: (world) => (world.places.some((place) => weighPlace(world, place) > 1) ? 6 : 1),
    run: writeOnce,
  },
  sessions: { weight: () => 0.5, run: leaveSessions },
  "start-writer": { weight: (world) => (listWritten(world).length === 0 ? 4 : 0), run: startWriter },
  "stop-writer": {
    weight: (world) => 2 * listWritten(world).length,
    run: (world, dice) => stopWriter(world, dice.pick(listWritten(world))),
  },
};
