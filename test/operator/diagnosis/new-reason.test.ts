/** Tests that a new kind of finding needs only one rule and one row in the table of reasons to appear in every output. */

import { expect, onTestFinished, test } from "vitest";
import { diagnoseCluster } from "../../../console/server/core/problems.ts";
import { type NodeReply, statusReplySchema, type TableReply } from "../../../node/meta/api/manager-api.ts";
import { Output } from "../../../operator/cli/output.ts";
import { runStatus } from "../../../operator/cli/status/status.ts";
import { SHARED_RULES } from "../../../operator/diagnosis/diagnose.ts";
import type { Rule } from "../../../operator/diagnosis/facts.ts";
import { makeFinding } from "../../../operator/diagnosis/finding.ts";
import { REASONS, type Reason, type ReasonRow } from "../../../operator/diagnosis/reasons.ts";
import { answerNodes, answerStatus, answerTables } from "../../../operator/manager/api/answers.ts";
import { LOCAL } from "../../console/server/served-console.ts";
import { ScriptedNodes } from "../../support/managers/scripted-nodes.ts";
import { leads } from "../../support/operator/cluster-observations.ts";
import { Reconciles } from "../../support/operator/reconciles.ts";
import { findingsText } from "../../support/reference/findings-page.ts";

const ROW: ReasonRow = { severity: "warning", about: "node", manual: "README.md", meaning: "A node is too hot." };

const findHeat: Rule = ({ nodes }) =>
  nodes.slice(0, 1).map(({ name }) =>
    makeFinding("NodeTooHot" as Reason, {
      title: `${name} is too hot`,
      text: `the fan of ${name} has stopped`,
      remedy: `run \`pika drain ${name}\``,
      nodes: [name],
    }),
  );

test("a new finding reason reaches the manager's API, pika status, the console, conditions, events and the docs", async () => {
  const cluster = new Reconciles();
  cluster.next({ manager: leads(3) });
  Object.assign(REASONS, { NodeTooHot: ROW });
  (SHARED_RULES as Rule[]).push(findHeat);
  onTestFinished(() => {
    Reflect.deleteProperty(REASONS, "NodeTooHot");
    (SHARED_RULES as Rule[]).pop();
  });
  const { session, state, clock } = await ScriptedNodes.start(3);
  const question = { session, state, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() };
  const status = statusReplySchema.parse(answerStatus(question).body);
  const { nodes } = answerNodes(question).body as { nodes: NodeReply[] };
  const { tables } = answerTables(question).body as { tables: TableReply[] };
  for (const { findings } of [status, ...tables]) expect(findings).toMatchObject([{ reason: "NodeTooHot" }]);

  let printed = "";
  const source = {
    status: async () => status,
    nodes: async () => nodes,
    tables: async () => tables,
    backups: async () => ({ backups: [], isHeldKnown: true }),
  };
  const write = (text: string) => {
    printed += text;
  };
  await runStatus(source, { isJson: false, target: LOCAL }, new Output({ isTty: false, columns: 200, write }));
  expect(printed).toMatch(/^warning.*the fan of demo-nodes-0 has stopped.*`pika drain demo-nodes-0/is);

  const page = diagnoseCluster({ status, nodes, tables, moves: [], backups: [], live: undefined }, LOCAL);
  expect(page.health).toEqual({ level: "warning", sentence: "demo-nodes-0 is too hot." });

  expect(cluster.next({ manager: leads(3, { findings: status.findings }) })).toEqual(["Warning NodeTooHot"]);
  expect(cluster.message("Degraded")).toContain("`kubectl pika drain demo-nodes-0");

  expect(findingsText()).toContain(ROW.meaning);
});
