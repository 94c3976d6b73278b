/** `distribution`, `splitKeys` and `orderedKeys` in the manifests of `pika up`. */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { planManifest } from "../../../../operator/cli/local/up.ts";

const EXAMPLE = readFileSync(join(import.meta.dirname, "../../../../examples/ordered-keys.yaml"), "utf8");
const KEYS = '["user:4", "user:8"]';
const RANGE = "  distribution: Range\n";

const plan = (text: string) =>
  planManifest(readManifest([{ name: "m.yaml", text }]), { portBase: 9200, hasEtcd: true, nodeOptions });

test("a Range table has ordered keys and one slot per range, regardless of spec.slots", () => {
  expect(plan(EXAMPLE.replace(RANGE, `${RANGE}  slots: 16\n`)).tables).toMatchObject([
    { name: "default", slots: 64, orderedKeys: true },
    { name: "accounts", slots: 3, orderedKeys: true, splitKeys: ["user:4", "user:8"] },
  ]);
});

test("orderedKeys: false is treated as an omitted field", () => {
  const text = EXAMPLE.replace(/---\n# Three.*/s, "");
  expect(plan(text.replace("orderedKeys: true", "orderedKeys: false")).tables[0]).not.toHaveProperty("orderedKeys");
});

test.each([
  [KEYS, "[b, a]", /^m\.yaml:\d+:18: spec\.splitKeys\.1: is "a"; must come before "b": sort/],
  [KEYS, "[a, a]", /spec\.splitKeys\.1: is "a"; repeats the key before it/],
  [KEYS, '["", a]', /spec\.splitKeys\.0: is ""; may not be empty/],
  [KEYS, "[a, 007]", /spec\.splitKeys\.1: is 7; must be a string: put the key in quotes/],
  [KEYS, "[a, ~]", /spec\.splitKeys\.1: is null; must be a string/],
  [KEYS, "[user: 4]", /spec\.splitKeys\.0: is {"user":4}; must be a string/],
  [KEYS, '["\\ud800"]', /spec\.splitKeys\.0: .*surrogate/],
  [KEYS, "[]", /spec\.splitKeys: is \[\]; needs at least one key/],
  [
    KEYS,
    `[${Array.from({ length: 1024 }, (_, i) => `k${1000 + i}`)}]`,
    /is .{200}; has 1024 keys, and the limit is 1023$/,
  ],
  [`  splitKeys: ${KEYS}`, "", /spec\.splitKeys: is missing; must be set with distribution Range/],
  [RANGE, "", /spec\.splitKeys: .*set distribution to Range/],
  [RANGE, `${RANGE}  orderedKeys: false\n`, /spec\.orderedKeys: is false; cannot be false with distribution Range/],
  [RANGE, `${RANGE}  clientRouting: Redirect\n`, /spec\.clientRouting: .*use Forward or Standalone/],
  ["  nodes:", "  nodes:\n    config: {orderedKeys: 'true'}", /config\.orderedKeys: is set by what starts the nodes/],
])("an invalid Range table is refused with the field and the reason (case %#)", (right, wrong, message) => {
  expect(() => plan(EXAMPLE.replace(right, wrong))).toThrow(message);
});
