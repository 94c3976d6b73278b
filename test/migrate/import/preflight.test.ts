/** Tests the checks that an import makes before it copies anything, and how it connects and logs in. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { importBetween, startProxy, startRedis, startTable } from "../../support/backup/import-bench.ts";
import { freePort } from "../../support/free-port.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { makeFolder } from "../../support/temporary-folder.ts";

test("an import refuses an unsuitable source or target with the reason, and copies nothing", async () => {
  const [redis, other, table] = await Promise.all([startRedis(), startRedis(), startTable()]);
  await redis.ask("SET", "k", "v");
  const refusal = async (source: string, target: string) => (await importBetween(source, target)).result;
  const saying = (info: string) => startProxy(redis, (command) => (command[0] === "INFO" ? ["ECHO", info] : command));
  const old = await saying("server_name:pika-cluster\r\npika_version:0.6.0");

  expect(await refusal(old, other.url)).toMatch(/^the source runs version 0.6.0, .*upgrade the cluster/);
  expect(await refusal(other.url, old)).toMatch(/^the target runs version 0.6.0, .*upgrade the cluster/);
  expect(await refusal(redis.url, `${table.url}/99`)).toMatch(/^the target refuses database 99: ERR DB index/);
  expect(await refusal(await saying("redis_version:2.6.17"), other.url)).toMatch(
    /^the source is Redis 2.6.17, which has no SCAN/,
  );
  expect(await refusal(await saying("redis_mode:sentinel"), other.url)).toMatch(/^the source is a Sentinel/);
  expect(await refusal(redis.url, await startProxy(redis, (command) => command))).toBe(
    "the source and the target are the same",
  );
  expect(await refusal(redis.url, `redis://127.0.0.1:${await freePort()}`)).toMatch(/^the target at .*ECONNREFUSED/);
  await other.ask("REPLICAOF", "127.0.0.1", String(await freePort()));
  expect(await refusal(redis.url, other.url)).toMatch(/^the target is a replica/);
  expect([await other.ask("DBSIZE"), await table.ask("DBSIZE")]).toEqual([0, 0]);
});

test("an import connects with TLS and a password, and never prints the password", async () => {
  const folder = makeFolder();
  const write = (name: string, text: string) => {
    writeFileSync(join(folder, name), text);
    return join(folder, name);
  };
  const { ca, cert, key } = await (await TestCa.create("test")).identity("redis");
  const [caFile, tlsPort] = [write("ca", ca), await freePort()];
  const tls = [
    "--tls-port",
    String(tlsPort),
    "--tls-cert-file",
    write("cert", cert),
    "--tls-key-file",
    write("key", key),
  ];
  const [redis, target] = await Promise.all([
    startRedis(...tls, "--tls-auth-clients", "no", "--requirepass", "se/cret"),
    startRedis("--rename-command", "AUTH", ""),
  ]);
  await redis.send([
    ["AUTH", "se/cret"],
    ["SET", "k", "v"],
  ]);
  const url = `rediss://127.0.0.1:${tlsPort}`;
  const from = (source: object) => importBetween("", target.url, { source: { url, caFile, ...source } });
  const runs = [
    await from({ url: url.replace("//", "//default:se%2Fcret@") }),
    await from({ passwordFile: write("password", "se/cret\r\n"), passwordVariable: "wrong" }),
    await from({ passwordVariable: "se/cret" }),
    await from({}),
    await from({ passwordVariable: "secret" }),
    await from({ passwordVariable: "se/cret", caFile: undefined }),
    await from({ url: url.replace("//", "//:se/cret@") }),
    await from({ url: url.replace("//", "//secret@") }),
    await importBetween(target.url.replace("//", "//:secret@"), target.url),
  ];
  const errors = [
    /NOAUTH/,
    /refuses the password: WRONGPASS/,
    /certificate/,
    /is not a URL of the form/,
    /a user and no password/,
    /unknown command/,
  ];
  expect(runs.map(({ result }) => result)).toEqual([
    true,
    true,
    true,
    ...errors.map((error) => expect.stringMatching(error)),
  ]);
  expect(JSON.stringify(runs)).not.toContain("cret");
});
