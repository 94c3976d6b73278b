import { Command } from "commander";
import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { addCompare } from "../../../operator/cli/compare-verb.ts";
import type { TableEnd } from "../../../operator/cli/import-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import { readAddress } from "../../../operator/redis/address.ts";

const TABLES: TableEnd = {
  help: "a table",
  addOptions: () => {},
  open: async (side, table) => ({ ...readAddress(side, { url: "redis://127.0.0.1" }), label: `table ${table}` }),
};

/** Runs `pika compare` with a fake comparison, which finds both sides equal only if it is asked for a sample. */
async function run(line: string, table?: TableEnd) {
  const seen = { exitCode: 0, errors: "", options: undefined as unknown };
  const program = new Command("pika")
    .exitOverride()
    .configureOutput({ writeErr: (errors) => Object.assign(seen, { errors }) });
  addCompare(
    program,
    {
      clock: new SystemClock(),
      output: new Output({ isTty: false, columns: 80, write: () => {} }),
      random: () => 0,
      signal: new AbortController().signal,
      environment: { PIKA_TARGET_PASSWORD: "to" },
      setExitCode: (exitCode) => Object.assign(seen, { exitCode }),
      compareServers: async (options) => Object.assign(seen, { options }).options.sampleSize !== undefined,
    },
    table,
  );
  await program.parseAsync(line.split(" "), { from: "user" }).catch(() => Object.assign(seen, { exitCode: 2 }));
  return seen;
}

test("compare parses its flags into options, and exits with 3 if source and target differ", async () => {
  expect(await run("compare redis://a redis://b")).toMatchObject({
    exitCode: 3,
    options: { target: { url: "redis://b", passwordVariable: "to" }, expiryToleranceMs: 2000, settleMs: 3000 },
  });
  const flags = "--sample 9 --expiry-tolerance 0.5 --settle 0 --limit 0 --no-functions -o json";
  expect(await run(`compare redis://a redis://b ${flags}`)).toMatchObject({
    exitCode: 0,
    options: {
      sampleSize: 9,
      expiryToleranceMs: 500,
      settleMs: 0,
      findingLimit: 0,
      skipsFunctions: true,
      isJson: true,
    },
  });
  expect((await run("compare redis://a redis://b --sample 0")).errors).toContain("a whole number from 1 to");
  expect((await run("compare redis://a redis://b --settle -1")).errors).toContain("expected seconds");
});

test("in the kubectl plugin, either side of compare may be a table name", async () => {
  expect((await run("compare orders redis://b", TABLES)).options).toMatchObject({
    source: { side: "source", label: "table orders" },
    target: { url: "redis://b" },
  });
  expect((await run("compare redis://a orders", TABLES)).options).toMatchObject({ target: { label: "table orders" } });
  expect((await run("compare redis://a orders --target-ca-file ca", TABLES)).errors).toContain(
    "need a URL as the target",
  );
});
