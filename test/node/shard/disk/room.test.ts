import { describe, expect, test } from "vitest";
import { silentLogger as logger } from "../../../../node/base/log.ts";
import { DiskRoom } from "../../../../node/shard/disk/room.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { MemoryFileSystem } from "../../../support/storage/memory-file-system.ts";

test("writes are refused while free space is below the watermark", () => {
  const files = new MemoryFileSystem();
  const clock = new VirtualClock();
  const room = new DiskRoom({ directory: "/", watermarkBytes: 1000, reserveLimitBytes: 0 }, { files, clock, logger });
  room.start();
  expect(room.refuse()).toBeUndefined();
  files.freeBytes = 999;
  clock.advance(1000);
  expect(room.refuse()).toMatch(/^OOM .* left on the disk/);
  expect(room.hasRoom).toBe(false);
  files.freeBytes = 1000;
  clock.advance(1000);
  expect(room.hasRoom).toBe(true);
  room.noteFailedWrite("ENOSPC");
  expect(room.refuse()).toMatch(/^OOM the disk is full/);
  clock.advance(1000);
  expect(room.refuse()).toBeUndefined();
  room.stop();
  expect(clock.pendingCount).toBe(0);
});

test("the default watermark is the larger of 512 MiB and 5 percent of a volume that the node has filled", () => {
  for (const [sizeBytes, watermarkBytes] of [
    [1e9, 512 * 1024 * 1024],
    [1e12, 5e10],
  ] as const) {
    for (const [availableBytes, hasRoom] of [
      [watermarkBytes, true],
      [watermarkBytes - 1, false],
    ] as const) {
      const files = new MemoryFileSystem();
      files.room = () => ({ availableBytes, sizeBytes });
      const room = new DiskRoom(
        { directory: "/", watermarkBytes: undefined, reserveLimitBytes: 0 },
        { files, clock: new VirtualClock(), logger },
      );
      room.dataBytes = () => sizeBytes - availableBytes;
      room.start();
      expect(room.hasRoom).toBe(hasRoom);
      room.stop();
    }
  }
});

describe("on a disk of 1 TB", () => {
  const GB = 1e9;

  function measure(dataGb: number, freeGb: number, archiveLogGb = 0): DiskRoom {
    const files = new MemoryFileSystem();
    files.room = () => ({ availableBytes: freeGb * GB, sizeBytes: 1000 * GB });
    const options = { directory: "/", watermarkBytes: undefined, reserveLimitBytes: 0 };
    const room = new DiskRoom(options, { files, clock: new VirtualClock(), logger });
    room.dataBytes = () => dataGb * GB;
    room.measureArchiveLog = () => archiveLogGb * GB;
    room.start();
    room.stop();
    return room;
  }

  test.each([
    [0, 40, "Ok"],
    [0, 2, "Ok"],
    [0, 1, "Low"],
    [0, 0.5, "Full"],
    [100, 40, "Ok"],
    [100, 30, "Low"],
    [100, 10, "Full"],
    [900, 40, "Full"],
  ])("a node with %d GB of data and %d GB free is %s", (dataGb, freeGb, state) => {
    const { health, hasRoom } = measure(dataGb, freeGb);
    expect([health.state, hasRoom]).toEqual([state, state !== "Full"]);
  });

  test("the log that waits for the archiver does not make space low", () => {
    expect([measure(107, 33).health.state, measure(107, 33, 7).health.state]).toEqual(["Low", "Ok"]);
  });

  test("a node's own volume keeps 5 % free, even if only half of the used space has been measured", () => {
    for (let usedGb = 0; usedGb <= 950; usedGb += 50)
      expect(measure(usedGb / 2, 1000 - usedGb).roomBytes).toBe((950 - usedGb) * GB);
  });
});

test("an incoming copy must leave space for a compaction, even with a low watermark", () => {
  const files = new MemoryFileSystem();
  files.room = () => ({ availableBytes: 1000, sizeBytes: 1600 });
  const options = { directory: "/", watermarkBytes: 50, reserveLimitBytes: 0 };
  const room = new DiskRoom(options, { files, clock: new VirtualClock(), logger });
  room.start();
  expect(room.refuseCopy(850)).toBeUndefined();
  room.blobCompactionBytes = 600;
  expect([room.roomBytes, room.copyRoomBytes, room.refuseCopy(300)]).toEqual([950, 400, undefined]);
  expect(room.refuseCopy(301)).toMatch(/has room for 400 B/);
  room.stop();
});

