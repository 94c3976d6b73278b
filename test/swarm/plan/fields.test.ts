/** Checks that the swarm's plans cover the CRD schemas. A new field fails these tests until fields.ts has a row that draws it. */

import { expect, test } from "vitest";
import { nodeOptions } from "../../../node/options/node-options.ts";
import { customResourceDefinitions } from "../../../operator/api/v1alpha1/custom-resources.ts";
import { formatProblem, readManifest } from "../../../operator/api/v1alpha1/manifest.ts";
import { planLocalCluster } from "../../../operator/cli/local/plan.ts";
import { TestCa } from "../../support/network/certificates.ts";
import { schemaLines } from "../../support/reference/surface-schemas.ts";
import { s3Secret } from "../cluster/s3-stand-in.ts";
import { drawPlan, type Plan, RESTORED_TABLE, setupsOf } from "./plan.ts";
import { renderManifests, type Setup, type Spec, valueAt, withField, withSpec } from "./setup.ts";
import { STANDBY_TABLE } from "./standby-plan.ts";

/** A rare field is edited in about one plan of 150, so fewer plans could miss it by chance. */
const PLANS = Array.from({ length: 1200 }, (_, seed) => drawPlan(seed));

/** The fields that the swarm never edits. Each key is a reason, and its pattern matches the paths that it applies to. */
const NOT_EDITED: Readonly<Record<string, RegExp>> = {
  "the API server refuses a change":
    /^(clusterRef|tableName|slots|distribution|splitKeys|keyCount|restore|nodes\.storage\.storageClassName)\b/,
  "nodes use RocksDB with or without it": /^nodes\.storage\.engine$/,
  "local processes have no claims to replace": /^nodes\.storage\.replaceWith\b/,
  "a standby is not among the tables that steps edit": /^replicaOf\b/,
  "a restore needs one archive for the whole seed":
    /^backup\.(url|endpoint|region|credentialsSecretRef|caSecretRef|volumeClaimName)\b/,
  "the S3 server refuses the puts of an archiver with other settings":
    /^backup\.(addressingStyle|serverSideEncryption)\b/,
};

/** Treats all paths below `podTemplate` as one field, because a pod template has no effect outside Kubernetes. */
const shorten = (path: string) => path.replace(/podTemplate.*/, "podTemplate");

function listSchemaLines(kind: string): readonly string[] {
  const definition = customResourceDefinitions().find((one) => valueAt(one, "spec.names.kind") === kind) ?? {};
  return schemaLines(valueAt(definition, "spec.versions.0.schema.openAPIV3Schema.properties.spec"));
}

/** Lists what the plans must cover: the path of every field in scope, and `path = value` for each value of a string enum. */
function listWanted(kind: string, scope: RegExp): string[] {
  const lines = listSchemaLines(kind).filter((line) => scope.test(line) && !/ = \d+$/.test(line));
  return [
    ...new Set(
      lines
        .filter((line) => !line.startsWith("needs "))
        .map((line) => shorten(line.replace(/ [a-z]+$/, (type) => (line.includes(" = ") ? type : "")))),
    ),
  ];
}

function listDrawn(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return [path, ...value.flatMap((item) => listDrawn(item, `${path}[]`))];
  if (typeof value !== "object" || value === null) return value === undefined ? [] : [path, `${path} = ${value}`];
  return [
    path,
    ...Object.entries(value).flatMap(([name, inner]) => listDrawn(inner, path === "" ? name : `${path}.${name}`)),
  ];
}

function allSetupsOf(plan: Plan): Setup[] {
  const setups = setupsOf(plan);
  const { restore, standby } = plan;
  const withTable = (table: string, spec: Spec) => withSpec(setups.at(-1) ?? plan.setup, table, spec);
  return [
    ...setups,
    ...(restore ? [withTable(RESTORED_TABLE, restore.spec)] : []),
    ...(standby ? [withTable(STANDBY_TABLE, withField(standby.spec, "replicaOf.promote", standby.promote))] : []),
  ];
}

const SCOPES = [
  { kind: "PikaTable", scope: /^/, specsOf: ({ tables }: Setup) => Object.values(tables) },
  { kind: "PikaCluster", scope: /^(nodes\.storage|backup)\b/, specsOf: ({ cluster }: Setup) => [cluster] },
];

test.each(SCOPES)("every field of $kind in scope is drawn, with each of its choices", ({ kind, scope, specsOf }) => {
  const drawn = new Set(
    PLANS.flatMap(allSetupsOf)
      .flatMap(specsOf)
      .flatMap((spec) => listDrawn(spec, "")),
  );
  // The schema keeps LevelDB for clusters of 0.7.0, but `pika up` refuses it.
  const wanted = listWanted(kind, scope).filter((line) => line !== "nodes.storage.engine = LevelDB");
  expect(wanted.length).toBeGreaterThan(20);
  expect(
    wanted.filter((line) => !drawn.has(line)),
    "add a row to test/swarm/plan/fields.ts",
  ).toEqual([]);
});

test.each(SCOPES)("every field of $kind in scope is edited, unless it is listed with a reason", ({ kind, scope }) => {
  const edits = PLANS.flatMap(({ steps }) => steps.flatMap(({ edit }) => edit ?? []));
  const own = edits.filter(({ table }) => (table !== undefined) === (kind === "PikaTable"));
  const parents = own.flatMap(({ path }) =>
    path.split(".").map((_, index, names) => names.slice(0, index + 1).join(".")),
  );
  const edited = new Set([...parents, ...own.flatMap(({ path, value }) => listDrawn(value, path))]);
  const isExcused = (path: string) => Object.values(NOT_EDITED).some((pattern) => pattern.test(path));
  const paths = listWanted(kind, scope).filter((line) => !line.includes(" = "));
  expect(paths.filter((path) => edited.has(path) === isExcused(path))).toEqual([]);
});

test("pika up accepts the manifests of every stage of a plan", async () => {
  const secrets = [s3Secret(await (await TestCa.create("swarm")).identity("s3"))];
  const problems = PLANS.slice(0, 25)
    .flatMap(allSetupsOf)
    .flatMap((setup) => {
      const manifest = readManifest([{ name: "swarm.yaml", text: renderManifests(setup, secrets) }]);
      const result = planLocalCluster(manifest, { portBase: 9200, hasEtcd: false, nodeOptions });
      return result.ok ? [] : result.problems.map(formatProblem);
    });
  expect(problems).toEqual([]);
});
