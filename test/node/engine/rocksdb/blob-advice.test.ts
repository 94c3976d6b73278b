import { execFile } from "node:child_process";
import { mkdtempDisposableSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { dropPageCache } from "../../../support/cloud/page-cache.ts";
import { canRun } from "../../../support/not-run.ts";
import { BLOB_READER, VALUE_BYTES, writeBlobs } from "../../../support/storage/blob-reader.ts";

const execute = promisify(execFile);
const SCANNED = 16;

test.runIf(canRun("the test of read-ahead", process.platform === "linux" ? "" : "it needs Linux"))(
  "a scan reads ahead in a blob file without a warning, and works without node:ffi too",
  async () => {
    // Use /var/tmp, because /tmp may be a tmpfs and the test measures disk reads.
    using folder = mkdtempDisposableSync("/var/tmp/pika-blobs-");
    const [location, link] = [join(folder.path, "database"), join(folder.path, "link")];
    await writeBlobs(location, 1, 500);
    symlinkSync(location, link);
    const valuesReadWith = async (NODE_OPTIONS: string) => {
      await dropPageCache(location);
      const output = await execute(process.execPath, [BLOB_READER, link, "scan", `${SCANNED}`], {
        env: { NODE_OPTIONS },
      });
      expect(output.stderr).toBe("");
      return Number(output.stdout) / VALUE_BYTES;
    };
    // Ignore the first run, because it may also read the program's own files from the disk.
    await valuesReadWith("");
    expect(await valuesReadWith("--no-experimental-ffi")).toBeLessThan(1.5 * SCANNED);
    expect(await valuesReadWith("")).toBeGreaterThan(1.5 * SCANNED);
  },
);
