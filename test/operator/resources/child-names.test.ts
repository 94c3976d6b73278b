import { expect, test } from "vitest";
import { listOwnSecrets } from "../../../operator/resources/child-names.ts";

test("no Secret of a cluster has the name of another cluster's, even if one name extends the other", () => {
  const longer = listOwnSecrets("demo").flatMap((name) => /^(demo-.+)-[^-]+$/.exec(name)?.[1] ?? []);
  const names = [...new Set(["demo", ...longer])].flatMap(listOwnSecrets);
  expect(longer).toContain("demo-tls");
  expect(names.filter((name, i) => names.indexOf(name) !== i)).toEqual([]);
});
