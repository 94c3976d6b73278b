import { existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { openSourceStore } from "../../../backup/standby/source-store.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

test("a standby can open a missing archive directory, never creates it, and fails every read until it exists", async () => {
  const parent = makeFolder();
  const directory = join(parent, "archive");
  const location = { url: `file://${directory}`, endpoint: "", region: "", caFile: "" };
  const store = await openSourceStore(location, { clock: new VirtualClock() });
  for (const read of [() => store.get("a"), () => store.listFolders(""), () => Array.fromAsync(store.list("log/"))])
    await expect(read()).rejects.toMatchObject({ code: "StoreUnreachable" });
  await expect(store.put("a", Buffer.from("x"))).rejects.toThrow("only reads");
  expect(existsSync(directory)).toBe(false);

  mkdirSync(directory);
  writeFileSync(join(directory, "a"), "x");
  expect([`${await store.get("a")}`, await store.get("b"), await store.listFolders("")]).toEqual(["x", undefined, []]);
});
