import { Command } from "commander";
import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { addExport } from "../../../operator/cli/export-verb.ts";
import { addImport } from "../../../operator/cli/import-verb.ts";
import { Output } from "../../../operator/cli/output.ts";

/** Runs an RDB import or export command with a fake implementation, which reports that some data was left out. */
async function run(...args: readonly string[]) {
  const seen = { exitCode: 0, errors: "", options: undefined as unknown };
  const program = new Command("pika")
    .exitOverride()
    .configureOutput({ writeErr: (errors) => Object.assign(seen, { errors }) });
  const work = (options: unknown) => {
    seen.options = options;
    return Promise.resolve(false);
  };
  const deps = {
    clock: new SystemClock(),
    output: new Output({ isTty: false, columns: 80, write: () => {} }),
    random: () => 0,
    signal: new AbortController().signal,
    environment: { PIKA_SOURCE_PASSWORD: "from", PIKA_TARGET_PASSWORD: "to" },
    setExitCode: (exitCode: number) => Object.assign(seen, { exitCode }),
    followServer: () => Promise.reject(new Error("the source is no server")),
    finishImport: () => Promise.reject(new Error("no import is running")),
    importServer: () => Promise.reject(new Error("the source is no server")),
    importFile: work,
    exportFile: work,
  };
  addImport(program, deps);
  addExport(program, deps);
  await program.parseAsync(args, { from: "user" }).catch(() => Object.assign(seen, { exitCode: 2 }));
  return seen;
}

test("export parses its flags into options, and exits with 3 if the export is incomplete", async () => {
  expect(await run("export", "redis://127.0.0.1", "dump.rdb", "--no-functions", "--patience", "5")).toMatchObject({
    exitCode: 3,
    options: {
      source: { url: "redis://127.0.0.1", passwordVariable: "from" },
      path: "dump.rdb",
      skipsFunctions: true,
      patienceSeconds: 5,
    },
  });
});

test("import treats a source that is not a URL as a file", async () => {
  expect(
    await run("import", "dump.rdb", "redis://127.0.0.1", "--replace", "--salvage", "--source-database", "2"),
  ).toMatchObject({
    exitCode: 3,
    options: {
      path: "dump.rdb",
      target: { passwordVariable: "to" },
      isReplacing: true,
      isSalvaging: true,
      database: 2,
    },
  });
});

test("import refuses flags that do not apply to its kind of source", async () => {
  const url = "redis://127.0.0.1:1";
  expect((await run("import", url, url, "--salvage")).errors).toContain("need an RDB file as the source");
  expect((await run("import", "dump.rdb", url, "--source-ca-file", "ca")).errors).toContain("need a URL as the source");
  expect((await run("import", "dump.rdb", url, "--source-database", "x")).errors).toContain("the number of a database");
});
