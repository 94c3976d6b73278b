/** Tests how a table's `modules` setting changes the replies of MODULE LIST, HELLO and INFO. */

import { expect, test } from "vitest";
import { startThreeNodes } from "../../support/nodes/server-harness.ts";

const entry = (name: string) => ["name", name, "ver", 80_000, "path", "", "args", []];
const line = (name: string) => `module:name=${name},ver=80000,api=1,filters=0,usedby=[],using=[],options=[]\r\n`;

test("only a table with the setting `modules` lists modules, and open connections see a change of the setting", async () => {
  const cluster = await startThreeNodes();
  const [owner, other] = [await cluster.owner(0), await cluster.client(0)];
  cluster.changeTable("orders", { modules: ["json", "bloom"] });
  const both = [entry("ReJSON"), entry("bf")];
  expect(await owner.call("MODULE LIST")).toEqual(both);
  expect(await owner.call("HELLO 2")).toContainEqual(both);
  for (const command of ["INFO", "INFO modules", "INFO all", ["EVAL", "return redis.call('INFO')", "1", "c"]]) {
    expect(await owner.call(command)).toContain(`# Modules\r\n${line("ReJSON")}${line("bf")}`);
  }
  expect(await owner.call("INFO server")).not.toContain("ReJSON");
  expect([await other.call("MODULE LIST"), await other.call("INFO modules")]).toEqual([[], "# Modules\r\n"]);
  const ofFilters = "COMMAND LIST FILTERBY MODULE bf";
  expect(await owner.call(ofFilters)).toEqual(await owner.call("COMMAND LIST FILTERBY PATTERN bf.*"));
  expect([await owner.call(ofFilters), await other.call(ofFilters)]).toEqual([expect.arrayContaining(["bf.add"]), []]);

  cluster.changeTable("orders", { modules: ["bloom"] });
  expect(await owner.call("INFO modules")).toBe(`# Modules\r\n${line("bf")}`);
  cluster.changeTable("orders", { modules: undefined });
  expect(await owner.call("MODULE LIST")).toEqual([]);
});
