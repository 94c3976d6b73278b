/**
 * docs/reference/conditions.md explains every condition, reason and event of the operator, and no other.
 * That page is generated from tables of names. The compiler checks that the code uses no other name, and these tests check that it uses all.
 */

import { expect, test } from "vitest";
import { routeFinding } from "../../operator/controllers/core/health/routing.ts";
import { CONDITIONS } from "../../operator/controllers/core/reasons/condition-types.ts";
import { EVENT_REASONS } from "../../operator/controllers/core/reasons/event-reasons.ts";
import { READY_REASONS } from "../../operator/controllers/core/reasons/ready-reasons.ts";
import { REASONS } from "../../operator/diagnosis/reasons.ts";
import { readSources } from "../support/tidy/source-files.ts";

const FOLDER = "operator/controllers/core/reasons";

test("each name in the tables is used by the source", () => {
  const names = [
    ...Object.keys(READY_REASONS),
    ...Object.entries(CONDITIONS).flatMap(([type, { reasons }]) => [type, ...Object.keys(reasons)]),
    ...Object.keys(EVENT_REASONS),
  ];
  const sources = readSources(["operator/controllers", "operator/api", "operator/diagnosis"]);
  const unused = names.filter((name) => !sources.some(({ text }) => text.includes(`"${name}"`)));
  expect(unused, `remove these from ${FOLDER}, and run make docs`).toEqual([]);
});

test("each finding above the severity info is shown by a condition", () => {
  const hidden = Object.entries(REASONS).filter(([reason, { severity, about }]) => {
    const finding = { reason, severity, tables: about === "table" ? ["t"] : [] };
    const routes = [routeFinding(finding, "PikaCluster"), routeFinding(finding, "PikaTable")];
    return severity !== "info" && !routes.some((route) => Object.values(route).some(Boolean));
  });
  expect(hidden).toEqual([]);
});
