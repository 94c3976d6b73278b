import { readFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { MAX_CACHED_RULES, PermissionsCache } from "../../../../node/meta/acl/permissions.ts";
import {
  applyUserRules,
  declaredRules,
  findRulesFault,
  MAX_PASSWORDS_OF_USER,
  parseStoredRules,
  printRules,
} from "../../../../node/meta/acl/rules.ts";
import type { TableUser } from "../../../../node/meta/tables/table-users.ts";
import { budget } from "../../../support/random-budget.ts";
import { commandNamesFile } from "../../../support/reference/command-names.ts";

const NOTHING = "off resetchannels -@all";
const hash = (n: number) => String(n).padStart(64, "0");

it("the list of ACL command names that `make docs` generates is up to date", () => {
  const [path, text] = commandNamesFile();
  expect(readFileSync(join(import.meta.dirname, "../../../..", path), "utf8")).toBe(text);
});

describe("the ACL rules of a declared user", () => {
  it.each([
    ["", "on resetchannels -@all"],
    ["+@READ\n  ~app:*", "on ~app:* resetchannels -@all +@read"],
    ["reset +get", "on resetchannels -@all +get"],
    ["off allkeys allchannels allcommands -migrate", "off ~* &* +@all -migrate"],
    ["%R~* %W~* (%w~a &b +select|0)", "on ~* resetchannels -@all (%W~a resetchannels &b -@all +select|0)"],
  ])("are normalized from %j to %j", (rules, stored) => {
    expect(findRulesFault(rules)).toBeUndefined();
    expect(declaredRules(rules)).toBe(stored);
    expect(declaredRules(stored)).toBe(stored);
  });

  it.each([
    ["+get >secret", /cannot set passwords/],
    ["(>secret)", /cannot set passwords/],
    ["NOPASS", /cannot set passwords/],
    [`#${hash(1)}`, /cannot set passwords/],
    ["+gett", /^rule '\+gett': Unknown command/],
    ["+@reads", /^rule '\+@reads': Unknown command or category/],
    ["(+get ~a", /^rule '\(\+get': Unmatched parenthesis/],
    ["%~a", /Syntax error/],
    ["%R", /Syntax error/],
    ["+\u212aeys", /Unknown command/],
    ["~a ".repeat(2000), /at most 4096 characters/],
  ])("are rejected and grant no permissions if they are invalid: %j", (rules, fault) => {
    expect(findRulesFault(rules)).toMatch(fault);
    expect(findRulesFault(rules)).not.toContain("secret");
    expect(declaredRules(rules)).toBe(NOTHING);
  });
});

describe("ACL SETUSER", () => {
  it("preserves the user's other fields, and accepts passwords only as hashes", () => {
    const user: TableUser = { name: "a", id: 7, rules: "on nopass ~* &* +@all", passwordHashes: [] };
    expect(applyUserRules(user, "a", [`#${hash(1)}`, "-get"])).toEqual({
      ...user,
      rules: "on ~* &* +@all -get",
      passwordHashes: [hash(1)],
    });
    expect(applyUserRules(user, "a", [">secret"])).toMatch(/^Error in ACL SETUSER modifier '>\.\.\.': .* hash$/);
    const many = Array.from({ length: MAX_PASSWORDS_OF_USER + 1 }, (_, i) => `#${hash(i)}`);
    expect(applyUserRules(user, "a", many)).toMatch(/at most 16 passwords/);
  });

  it.each(["(~a) +get)", "+get|a +@all", "(+select|0))"])(
    "rejects a rule that would grant more after it is stored and parsed again: %j",
    (word) => {
      expect(applyUserRules(undefined, "a", [word])).toMatch(/Syntax error$/);
    },
  );

  const pieces = [
    ..."()~%&+-@|*RWrw \n\0é#!",
    "\ud800",
    "get",
    "config",
    "all",
    "read",
    "on",
    "reset",
    "allkeys",
    hash(1),
  ];
  const anyWord = fc.oneof(
    fc.array(fc.constantFrom(...pieces), { maxLength: 6 }).map((parts) => parts.join("")),
    fc
      .tuple(
        fc.constantFrom("~", "%R~", "&", "+get|", "(~", "(&"),
        fc.array(fc.constantFrom(...pieces), { maxLength: 3 }),
      )
      .map(([head, parts]) => head + parts.join("")),
    fc.constantFrom("(", ")", "+get)", "-@read", "+config|get", "nopass"),
  );

  it("turns random input into either a one-line error or rules that round-trip through storage", async () => {
    let acceptedCount = 0;
    await fc.assert(
      fc.property(fc.array(anyWord, { maxLength: 4 }), fc.array(anyWord, { maxLength: 2 }), (first, second) => {
        const user = applyUserRules(undefined, "a", first);
        if (typeof user === "string") return /^[^\r\n]{1,400}$/.test(user);
        acceptedCount++;
        expect(printRules(parseStoredRules(user.rules))).toBe(user.rules);
        expect(applyUserRules(user, "a", second)).toEqual(applyUserRules(undefined, "a", [...first, ...second]));
        return true;
      }),
      { numRuns: budget(5000) },
    );
    expect(acceptedCount).toBeGreaterThan(500);
  });
});

it("stored rules may name unknown commands, but malformed stored rules grant no permissions", () => {
  expect(printRules(parseStoredRules("on ~* &* +@all -later -@newer"))).toBe("on ~* &* +@all -later -@newer");
  expect(printRules(parseStoredRules("on ~* &* +@all (-get"))).toBe(NOTHING);
});

it("PermissionsCache returns the same object for equal rules until it evicts them", () => {
  const cache = new PermissionsCache();
  const first = cache.of("on ~first");
  expect(cache.of("on ~first")).toBe(first);
  for (let i = 0; i < MAX_CACHED_RULES; i++) cache.of(`on ~${i}`);
  expect(cache.of("on ~first")).not.toBe(first);
});
