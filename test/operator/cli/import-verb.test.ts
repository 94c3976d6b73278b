import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { expect, test } from "vitest";
import { finishImport } from "../../../migrate/import/follow/finish.ts";
import { runFollow } from "../../../migrate/import/follow/run-follow.ts";
import { runImport } from "../../../migrate/import/run-import.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { addImport } from "../../../operator/cli/import-verb.ts";
import { Output } from "../../../operator/cli/output.ts";
import { startProxy, startRedis } from "../../support/backup/import-bench.ts";
import { freePort } from "../../support/free-port.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

async function run(args: readonly string[], environment: Readonly<Record<string, string>> = {}) {
  const seen = { exitCode: 0, errors: "", failure: "" };
  const program = new Command("pika")
    .exitOverride()
    .configureOutput({ writeErr: (text) => Object.assign(seen, { errors: text }) });
  addImport(program, {
    clock: new SystemClock(),
    output: new Output({ isTty: false, columns: 80, write: () => {} }),
    random: () => 0,
    signal: new AbortController().signal,
    environment,
    importServer: runImport,
    followServer: runFollow,
    finishImport,
    importFile: () => Promise.reject(new Error("the source is no file")),
    setExitCode: (exitCode) => Object.assign(seen, { exitCode }),
  });
  await program
    .parseAsync(["import", "--state-file", join(makeFolder(), "state"), ...args], { from: "user" })
    .catch((error: Error) => {
      seen.exitCode = -1;
      seen.failure = error.message;
    });
  return seen;
}

test("import exits with 3 if keys were skipped, and with 0 otherwise", async () => {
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

test("a usage error of import does not print the password", async () => {
  const { errors } = await run(["a", "b", "--to=redis://user:secret@host"]);
  expect(errors).toContain("unknown option '--to=redis://…@host'");
});

test("import verifies the target's certificate against --target-tls-server-name, which a port-forward needs", async () => {
  const folder = makeFolder();
  const pems = await (await TestCa.create("test")).identity("redis", { names: ["demo.default.svc"] });
  for (const name of ["ca", "cert", "key"] as const) writeFileSync(join(folder, name), pems[name]);
  const port = String(await freePort());
  const tls = ["--tls-port", port, "--tls-cert-file", join(folder, "cert"), "--tls-key-file", join(folder, "key")];
  const [source, target] = await Promise.all([startRedis(), startRedis(...tls, "--tls-auth-clients", "no")]);
  await source.ask("SET", "k", "v");
  const args = [source.url, `rediss://127.0.0.1:${port}`, "--target-ca-file", join(folder, "ca")];
  const named = (name: string) => run([...args, "--target-tls-server-name", name]);
  expect((await run(args)).failure).toMatch(/altnames.*; pass one of its names with --target-tls-server-name$/);
  expect((await named("other.default.svc")).failure).toMatch(/altnames: DNS:demo.default.svc/);
  expect((await named("demo:9221")).failure).toMatch(/must be a DNS name without a port/);
  expect([(await named("demo.default.svc")).exitCode, await target.ask("GET", "k")]).toEqual([0, "v"]);
});

test("a client certificate is presented to a server that requires one", async () => {
  const folder = makeFolder();
  const pems = await (await TestCa.create("test")).identity("redis", { names: ["db.example"] });
  const [ca = "", cert = "", key = ""] = (["ca", "cert", "key"] as const).map((name) => {
    writeFileSync(join(folder, name), pems[name]);
    return join(folder, name);
  });
  const port = String(await freePort());
  const tls = ["--tls-port", port, "--tls-cert-file", cert, "--tls-key-file", key, "--tls-ca-cert-file", ca];
  const [source, target] = await Promise.all([startRedis(), startRedis(...tls)]);
  await source.ask("SET", "k", "v");
  const runWith = (...flags: string[]) =>
    run([
      source.url,
      `rediss://127.0.0.1:${port}`,
      "--target-ca-file",
      ca,
      "--target-tls-server-name",
      "db.example",
      ...flags,
    ]);
  expect((await runWith()).failure).toMatch(
    /pass a client certificate with --target-cert-file|closed|ECONNRESET|EPIPE/,
  );
  expect((await runWith("--target-cert-file", cert)).failure).toContain("must be given together");
  expect((await runWith("--target-cert-file", cert, "--target-key-file", ca)).failure).toContain("unencrypted key");
  expect((await runWith("--source-cert-file", cert, "--source-key-file", key)).failure).toContain("rediss://");
  expect((await runWith("--target-cert-file", cert, "--target-key-file", key)).exitCode).toBe(0);
  expect(await target.ask("GET", "k")).toBe("v");
});

test("`import finish` is a subcommand, but `finish` is a file name if a target follows", async () => {
  const target = "redis://127.0.0.1:1";
  expect((await run(["finish"])).failure).toMatch(/^no import is running with /);
  expect((await run(["finish", target])).failure).toBe("the source is no file");
  expect((await run(["finish", "--replace"])).errors).toContain("takes only --state-file, not --replace");
  expect((await run(["dump.rdb"])).errors).toContain("missing required argument 'target'");
  expect((await run(["--follow", "dump.rdb", target])).errors).toContain("--follow needs a server's URL");
  expect((await run(["--delete-extra", target, target])).errors).toContain("--delete-extra needs --follow");
  expect((await run(["--accept-source-loss", "1", target, target])).errors).toContain("loss needs --follow");
});

test("import --max-keys-per-second lowers the SCAN count, and needs a source URL and a positive number", async () => {
  const [source, target] = await Promise.all([startRedis(), startRedis()]);
  await source.ask("SET", "k", "v");
  const scans: string[] = [];
  const watched = await startProxy(source, (command) => {
    if (command[0] === "SCAN") scans.push(command.join(" "));
    return command;
  });
  const runWith = (from: string, limit: string) => run([from, target.url, "--max-keys-per-second", limit]);
  expect([(await runWith(watched, "2000")).exitCode, scans.at(-1)]).toEqual([0, "SCAN 0 COUNT 100"]);
  expect((await runWith(watched, "0")).errors).toContain("expected a whole number of keys, at least 1");
  expect((await runWith("dump.rdb", "1")).errors).toContain("--max-keys-per-second needs a URL");
});
