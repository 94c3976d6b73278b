import { describe, expect, test } from "vitest";
import { environmentName, flagName, type OptionTable, readOptions } from "../../../node/base/options.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { etcdMemberOptions } from "../../../operator/etcd-member-options.ts";
import { managerOptions } from "../../../operator/manager-options.ts";
import { operatorOptions } from "../../../operator/operator-options.ts";

const table = {
  cacheBytes: { kind: "bytes", default: 1024, min: 16, max: 2 ** 40, help: "cache" },
  fsync: { kind: "choice", default: "everysec", choices: ["always", "everysec", "no"], help: "policy" },
  maxClients: { kind: "count", default: 10, min: 1, max: 100, help: "clients" },
  verbose: { kind: "flag", default: false, help: "talk" },
  managers: { kind: "list", default: [], help: "addresses" },
  name: { kind: "text", default: "", pattern: /^[a-z]*$/, help: "name" },
} as const satisfies OptionTable;

const layer = (values: Record<string, string | number | boolean>) => ({
  describe: (option: string) => `--${flagName(option)}`,
  values,
});

describe("readOptions", () => {
  test("returns the default of each option that is not set", () => {
    expect(readOptions(table, [])).toEqual({
      cacheBytes: 1024,
      fsync: "everysec",
      maxClients: 10,
      verbose: false,
      managers: [],
      name: "",
    });
  });

  test("takes each option from the first source that sets it", () => {
    const values = readOptions(table, [layer({ fsync: "no" }), layer({ fsync: "always", cacheBytes: "64Mi" })]);
    expect(values.fsync).toBe("no");
    expect(values.cacheBytes).toBe(64 * 2 ** 20);
  });

  test("parses comma-separated lists and booleans", () => {
    const values = readOptions(table, [layer({ managers: "a:1, b:2", verbose: "true" })]);
    expect(values.managers).toEqual(["a:1", "b:2"]);
    expect(values.verbose).toBe(true);
  });

  test.each([
    [{ fsync: "never" }, '--fsync is "never"; allowed are always, everysec, no'],
    [{ maxClients: 0 }, "--max-clients is 0; allowed is a whole number from 1 to 100"],
    [{ maxClients: "1.5" }, '--max-clients is "1.5"; allowed is a whole number from 1 to 100'],
    [{ cacheBytes: "8" }, '--cache-bytes is "8"; allowed is an amount of bytes'],
    [{ cacheBytes: "8" }, "write a unit, such as 8Mi or 8Gi"],
    [{ cacheBytes: "20GB" }, "write 20Gi"],
    [{ cacheBytes: "500m" }, "write 500Mi"],
    [{ verbose: "yes" }, '--verbose is "yes"; allowed are true and false'],
    [{ name: "A b" }, '--name is "A b"; allowed is a text like'],
    [{ colour: "red" }, "--colour is not an option; valid options are cacheBytes"],
  ])("rejects invalid input and explains what is allowed: %o", (values, message) => {
    expect(() => readOptions(table, [layer(values as Record<string, string>)])).toThrow(message);
  });
});

describe("the environment variables that Kubernetes sets for Services", () => {
  const tables = { nodeOptions, managerOptions, operatorOptions, etcdMemberOptions };

  test.each(Object.entries(tables))(
    "are ignored even if they have the name of a port option: %s",
    (_name, options: OptionTable) => {
      const links = Object.keys(options).filter((option) => option.toLowerCase().endsWith("port"));
      const values = Object.fromEntries(links.map((option) => [option, "tcp://10.0.0.1:9221"]));
      const defaults = readOptions(options, []);
      expect(readOptions(options, [{ describe: environmentName, values }])).toEqual(defaults);
      for (const option of links) {
        const typed = [{ describe: (name: string) => `--${flagName(name)}`, values: { [option]: values[option] } }];
        expect(() => readOptions(options, typed)).toThrow("allowed is a whole number");
      }
    },
  );
});

describe("a byte-size option", () => {
  const bytes = { size: { kind: "bytes", default: 7, min: 0, max: Number.MAX_SAFE_INTEGER, help: "size" } } as const;

  test.each([
    ["0", 0],
    ["12k", 12_000],
    ["3Gi", 3 * 2 ** 30],
    ["1T", 1e12],
    ["1.5Gi", 1.5 * 2 ** 30],
  ])("parses %s as %s bytes", (text, size) => expect(readOptions(bytes, [layer({ size: text })]).size).toBe(size));

  test.each(["", "-1", "1.5", "1KB", "999999999999999Ti"])("rejects %j", (text) => {
    expect(() => readOptions(bytes, [layer({ size: text })])).toThrow("an amount of bytes");
  });
});

test("an option's name maps to a kebab-case flag and a PIKA_ environment variable", () => {
  expect(flagName("slowlogMicros")).toBe("slowlog-micros");
  expect(environmentName("slowlogMicros")).toBe("PIKA_SLOWLOG_MICROS");
});
