import { describe, expect, test } from "vitest";
import { parse } from "yaml";
import { customResourceDefinitions } from "../../../../operator/api/v1alpha1/custom-resources.ts";
import { crdDocuments } from "../../../../operator/cli/crds.ts";

/** Client-side `kubectl apply` keeps the whole object in an annotation of at most 256 KiB. */
const MAX_COMPACT_BYTES = 150_000;

type Node = Readonly<Record<string, unknown>>;

/** Yields every node of a schema, with its path. */
function* nodesOf(node: Node, path = ""): Generator<[path: string, node: Node]> {
  yield [path, node];
  const properties = (node.properties ?? {}) as Record<string, Node>;
  for (const [name, child] of Object.entries(properties)) yield* nodesOf(child, `${path}.${name}`);
  for (const key of ["items", "additionalProperties"]) {
    if (node[key] !== undefined) yield* nodesOf(node[key] as Node, `${path}[]`);
  }
}

describe.each(customResourceDefinitions().map((definition) => [definition] as const))("CRD %#", (definition) => {
  const [version] = (definition.spec as { versions: [Node] }).versions;
  const schema = (version.schema as { openAPIV3Schema: Node }).openAPIV3Schema;
  const { spec, status } = schema.properties as { spec: Node; status: Node };

  test("is small enough for client-side apply", () => {
    expect(JSON.stringify(definition).length).toBeLessThan(MAX_COMPACT_BYTES);
  });

  test("describes every field", () => {
    const silent = [...nodesOf(spec, "spec"), ...nodesOf(status, "status")]
      .filter(([path, node]) => !path.endsWith("[]") && node.description === undefined)
      .map(([path]) => path);
    // The `name` of a list entry needs no description, because it is only the list's key.
    // Kubernetes documents its own list types.
    expect(silent.filter((path) => !/\[\]\.name$|issuerRef$/.test(path))).toEqual([]);
  });

  test("has only scalar defaults in the spec, and defaults the status to `observedGeneration: 0`", () => {
    const objects = [...nodesOf(spec)].filter(([, node]) => typeof node.default === "object");
    expect(objects.map(([path]) => path)).toEqual([]);
    expect([...nodesOf(status)].flatMap(([, node]) => node.default ?? [])).toEqual([{ observedGeneration: 0 }]);
  });

  test("has every field that its printer columns and scale subresource refer to", () => {
    const scale = (version.subresources as { scale?: Record<string, string> }).scale ?? {};
    const columns = version.additionalPrinterColumns as { jsonPath: string }[];
    const fields = new Set([...nodesOf(schema)].map(([path]) => path));
    const named = [...columns.map(({ jsonPath }) => jsonPath), ...Object.values(scale)];
    const unknown = named.filter((path) => !/^\.metadata\.|conditions\[/.test(path) && !fields.has(path));
    expect(unknown).toEqual([]);
  });

  test("has printer columns for the reason and message of the Ready condition", () => {
    const columns = version.additionalPrinterColumns as { name: string; jsonPath: string }[];
    const reported = columns.filter(({ jsonPath }) => /"Ready"\)\]\.(reason|message)$/.test(jsonPath));
    expect(reported.map(({ name }) => name)).toEqual(["Status", "Message"]);
  });
});

test("`pika crds` renders each CRD as a named YAML file with a version label", () => {
  const read = [...crdDocuments("1.2.3")].map(([name, text]) => [name, parse(text)]);
  const named = customResourceDefinitions().map((definition) => {
    const metadata = definition.metadata as { name: string; labels: object };
    const labels = { ...metadata.labels, "app.kubernetes.io/version": "1.2.3" };
    return [`${metadata.name}.yaml`, { ...definition, metadata: { ...metadata, labels } }];
  });
  expect(read).toEqual(named);
});
