import type { Command } from "commander";
import { expect, test } from "vitest";
import { completeLine } from "../../../operator/cli/completion/complete-line.ts";
import { createProgram, type ProgramDeps } from "../../../operator/cli/program.ts";
import { KubernetesFinder } from "../../../operator/plugin/kubernetes-finder.ts";
import { explainMixedUse, isLocalUse } from "../../../operator/plugin/local-use.ts";
import { createPluginProgram } from "../../../operator/plugin/plugin-program.ts";

const processes = ["node", "backup run"].map((name) => ({ name, summary: "", options: {} }));
const deps = { version: "0", processes } as unknown as ProgramDeps;
const trees = { pika: createProgram(deps), plugin: createPluginProgram(new KubernetesFinder(deps), deps) };

test.each([
  ["status --data-dir d", true],
  ["drain a --manager=http://m --secret-file s", true],
  ["up -f x.yaml", true],
  ["node", true],
  ["backup run", true],
  ["backup list --url s3://b", true],
  ["lost-writes data/lost-writes", true],
  ["import --target-ca-file ca redis://a redis://b", true],
  ["export redis://a f.rdb", true],
  ["restore --table t --match k redis://t@a", true],
  ["restore --table t --url s3://b --dry-run", true],
  ["restore orders --match http://*", false],
  ["compare redis://a redis://b", true],
  ["compare redis://a orders", false],
  ["changes --table t --url s3://b --follow", true],
  ["changes --table t", false],
  ["changes --table t -n shop", false],
  ["status", false],
  ["cli -- set --manager -n", false],
  ["status -nshop", false],
  ["status --as ada", false],
  ["--context up failover a", false],
  ["import redis://a orders", false],
  ["lost-writes demo-nodes-0", false],
  ["restart", false],
  ["status --help", false],
  ["--help", false],
])("isLocalUse detects a plugin command that is meant to run without Kubernetes: `%s` gives %s", (line, use) => {
  expect(isLocalUse(line.split(" "), trees)).toBe(use);
});

test.each([
  ["restore orders --url s3://b -n shop", /leave out either --url or --namespace$/],
  ["--context c apply -f x.yaml", /^apply does not use Kubernetes, so leave out --context; .*kubectl apply/],
  ["-n shop backup run", /^backup run does not use Kubernetes/],
  ["changes --url=s3://b -nshop", /leave out either --url or --namespace$/],
  ["status -n shop --data-dir d", /leave out either --data-dir or --namespace$/],
  ["cli -n shop -- set --url up", /^$/],
  ["status up -n shop", /^$/],
  ["restore --table t", /^$/],
])(
  "the plugin objects to a command line only if it mixes Kubernetes flags with local-only options: %s",
  (line, text) => {
    expect(explainMixedUse(line.split(" "), trees) ?? "").toMatch(text);
  },
);

test("with -n, every pika subcommand either exists in the plugin or gets an explanatory error", () => {
  const listPaths = (command: Command): string[][] =>
    command.commands.flatMap((verb) => [[], ...listPaths(verb)].map((rest) => [verb.name(), ...rest]));
  const own = listPaths(trees.plugin).map(String);
  const explained = listPaths(trees.pika).filter((path) => explainMixedUse([...path, "-n", "shop"], trees));
  expect(explained).toEqual(listPaths(trees.pika).filter((path) => !own.includes(`${path}`)));
  expect(own).toContain("changes");
});

test.each([
  ["re", "rebalance retire report restart restore :4"],
  ["-n shop backup ", "create delete list verify history :4"],
  ["logs --level ", "debug info warn error :4"],
  ["logs --role=m", "manager :4"],
  ["drain --c", "--cluster --cancel --context :4"],
  ["drain ", "a-node :4"],
  ["status --table ", "a-table :4"],
  ["import ", ":0"],
  ["import fi", "finish :4"],
  ["cli orders -- ", ":4"],
])("shell completion of kubectl pika offers the matching words: '%s' gives %s", async (line, words) => {
  const answer = await completeLine(trees.plugin, line.split(" "), async (kind) => [`a-${kind}`]);
  expect(answer.replaceAll(/\t.*/g, "").replaceAll("\n", " ")).toBe(words);
});
