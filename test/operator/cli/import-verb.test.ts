import { join } from "node:path";
import { Command } from "commander";
import { expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import { addImport } from "../../../operator/cli/import-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import { makeFolder, startRedis } from "../../support/import-bench.ts";

async function run(args: readonly string[], environment: Readonly<Record<string, string>> = {}) {
  const seen = { exitCode: 0, errors: "" };
  const program = new Command("pika")
    .exitOverride()
    .configureOutput({ writeErr: (text) => Object.assign(seen, { errors: text }) });
  addImport(program, {
    clock: new SystemClock(),
    output: new Output({ isTty: false, columns: 80, write: () => {} }),
    random: () => 0,
    signal: new AbortController().signal,
    environment,
    setExitCode: (exitCode) => Object.assign(seen, { exitCode }),
  });
  await program
    .parseAsync(["import", "--state-file", join(makeFolder(), "state"), ...args], { from: "user" })
    .catch(() => {
      seen.exitCode = -1;
    });
  return seen;
}

test("the exit code tells whether keys were left out", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis("--requirepass", "secret")]);
  await source.send([
    ["SET", "k", "new"],
    ["SELECT", "1"],
    ["SET", "k", "other"],
  ]);
  await target.send([
    ["AUTH", "secret"],
    ["SET", "k", "old"],
  ]);
  const environment = { PIKA_TARGET_PASSWORD: "secret" };
  expect([(await run([source.url, `${target.url}/0`], environment)).exitCode, await target.ask("GET", "k")]).toEqual([
    3,
    "old",
  ]);
  expect((await run([`${source.url}/0`, target.url, "--replace"], environment)).exitCode).toBe(0);
  expect(await target.ask("GET", "k")).toBe("new");
});

test("wrong usage does not repeat a password", async () => {
  const { errors } = await run(["a", "b", "--to=redis://user:secret@host"]);
  expect(errors).toContain("unknown option '--to=redis://…@host'");
});
