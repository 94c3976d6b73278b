/** Overwrites uncached keys of approximate tables just before a step, so that the step sees key counts that are too high. */

import { BRIEF } from "../keys.ts";
import { Place } from "../place.ts";
import { BALLAST, SMALL_CACHE_BYTES } from "../site.ts";
import type { World } from "../world.ts";

const KEYS = Array.from({ length: 100 }, (_, index) => `${BRIEF}:reloaded-${index}`);
const EMPTY_DATABASE = 12;
const DATABASES = [0, EMPTY_DATABASE];
const VALUE_BYTES = 1000;
const MAX_ROUNDS = 5;

/**
 * Inflates the key counts of each approximate table until its next sweep, without changing which keys the table has.
 * Skips the targets of unfinished imports, because another client's write there would void the import's guarantees.
 */
export async function miscount(world: World): Promise<void> {
  const targets = [...world.jobs.values()]
    .filter(({ state }) => state !== "finished")
    .map(({ route }) => route.target.place);
  for (const place of world.places.filter((one) => one.isApproximate && !targets.includes(one))) {
    const sendAll = async (commands: readonly (readonly string[])[]) => {
      for (const database of DATABASES) await place.send(database, commands);
    };
    const countKeys = async () => Number((await place.send(EMPTY_DATABASE, [["DBSIZE"]]))[0]);
    const writes = KEYS.map((key) => ["SET", key, "v"]);
    await sendAll(writes);
    for (let round = 0; round < MAX_ROUNDS && (await countKeys()) <= KEYS.length; round++) {
      await emptyCaches(world);
      await sendAll(writes);
    }
    await sendAll(KEYS.map((key) => ["DEL", key]));
    world.noteWrites(
      place,
      KEYS.map((key) => `0 ${key}`),
    );
    world.note(`an application reloads keys in ${place.name}, whose empty database now counts ${await countKeys()}`);
  }
}

/** Whether an import was stopped after it had copied the reloaded keys of the database that the model does not list. */
export async function hasReloadedKeys(place: Place): Promise<boolean> {
  const [count] = await place.send(EMPTY_DATABASE, [["EXISTS", ...KEYS]]);
  return Number(count) > 0;
}

/** Evicts all tables' keys from the caches by writing many keys to the table BALLAST. */
async function emptyCaches(world: World): Promise<void> {
  const ballast = new Place({ name: BALLAST, kind: "table", settings: {} }, world.site.cluster.clientPort(0));
  const length = (2 * SMALL_CACHE_BYTES) / VALUE_BYTES;
  const value = "b".repeat(VALUE_BYTES);
  await ballast
    .send(
      0,
      Array.from({ length }, (_, index) => ["SET", index, value]),
    )
    .finally(() => ballast.disconnect());
}
