import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { canonicalJson, findDifference } from "../../../../operator/kube/core/intent.ts";

describe("a desired object is satisfied", () => {
  test.each<[string, object, object]>([
    ["by a live object with extra fields", { spec: { a: 1 } }, { spec: { a: 1, b: 2 }, status: {} }],
    ["by an item of a list response, which lacks kind and apiVersion", { kind: "X", apiVersion: "v1", a: 1 }, { a: 1 }],
    [
      "if its empty values are absent from the live object",
      { labels: {}, args: [], on: false, text: "", count: 0, gone: undefined },
      {},
    ],
    [
      "by equal quantities in another notation",
      { limits: { cpu: 1, memory: "1024Mi" } },
      { limits: { cpu: "1", memory: "1Gi" } },
    ],
    [
      "by an equal storage size in another unit",
      { resources: { requests: { storage: "1Gi" } } },
      { resources: { requests: { storage: "1024Mi" } } },
    ],
    [
      "by reordered containers with an extra sidecar",
      { containers: [{ name: "a", image: "x" }, { name: "b" }] },
      { containers: [{ name: "sidecar" }, { name: "b", image: "y" }, { name: "a", image: "x", tty: true }] },
    ],
    [
      "by a port with defaulted fields",
      { ports: [{ port: 1 }] },
      { ports: [{ port: 1, protocol: "TCP", nodePort: 5 }] },
    ],
    [
      "by reordered container ports that share a number but differ in protocol",
      { containers: [{ name: "a", ports: [{ containerPort: 1 }, { containerPort: 1, protocol: "UDP", name: "u" }] }] },
      {
        containers: [
          {
            name: "a",
            ports: [
              { containerPort: 1, protocol: "UDP", name: "u" },
              { containerPort: 1, protocol: "TCP" },
            ],
          },
        ],
      },
    ],
    [
      "by a selector with an extra, empty matchExpressions",
      { podSelector: { matchLabels: { a: "1" } } },
      { podSelector: { matchLabels: { a: "1" }, matchExpressions: [] } },
    ],
    ["by an identical empty selector", { namespaceSelector: {} }, { namespaceSelector: {} }],
    ["by an equal list in a field named like an Object.prototype method", { valueOf: [[]] }, { valueOf: [[]] }],
    ["by an unkeyed list whose elements have extra fields", { items: [{ a: 1 }] }, { items: [{ a: 1, b: 2 }] }],
  ])("%s", (_, intent, live) => {
    expect(findDifference(intent, live)).toBeUndefined();
  });
});

describe("a desired object is not satisfied", () => {
  test.each<[string, object, object, string]>([
    ["by another value", { spec: { a: 1 } }, { spec: { a: 2 } }, "spec.a"],
    ["by a number in place of a string", { port: "80" }, { port: 80 }, "port"],
    ["by a selector with an extra key", { selector: { a: "1" } }, { selector: { a: "1", b: "" } }, "selector.b"],
    [
      "by a selector with extra matchExpressions",
      { spec: { podSelector: { matchLabels: { a: "1" } } } },
      { spec: { podSelector: { matchLabels: { a: "1" }, matchExpressions: [{ key: "b" }] } } },
      "spec.podSelector.matchExpressions",
    ],
    ["if a field is missing", { spec: { a: { b: 1 } } }, { spec: {} }, "spec.a"],
    ["if a list element is missing", { env: [{ name: "A" }] }, { env: [{ name: "B" }] }, "env.0"],
    [
      "by a NetworkPolicy rule with an extra port",
      { spec: { ingress: [{ ports: [{ port: 1 }] }] } },
      { spec: { ingress: [{ ports: [{ port: 1 }, { port: 2 }] }] } },
      "spec.ingress.0.ports",
    ],
    ["by an unkeyed list with an extra element", { args: ["a"] }, { args: ["a", "b"] }, "args"],
    ["by an unkeyed list in another order", { args: ["a", "b"] }, { args: ["b", "a"] }, "args.0"],
    [
      "by an env value that is equal only if it is read as a quantity",
      { env: [{ name: "A", value: "1" }] },
      { env: [{ name: "A", value: "1000m" }] },
      "env.0.value",
    ],
    ["by a scalar in place of a map", { a: { b: 1 } }, { a: 1 }, "a"],
    ["by a scalar in place of a list", { a: [1] }, { a: 1 }, "a"],
    ["by an empty map in place of a non-empty one", { a: { b: 1 } }, { a: {} }, "a.b"],
  ])("%s", (_, intent, live, path) => {
    expect(findDifference(intent, live)).toBe(path);
  });
});

test("a random object has no difference from its clone, and its canonical JSON does not depend on field order", async () => {
  const shuffled = (value: unknown): unknown =>
    typeof value !== "object" || value === null || Array.isArray(value)
      ? value
      : Object.fromEntries(Object.entries(value).reverse());
  await fc.assert(
    fc.property(
      fc.dictionary(
        fc.string({ minLength: 1 }).filter((key) => key !== "__proto__"),
        fc.jsonValue(),
      ),
      (value) => {
        expect(findDifference(value, structuredClone(value))).toBeUndefined();
        expect(canonicalJson(shuffled(value))).toBe(canonicalJson(value));
        expect(canonicalJson(JSON.parse(canonicalJson(value)))).toBe(canonicalJson(value));
      },
    ),
  );
});

test("canonicalJson omits undefined fields", () => {
  expect(canonicalJson({ b: undefined, a: [undefined, { c: undefined }] })).toBe('{"a":[null,{}]}');
});
