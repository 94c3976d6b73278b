import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { SystemClock } from "../../../../node/base/clock.ts";
import { watchMetadataFiles } from "../../../../operator/manager/store/embedded-check.ts";
import { EmbeddedMetadataStore } from "../../../../operator/manager/store/embedded-store.ts";
import { HastyClock } from "../../../support/clocks/hasty-clock.ts";
import { filesIn, flipBit } from "../../../support/storage/disk-stores.ts";

const open = (directory: string) => EmbeddedMetadataStore.open(directory, new SystemClock());

/** Creates a store, and returns its directory. Reopening the store turns LevelDB's write-ahead log into an SST file. */
async function written(openCount: number): Promise<string> {
  const directory = mkdtempSync(join(tmpdir(), "pika-embedded-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const store = await open(directory);
  for (const key of ["a", "b"])
    await store.commit({ compares: [], writes: [{ kind: "put", key, value: Buffer.from(key.repeat(99)) }] });
  await store.close();
  for (let count = 1; count < openCount; count++) await (await open(directory)).close();
  return directory;
}

test.each([
  ["write-ahead log", 1, /\.log$/],
  ["SST file", 2, /\.ldb$/],
])(
  "the embedded store refuses to open a file with a flipped bit, and names the file and the remedy: %s",
  async (_, openCount, pattern) => {
    const directory = await written(openCount);
    const [path] = filesIn(directory, pattern) as [string];
    flipBit(path, 30);
    await expect(open(directory)).rejects.toThrow(new RegExp(`${path}: .*wrong checksum.*restore them from a backup`));
  },
);

test("damage to the embedded store's files is logged while the manager runs", async () => {
  const directory = await written(2);
  const logged = Promise.withResolvers<unknown>();
  const timer = watchMetadataFiles(directory, new HastyClock(100_000), { error: logged.resolve });
  onTestFinished(() => timer.stop());
  flipBit(filesIn(directory, /\.ldb$/)[0] as string, 30);
  expect(await logged.promise).toMatchObject({ error: { code: "StoreCorrupt" } });
});
