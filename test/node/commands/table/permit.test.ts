import { existsSync } from "node:fs";
import { describe, expect, it } from "vitest";
import { Argv } from "../../../../node/base/argv.ts";
import { sessionCommands } from "../../../../node/clients/commands/session-commands.ts";
import { readSortOptions } from "../../../../node/commands/keys/sort-options.ts";
import { CommandRegistry, commandNamed, dataCommands } from "../../../../node/commands/registry.ts";
import { findKeyPositions } from "../../../../node/commands/table/keys.ts";
import { permit } from "../../../../node/commands/table/permit.ts";
import { objectOf } from "../../../../node/commands/table/permit-texts.ts";
import { CATEGORIES } from "../../../../node/meta/acl/categories.ts";
import { Permissions } from "../../../../node/meta/acl/permissions.ts";
import { decodeReplies } from "../../../support/clients/reply-decoder.ts";
import { RespClient } from "../../../support/clients/resp-client.ts";
import { cacheFolder, hasMicromamba, MICROMAMBA_ADVICE } from "../../../support/conda.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { canRun } from "../../../support/not-run.ts";
import { budget, seedOr } from "../../../support/random-budget.ts";
import { RandomSource } from "../../../support/random-commands/family.ts";
import { hostileCommand } from "../../../support/random-commands/hostile.ts";
import { findRedisServer } from "../../../support/redis/redis-releases.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { hasRedis } from "../../../support/redis/side-by-side.ts";

const INSTALL_LIMIT_MS = 300_000;
const LOGIN = "orders_app";
const registry = new CommandRegistry([...dataCommands, ...sessionCommands]);
const argvOf = (words: readonly string[]) => Argv.join(words.map((word) => Buffer.from(word, "latin1")));
const callerWith = (rules: string) => ({ login: LOGIN, permissions: new Permissions(rules) });

it("a key is denied if matching it against an ACL pattern takes too long, even though it would match", () => {
  const caller = callerWith(`on +get ~*${"a".repeat(2000)}b`);
  expect(permit(caller, commandNamed("get"), Argv.of("get", `${"a".repeat(2100)}b`))).toBeUndefined();
  expect(permit(caller, commandNamed("get"), Argv.of("get", `${"a".repeat(60_000)}b`))).toEqual({
    reason: "key",
    position: 1,
  });
});

it("ACL LOG gets only the first 512 bytes of a denied key", () => {
  const denied = { login: LOGIN, name: "get", argv: Argv.of("get", "k".repeat(60_000)) };
  expect(objectOf({ ...denied, denial: { reason: "key", position: 1 } })).toBe("k".repeat(512));
});

it("no ACL rule grants a command that is reserved for the administrator", () => {
  const everything = callerWith(`on ~* &* +@all ${registry.all.map(({ name }) => `+${name}`).join(" ")}`);
  const denied = registry.all.filter((command) => permit(everything, command, Argv.of("x", "0", "0", "0")));
  const expected = registry.all.filter(({ isAdmin, name }) => isAdmin || /^acl\|(set|del)user$/.test(name));
  expect(denied.map(({ name }) => name)).toEqual(expected.map(({ name }) => name));
});

const TARGETS = [
  // Redis 7.0 does not have the ACL categories of modules.
  ...CATEGORIES.filter((name) => name !== "json" && name !== "bloom").map((name) => `@${name}`),
  ..."@all @all @all get SET del eval select publish client client|id client|list xinfo xinfo|stream object".split(" "),
];
const PATTERNS = ["*", "{t}*", "*a", "*[bc]", "?", "{t}?", "x", "k*", "\\*", ""];
const WRONG = "+nope -@nope +client|nope +get|a|b +client|id|x -get|a +get| %X~a %RR~a ) x #abc <none".split(" ");
const OTHER_COMMANDS = ["select 0", "select 1", "publish x m", "spublish ka m", "subscribe x ka", "psubscribe k* x"];

function anySelectorRule(random: RandomSource): string {
  return random.pick([
    () => `+${random.pick(TARGETS)}`,
    () => `${random.pick(["+", "-"])}${random.pick(TARGETS)}`,
    () => random.pick(["~", "%R~", "%w~"]) + random.pick(PATTERNS.slice(1)),
    () => random.pick(["~", "%R~", "%RW~", "&"]) + random.pick(PATTERNS.slice(1)),
    () => random.pick(["allkeys", "resetkeys", "&*", "resetchannels", "allcommands", "+select|0", "%R~*", "+@all"]),
  ])();
}

function anyRules(random: RandomSource): string[] {
  const selector = () => Array.from({ length: random.integer(1, 4) }, () => anySelectorRule(random)).join(" ");
  return Array.from({ length: random.integer(1, 4) }, () => {
    if (random.chance(0.04)) return [random.pick(WRONG)];
    if (random.chance(0.2)) return [random.pick(["on", "off", "nopass", ">a", ">b", "resetpass", "clearselectors"])];
    if (random.chance(0.3)) return random.pick([[`(${selector()})`], `(${selector()})`.split(" ")]);
    return selector().split(" ");
  }).flat();
}

