import { expect, test } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import type { Binlog } from "../../../../node/binlog/binlog.ts";
import { LogHistory } from "../../../../node/shard/replica/log-history.ts";
import { MemoryFileSystem } from "../../../support/storage/memory-file-system.ts";

test("a node syncs the `restored` marker file when it finds it, so the file survives a power cut", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const files = new MemoryFileSystem();
    const start = () => new LogHistory({} as Binlog, files, "/data");
    files.makeDirectory("/data");
    files.open("/data/restored", "create").close();
    expect(start().isRestored).toBe(true);
    files.losePower(seed);
    expect(start().isRestored, `seed ${seed}`).toBe(true);
  }
});

test("the `restored` marker file stays until the node has made up for its votes and for its entries", () => {
  const files = new MemoryFileSystem();
  const start = () => new LogHistory({} as Binlog, files, "/data");
  files.makeDirectory("/data");
  files.open("/data/restored", "create").close();
  const history = start();
  history.setLoss("votes", false, silentLogger);
  expect(start().isRestored).toBe(true);
  history.setLoss("entries", false, silentLogger);
  expect(start().isRestored).toBe(false);
});
