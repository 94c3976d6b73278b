import { existsSync, mkdtempSync, readdirSync, readlinkSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { HeldFiles } from "../../../../node/engine/leveldb/held-files.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { canRun } from "../../../support/not-run.ts";
import { waitFor } from "../../../support/wait-for.ts";

const DESCRIPTORS = "/proc/self/fd";

function pathOf(descriptor: string): string {
  try {
    return readlinkSync(join(DESCRIPTORS, descriptor));
  } catch {
    return "";
  }
}

async function start(names: readonly string[], tableDescriptors: number) {
  const directory = realpathSync(mkdtempSync(join(tmpdir(), "pika-held-")));
  const make = (name: string) => writeFileSync(join(directory, name), "x");
  for (const name of names) make(name);
  const clock = new VirtualClock();
  const service = new HeldFiles({ directory, tableDescriptors }, clock);
  onTestFinished(async () => {
    await service.stop();
    rmSync(directory, { recursive: true, force: true });
  });
  const held = () =>
    readdirSync(DESCRIPTORS)
      .map(pathOf)
      .filter((path) => path.startsWith(`${directory}/`))
      .map((path) => basename(path))
      .sort();
  const poll = async () => {
    clock.advance(1000);
    await waitFor(() => clock.pendingCount === 1);
  };
  await service.start();
  await poll();
  return { directory, service, clock, make, held, poll };
}

describe.runIf(canRun("tests of held files", existsSync(DESCRIPTORS) ? "" : "they need Linux's /proc"))(
  "keeping LevelDB's files open",
  () => {
    test("a data file that LevelDB deletes stays open until the next poll", async () => {
      const { directory, make, held, poll } = await start(["000003.log", "000004.ldb", "LOCK", "LOG", "CURRENT"], 10);
      expect(held()).toEqual(["000003.log", "000004.ldb"]);
      rmSync(join(directory, "000003.log"));
      make("000005.log");
      expect(held()).toEqual(["000003.log (deleted)", "000004.ldb"]);
      await poll();
      expect(held()).toEqual(["000004.ldb", "000005.log"]);
    });

    test("the newest files are kept open if there are too few file descriptors for all", async () => {
      const { make, held, poll } = await start(["999998.ldb", "999999.ldb", "1000000.ldb"], 2);
      expect(held()).toEqual(["1000000.ldb", "999999.ldb"]);
      make("1000001.log");
      await poll();
      expect(held()).toEqual(["1000000.ldb", "1000001.log"]);
    });

    test.each([
      [1002, ["001001.ldb"]],
      [1004, []],
    ])("many SST files reduce a budget of three descriptors: with %i files, %j stay open", async (length, expected) => {
      const names = Array.from({ length }, (_, number) => `${`${number}`.padStart(6, "0")}.ldb`);
      expect((await start(names, 3)).held()).toEqual(expected);
    });

    test("stopping during a poll leaves no open file and no timer", async () => {
      const { service, clock, make, held } = await start(["000003.log"], 10);
      make("000004.ldb");
      clock.advance(1000);
      await service.stop();
      expect([held(), clock.pendingCount]).toEqual([[], 0]);
    });

    test("a poll of a deleted directory closes all files without an error", async () => {
      const { directory, held, poll } = await start(["000003.log"], 10);
      rmSync(directory, { recursive: true });
      await poll();
      expect(held()).toEqual([]);
    });
  },
);
