import { expect, test } from "vitest";
import { tableSpecSchema } from "../../../../../node/meta/api/manager-api.ts";
import { readPasswords } from "../../../../../operator/api/v1alpha1/passwords.ts";
import { tableSpec } from "../../../../../operator/api/v1alpha1/pika-table.ts";
import { convertFeatures, describeFieldFault } from "../../../../../operator/api/v1alpha1/table/features.ts";

const parse = (spec: object) => tableSpec.safeParse({ clusterRef: { name: "c" }, ...spec });
const user = (name: string, rules = "+get ~*") => ({ name, rules, passwordSecretRef: { name: "s", key: name } });

function convert(spec: object, values: Record<string, string> = {}) {
  const hashPassword = (password: string) => Buffer.from(password).toString("hex").padEnd(64, "0");
  return convertFeatures(tableSpec.parse({ clusterRef: { name: "c" }, ...spec }), {
    lookup: () => values,
    hashPassword,
  });
}

test.each([
  {},
  { users: [], quota: {}, redisVersion: "7.0", priority: "Normal", modules: [] },
  { quota: { evictionPolicy: "noeviction" } },
])("a table spec with only default values enables no features: %j", (spec) =>
  expect(convert(spec)).toStrictEqual({ features: {}, faults: [], passwords: new Map() }),
);

test("a table's users, quota and redisVersion convert to a valid manager spec, whatever the order of the users", () => {
  const spec = { quota: { maxBytes: "2Gi", maxOpsPerSecond: 5, evictionPolicy: "allkeys-lru" }, redisVersion: "7.4" };
  const values = { a: "1", "a-previous": "2", b: "3" };
  const { features, passwords } = convert({ ...spec, users: [user("b"), user("a")] }, values);
  expect(convert({ ...spec, users: [user("a"), user("b")] }, values).features).toEqual(features);
  expect(tableSpecSchema.pick({ users: true, quota: true, redisVersion: true }).parse(features)).toEqual(features);
  expect(features).toMatchObject({ ...spec, quota: { ...spec.quota, maxBytes: 2 ** 31 } });
  expect(features.users).toMatchObject([{ name: "a", isDeclared: true, passwordHashes: { length: 2 } }, { name: "b" }]);
  expect(passwords.get("a")).toEqual(["1", "2"]);
});

test("`modules` is deduplicated and put in a fixed order", () => {
  expect(convert({ modules: ["bloom", "json"] }).features).toEqual({ modules: ["json", "bloom"] });
  expect(convert({ modules: ["bloom", "bloom"] }).features).toEqual({ modules: ["bloom"] });
});

test.each([
  ["1", 1],
  ["3k", 3000],
  ["3Ki", 3072],
  ["500M", 5e8],
  ["7Pi", 7 * 2 ** 50],
  ["0Gi", undefined],
  ["8Pi", undefined],
])("quota.maxBytes %s is parsed as %s", (maxBytes, bytes) => {
  const { features, faults } = convert({ quota: { maxBytes } });
  expect(features.quota?.maxBytes).toBe(bytes);
  expect(faults.map(({ path }) => path.join("."))).toEqual(bytes ? [] : ["quota.maxBytes"]);
});

test.each(["+nosuchcommand", "+@nosuchcategory", "nopass", ">hunter2", "(+get"])(
  "a new user with an invalid ACL rule is left out, and the error names the field: %s",
  (rules) => {
    const { features, faults, passwords } = convert({ users: [user("a"), user("b", rules)] }, { a: "1", b: "2" });
    expect([features.users?.map(({ name }) => name), [...passwords.keys()]]).toEqual([["a"], ["a"]]);
    expect(faults.map(describeFieldFault)).toEqual([
      expect.stringMatching(/^spec\.users\[1\]\.rules: user b: (?!.*hunter2)/),
    ]);
  },
);

test.each([
  [{ users: [user("a"), user("a")] }, "users.1.name"],
  [{ users: [user("a_b")] }, "users.0.name"],
  [{ quota: { maxBytes: "1Gi", evictionPolicy: "lru" } }, "quota.evictionPolicy"],
  [{ quota: { evictionPolicy: "allkeys-lru" } }, "quota.evictionPolicy"],
  [{ redisVersion: 7.4 }, "redisVersion"],
  [{ quota: { maxConnections: 0 } }, "quota.maxConnections"],
  [{ priority: "high" }, "priority"],
  [{ modules: ["search"] }, "modules.0"],
])("the schema refuses an invalid table spec and names the field: %j, field %s", (spec, field) => {
  expect(parse(spec).error?.issues.map(({ path }) => path.join("."))).toEqual([field]);
});

test.each<[Record<string, string> | undefined, string[] | RegExp]>([
  [{ k: "new" }, ["new"]],
  [{ k: "new", "k-previous": "old" }, ["new", "old"]],
  [{ k: "new", "k-previous": "" }, ["new"]],
  [{ k: "new", "k-previous": "new" }, ["new"]],
  [{ k: "new", "k-previous": "old\n" }, /^SecretInvalid the value of k-previous in Secret s has a line break/],
  [{ "k-previous": "old" }, /^SecretNotFound Secret s has no value for the key k$/],
  [undefined, /^SecretNotFound there is no Secret s$/],
])("readPasswords returns a Secret's current and previous password, or an error: %j gives %s", (values, expected) => {
  const { passwords, fault } = readPasswords({ name: "s", key: "k" }, () => values);
  if (Array.isArray(expected)) expect(passwords).toEqual(expected);
  else expect(`${fault?.reason} ${fault?.message}`).toMatch(expected);
});

test("an inherited property such as constructor is not read as a Secret's key", () => {
  expect(readPasswords({ name: "s", key: "constructor" }, () => ({})).fault?.reason).toBe("SecretNotFound");
});
