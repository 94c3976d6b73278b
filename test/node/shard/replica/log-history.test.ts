import { expect, test } from "vitest";
import type { Binlog } from "../../../../node/binlog/binlog.ts";
import { LogHistory } from "../../../../node/shard/replica/log-history.ts";
import { MemoryFileSystem } from "../../../support/storage/memory-file-system.ts";

test("the file `restored` outlives a power cut once a node has seen it, even if its maker did not sync", () => {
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
