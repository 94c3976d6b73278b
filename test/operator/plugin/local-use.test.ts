import type { Command } from "commander";
import { expect, test } from "vitest";
import { completeLine } from "../../../operator/cli/completion/complete-line.ts";
import { createProgram, type ProgramDeps } from "../../../operator/cli/program.ts";
import { KubernetesFinder } from "../../../operator/plugin/kubernetes-finder.ts";
import { explainMixedUse, findLocalUse } from "../../../operator/plugin/local-use.ts";
import { createPluginProgram } from "../../../operator/plugin/plugin-program.ts";

const processes = ["node", "backup run"].map((name) => ({ name, summary: "", options: {} }));
const deps = { version: "0", processes } as unknown as ProgramDeps;
const trees = { pika: createProgram(deps), plugin: createPluginProgram(new KubernetesFinder(deps), deps) };

test.each([
  ["status --data-dir d", "explicit"],
  ["drain a --manager=http://m --secret-file s", "explicit"],
  ["up -f x.yaml", "explicit"],
  ["node", "explicit"],
  ["backup run", "explicit"],
  ["backup list --url s3://b", "explicit"],
  ["lost-writes data/lost-writes", "explicit"],
  ["import --target-ca-file ca redis://a redis://b", "explicit"],
  ["export redis://a f.rdb", "explicit"],
  ["compare redis://a redis://b", "explicit"],
  ["compare redis://a orders", "no"],
  ["changes --table t --url s3://b --follow", "explicit"],
  ["changes --table t", "ifRunning"],
  ["changes --table t -n shop", "no"],
  ["status", "ifRunning"],
  ["cli -- set --manager -n", "ifRunning"],
  ["status -nshop", "no"],
  ["status --as ada", "no"],
  ["--context up failover a", "no"],
  ["import redis://a orders", "no"],
  ["lost-writes demo-nodes-0", "no"],
  ["restart", "no"],
  ["status --help", "no"],
  ["--help", "no"],
])("findLocalUse detects a plugin command that is meant to run without Kubernetes: `%s` gives %s", (line, use) => {
  expect(findLocalUse(line.split(" "), trees)).toBe(use);
});

test.each([
  ["restore --table t -n shop", /^restore does not use Kubernetes, so leave out --namespace; .*spec\.restore$/],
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
  ["re", "rebalance retire report restart :4"],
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