describe("the disk reserve file", () => {
  const MIB = 1024 * 1024;
  const LIMIT = 2 * MIB;

  function started(freeBytes: number) {
    const files = new MemoryFileSystem();
    files.makeDirectory("/data");
    files.freeBytes = freeBytes;
    const clock = new VirtualClock();
    const room = () =>
      new DiskRoom({ directory: "/data", watermarkBytes: MIB, reserveLimitBytes: LIMIT }, { files, clock, logger });
    const first = room();
    first.prepareStart();
    first.start();
    return { files, clock, room: first, again: room };
  }

  function heldBytes(files: MemoryFileSystem): number {
    if (!files.list("/data").includes("reserve")) return 0;
    const file = files.open("/data/reserve", "read");
    const sizeBytes = file.sizeBytes();
    file.close();
    return sizeBytes;
  }

  test("grows in steps, and uses only space above the watermark", async () => {
    const { files, clock } = started(3 * MIB);
    expect(heldBytes(files)).toBe(MIB);
    await clock.advanceAsync(1000);
    expect(heldBytes(files)).toBe(LIMIT);
    await clock.advanceAsync(5000);
    expect(heldBytes(files)).toBe(LIMIT);
    expect(heldBytes(started(3 * MIB - 1).files)).toBe(0);
  });

  test.each([
    [16, 4],
    [64, 8],
    [256, 16],
  ])("scales with the disk: a disk of %i MiB gets %i MiB", async (diskMib, reserveMib) => {
    const [files, clock] = [new MemoryFileSystem(), new VirtualClock()];
    files.makeDirectory("/data");
    files.room = () => ({ availableBytes: diskMib * MIB, sizeBytes: diskMib * MIB });
    const options = { directory: "/data", watermarkBytes: MIB, reserveLimitBytes: 64 * MIB };
    const room = new DiskRoom(options, { files, clock, logger });
    room.prepareStart();
    room.start();
    await clock.advanceAsync(64_000);
    expect(heldBytes(files)).toBe(reserveMib * MIB);
  });

  test("is released on a full disk, and client writes resume only once it fits again", async () => {
    const { files, clock, room } = started(3 * MIB);
    await clock.advanceAsync(1000);
    files.freeBytes = 0;
    room.noteFailedWrite("ENOSPC");
    expect(heldBytes(files)).toBe(0);
    files.freeBytes = LIMIT;
    await clock.advanceAsync(1000);
    expect(room.refuse()).toMatch(/^OOM 2 MiB are left on the disk, less than 1 MiB and 2 MiB for the reserve/);
    expect(heldBytes(files)).toBe(0);
    files.freeBytes = 3 * MIB;
    await clock.advanceAsync(2000);
    expect(room.refuse()).toBeUndefined();
    expect(heldBytes(files)).toBe(LIMIT);
  });

  test("is released so that the database can reopen while free space is still below the watermark", async () => {
    const { files, clock, room } = started(3 * MIB);
    await clock.advanceAsync(1000);
    files.freeBytes = 47 * MIB;
    files.room = () => ({ availableBytes: files.freeBytes, sizeBytes: 40 * MIB });
    const strict = new DiskRoom(
      { directory: "/data", watermarkBytes: 100 * MIB, reserveLimitBytes: LIMIT },
      { files, clock, logger },
    );
    room.stop();
    strict.start();
    expect(strict.makeRoom()).toBe(false);
    files.freeBytes = 48 * MIB;
    expect(strict.makeRoom()).toBe(true);
    expect(strict.hasRoom).toBe(false);
    strict.stop();
  });

  test("is released at startup only if disk space is short", async () => {
    const { files, clock, room, again } = started(100 * MIB);
    await clock.advanceAsync(1000);
    room.stop();
    again().prepareStart();
    expect(heldBytes(files)).toBe(LIMIT);
    files.freeBytes = 10 * MIB;
    again().prepareStart();
    expect(heldBytes(files)).toBe(0);
  });

  test("is not kept if the disk has no space to write it", async () => {
    const { files, clock, room } = started(0);
    files.room = () => ({ availableBytes: 100 * MIB, sizeBytes: 1e9 });
    await clock.advanceAsync(1000);
    expect(heldBytes(files)).toBe(0);
    room.stop();
  });
});
