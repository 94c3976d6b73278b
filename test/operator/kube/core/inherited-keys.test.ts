import * as fc from "fast-check";
import { expect, test } from "vitest";
import type { ObjectMeta } from "../../../../operator/kube/core/api-object.ts";
import { type Metadata, planInheritedPatch, withInherited } from "../../../../operator/kube/core/inherited-keys.ts";

const LIST = "pika.io/inherited-keys";
const entries = fc.dictionary(fc.constantFrom("a", "b", "constructor", "own"), fc.constantFrom("", "1", "2"));
const metadata = fc.record({ labels: entries, annotations: entries });
const OWN = { labels: { own: "kept" }, annotations: { own: "kept" } };

/** Plans the patch and merges it as the API server does. */
function sync(live: ObjectMeta, inherited: Metadata): ObjectMeta {
  const patch = planInheritedPatch(live, OWN, inherited);
  const merge = (field: "labels" | "annotations") =>
    Object.fromEntries(Object.entries({ ...live[field], ...patch?.[field] }).filter(([, value]) => value !== null));
  return { labels: merge("labels"), annotations: merge("annotations") } as ObjectMeta;
}

test("random edits of `inheritedMetadata` leave no stale labels or annotations, and keep an object's own", async () => {
  await fc.assert(
    fc.property(metadata, fc.array(metadata, { minLength: 1, maxLength: 4 }), (first, changes) => {
      const start = { labels: { ...OWN.labels, foreign: "x" }, annotations: { ...OWN.annotations, foreign: "y" } };
      let live: ObjectMeta = withInherited(start, first);
      for (const inherited of changes) {
        live = sync(live, inherited);
        expect(Object.entries(live.labels ?? {}).sort()).toEqual(
          Object.entries({ ...inherited.labels, ...start.labels }).sort(),
        );
        expect(JSON.parse(JSON.stringify(live))).toEqual(withInherited(start, inherited));
        expect(planInheritedPatch(live, OWN, inherited)).toBeUndefined();
      }
      expect(sync(live, {})).toEqual(start);
    }),
  );
});

test("an object is not changed if there are no labels or annotations for it to inherit", () => {
  expect(withInherited(OWN, { labels: { own: "other" } })).toBe(OWN);
  expect(planInheritedPatch({ labels: { a: "1" } }, {}, {})).toBeUndefined();
});

test.each(["{", "null", '{"labels":"a"}'])(
  "a corrupt inherited-keys annotation is rewritten without removing any label: %s",
  (damaged) => {
    const live = { labels: { a: "1" }, annotations: { [LIST]: damaged } };
    expect(planInheritedPatch(live, {}, { labels: { b: "2" } })).toEqual({
      labels: { b: "2" },
      annotations: { [LIST]: '{"labels":["b"],"annotations":[]}' },
    });
  },
);
