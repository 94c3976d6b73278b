import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import {
  IDLE_MS,
  LISTING_PAUSE_MS_PER_FILE,
  openDatabaseFiles,
  POLL_MS,
  STEP_BYTES,
  WATCHED_FILES,
  WriteBack,
} from "../../../../node/engine/rocksdb/write-back.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

function start(sizes: Record<string, number> = {}) {
  const clock = new VirtualClock();
  const state = { isWriting: true, canList: true, listingCount: 0, finishSync: async (_name: string) => {} };
  const synced: string[] = [];
  const files = {
    async list() {
      state.listingCount++;
      if (!state.canList) throw new Error("EMFILE");
      return Object.keys(sizes);
    },
    sizeOf: (name: string) => sizes[name] ?? Number.NaN,
    sync(name: string) {
      synced.push(name);
      return state.finishSync(name);
    },
  };
  const writeBack = new WriteBack({ clock, files, isWriting: () => state.isWriting });
  writeBack.wake();
  const poll = async (count = 1) => {
    await clock.advanceAsync(count * POLL_MS);
    return synced.splice(0);
  };
  return { sizes, state, poll, writeBack };
}

test("an SST or blob file is synced each time that it has grown by a step, and no other file is", async () => {
  const { sizes, poll } = start({ "000007.sst": STEP_BYTES - 1, "000008.blob": 0, "000009.log": 9 * STEP_BYTES });
  expect(await poll(10)).toEqual([]);
  sizes["000007.sst"] = STEP_BYTES;
  expect(await poll(10)).toEqual(["000007.sst"]);
  Object.assign(sizes, { "000007.sst": 2 * STEP_BYTES, "000008.blob": 5 * STEP_BYTES });
  expect(await poll(10)).toEqual(["000007.sst", "000008.blob"]);
});

test("an idle database is not listed, and polling rests until the next write", async () => {
  const { state, poll, writeBack } = start({ "000007.sst": STEP_BYTES });
  state.isWriting = false;
  expect([await poll(IDLE_MS / POLL_MS), state.listingCount]).toEqual([[], 0]);
  state.isWriting = true;
  expect(await poll(100)).toEqual([]);
  writeBack.wake();
  expect(await poll()).toEqual(["000007.sst"]);
});

test("stop waits for the sync in flight, and starts no other", async () => {
  const { state, poll, writeBack } = start({ "000007.sst": STEP_BYTES, "000008.sst": STEP_BYTES });
  const hanging = Promise.withResolvers<void>();
  state.finishSync = () => hanging.promise;
  expect(await poll()).toEqual(["000007.sst"]);
  let isStopped = false;
  void writeBack.stop().then(() => {
    isStopped = true;
  });
  expect([await poll(3), isStopped]).toEqual([[], false]);
  hanging.resolve();
  expect([await poll(3), isStopped]).toEqual([[], true]);
});

test("a sync that hangs is not joined by another", async () => {
  const { sizes, state, poll } = start({ "000007.sst": STEP_BYTES, "000008.sst": STEP_BYTES });
  const hanging = Promise.withResolvers<void>();
  state.finishSync = () => hanging.promise;
  expect(await poll()).toEqual(["000007.sst"]);
  sizes["000007.sst"] = 9 * STEP_BYTES;
  expect(await poll(100)).toEqual([]);
  hanging.resolve();
  expect(await poll(3)).toEqual(["000008.sst", "000007.sst"]);
});

test("a failed listing or sync does not keep other files from being synced", async () => {
  const { state, poll } = start({ "000007.sst": STEP_BYTES, "000008.sst": STEP_BYTES });
  state.canList = false;
  expect(await poll(5)).toEqual([]);
  state.canList = true;
  state.finishSync = async (name) => {
    if (name === "000007.sst") throw new Error("ENOENT");
  };
  expect(await poll()).toEqual(["000007.sst", "000008.sst"]);
});

test("a large directory is listed rarely, and only its files with the highest numbers are watched", async () => {
  const names = Array.from({ length: 20_000 }, (_, index) => `${980_010 + index}.sst`);
  const { state, poll } = start(Object.fromEntries(names.toReversed().map((name) => [name, STEP_BYTES])));
  const pollsPerListing = (names.length * LISTING_PAUSE_MS_PER_FILE) / POLL_MS;
  expect(await poll(3 * pollsPerListing)).toEqual(names.slice(-WATCHED_FILES));
  expect(state.listingCount).toBe(3);
});

test("the files of a real directory are listed, measured and synced", async () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "pika-write-back-"));
  const directory = folder.path;
  writeFileSync(join(directory, "000007.sst"), "abc");
  const files = openDatabaseFiles(directory);
  expect([await files.list(), files.sizeOf("000007.sst")]).toEqual([["000007.sst"], 3]);
  await expect(files.sync("000007.sst")).resolves.toBeUndefined();
  await expect(files.sync("000008.sst")).rejects.toThrow("ENOENT");
});
