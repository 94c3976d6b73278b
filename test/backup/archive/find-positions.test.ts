import { expect, test } from "vitest";
import { findPositions } from "../../../backup/archive/find-positions.ts";
import { ArchiverWorld, FOLDER } from "../../support/backup/archiver-world.ts";

test("findPositions finds the CRC of an archived entry by its term and index, even if a failover discarded the entry", async () => {
  const world = await ArchiverWorld.create();
  const running = world.startArchiver();
  await world.archived();
  const timeMs = world.clock.wallMs();
  for (const isReplicated of [true, true, false, false]) await world.write(1, { isReplicated });
  const written = world.history.map(({ positions }) => positions);
  await world.archived();
  await world.failOver(1);
  await world.write();
  await running.stop();
  const logKey = [...world.store.objects.keys()]
    .filter((key) => key.includes("/log/"))
    .sort()
    .at(-1) as string;
  const find = (positions: readonly { term: number; index: number }[]) =>
    findPositions(world.store, { folder: FOLDER, timeMs, logKey, positions });
  for (const positions of written) {
    expect(await find(positions.map(({ term, index }) => ({ term, index })))).toEqual(positions);
    expect(await find(positions.map(({ index }) => ({ term: 9, index })))).toEqual([undefined, undefined]);
  }
});