/**
 * Whether a SORT has valid options and no patterns. Only such a SORT can be compared with Redis.
 * Redis's ACL DRYRUN does not check patterns, and a SORT with invalid options accesses no key.
 */
function isPlainSort(argv: Argv): boolean {
  const options = readSortOptions(argv, true);
  return typeof options !== "string" && options.by.kind !== "key" && options.gets.length === 0;
}

/** Returns a random command that Redis has too, and whose ACL result must match Redis's (docs/operations/users.md). */
function anyCommand(random: RandomSource): readonly string[] {
  for (;;) {
    const words = random.chance(0.1) ? random.pick(OTHER_COMMANDS).split(" ") : hostileCommand(random);
    const argv = argvOf(words);
    const command = registry.resolve(argv);
    if (typeof command === "string" || command.isAdmin || words.some((word) => /[^ -~]/.test(word))) continue;
    const isOwnWay = /^(acl\||select$|wait$)/.test(command.name) && !OTHER_COMMANDS.includes(words.join(" "));
    if (command.name.startsWith("sort") && !isPlainSort(argv)) continue;
    // Skip the SET conditions that read the value, because Redis 7 does not have them.
    if (command.name === "set" && words.slice(3).some((word) => /^(vx|ifd?(eq|ne))$/i.test(word))) continue;
    // Redis checks no key of a PFMERGE without sources.
    if (command.name === "pfmerge" && words.length === 2) continue;
    if (!isOwnWay && argv.sizeBytes() < 500 && findKeyPositions(command.keys, argv) !== undefined) return words;
  }
}

const has74 = canRun(
  "comparisons of ACL rules with Redis 7.4",
  existsSync(`${cacheFolder()}/redis-server-7.4.7`) || hasMicromamba() ? "" : MICROMAMBA_ADVICE,
);

describe.each([
  ["7.0", hasRedis],
  ["7.4", has74],
] as const)("compared with Redis %s", (version, isThere) => {
  it.runIf(isThere)(
    "random ACL rules give the same replies to SETUSER, GETUSER, LIST and DRYRUN",
    { timeout: INSTALL_LIMIT_MS },
    async () => {
      const redis = await RedisServer.start({}, findRedisServer(version));
      const cluster = await startThreeNodes({ nodeCount: 1 });
      const ours = await RespClient.connect(cluster.port);
      const verdicts = new Set<string>();
      const differences: string[] = [];
      try {
        if (version === "7.4") cluster.changeTable("orders", { redisVersion: version });
        await ours.exchange([["auth", "orders", "pw"]]);
        const random = new RandomSource(seedOr(1));
        for (let round = 0; round < budget(150); round++) {
          const changes = [["reset", ...anyRules(random)], anyRules(random)].map((words) => [
            "setuser",
            LOGIN,
            ...words,
          ]);
          const tries = Array.from({ length: 25 }, () => ["dryrun", LOGIN, ...anyCommand(random)]);
          const commands = [...changes, ["getuser", LOGIN], ["list"], ...tries].map((words) => ["acl", ...words]);
          const [mine, theirs] = await Promise.all([ours.exchange(commands), redis.exchange(commands)]);
          for (const [i, words] of commands.entries()) {
            const [got, wanted] = [mine, theirs].map((replies) => comparable(words, replies[i] as Buffer, version));
            // Skip a command, or a form of it, that this version of Redis does not have yet.
            if (/^{"error":"ERR (Command .* not found|wrong number)/.test(wanted as string)) continue;
            if (got !== wanted) differences.push(JSON.stringify({ words, got, wanted, changes }));
            if (words[1] === "dryrun") verdicts.add(/\w+(?="$)/.exec(got as string)?.[0] ?? "");
          }
        }
        expect(differences.slice(0, 10)).toEqual([]);
        expect([...verdicts]).toEqual(expect.arrayContaining(["OK", "command", "key", "channel"]));
      } finally {
        ours.close();
        await redis.stop();
      }
    },
  );
});

/**
 * Removes the parts of an ACL reply that may differ from Redis's.
 * Redis 7.0 recomputes a user's command rules when it prints them, while Redis 7.4 and this server print them as given.
 */
function comparable([, subcommand]: readonly string[], bytes: Buffer, version: string): string {
  const [reply] = decodeReplies(bytes);
  // When SETUSER removes a password that does not exist, our error shows the password's hash.
  if (subcommand === "setuser") return JSON.stringify(reply).replace(/'[<!]\w+'/, "");
  const text = JSON.stringify(subcommand === "list" ? (reply as string[]).find((line) => line.includes(LOGIN)) : reply);
  return version === "7.4" ? text : text?.replace(/[+-]@all[^")(]*| sanitize-payload|,"sanitize-payload"/g, "");
}
