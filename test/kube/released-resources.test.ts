/**
 * Tests a CRD upgrade on a real API server. Objects that were created from a release's examples under that release's CRDs must
 * stay unchanged and editable under the current CRDs. The current CRDs must also accept the same examples as new objects.
 */

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { parse, parseAllDocuments } from "yaml";
import { customResourceDefinitions } from "../../operator/api/v1alpha1/custom-resources.ts";
import { releasePath, releasesWith } from "../releases/releases.ts";
import { waitFor } from "../support/wait-for.ts";
import { ControlPlane } from "./control-plane/control-plane.ts";
import { KubeApi } from "./control-plane/kube-api.ts";
import { hasOwnControlPlane } from "./control-plane/shared-control-plane.ts";

interface Custom {
  readonly apiVersion: string;
  readonly kind: string;
  readonly metadata: { readonly name: string; readonly labels?: Readonly<Record<string, string>> };
  readonly spec: unknown;
}

/** An example for `pika up` only. The CRDs of its own release refuse it too. */
const LOCAL_ONLY = "local-backup.yaml";
const DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

interface Definition {
  readonly metadata: { readonly name: string };
  readonly spec: { readonly versions: readonly { readonly schema: { readonly openAPIV3Schema: Schema } }[] };
}

interface Schema {
  readonly properties: Readonly<Record<string, unknown>>;
}

/**
 * Adds a top-level field `probe` to the CRD.
 * Once the API server accepts that field, the test knows that the CRD is in effect.
 */
function withProbe(definition: Definition): Definition {
  const versions = definition.spec.versions.map((version) => {
    const schema = version.schema.openAPIV3Schema;
    const properties = { ...schema.properties, probe: { type: "string" } };
    return { ...version, schema: { openAPIV3Schema: { ...schema, properties } } };
  });
  return { ...definition, spec: { ...definition.spec, versions } };
}

/** Returns the Pika resources in one of a release's example files, without their namespaces. Other kinds are skipped. */
function readCustom(release: string, name: string): readonly Custom[] {
  const documents = parseAllDocuments(readFileSync(releasePath(release, join("examples", name)), "utf8"));
  return documents
    .map((document) => document.toJS() as Custom)
    .filter(({ apiVersion }) => apiVersion.startsWith("pika.io/"))
    .map((object) => ({ ...object, metadata: { ...object.metadata, namespace: undefined } }));
}

describe.runIf(hasOwnControlPlane("released resources on an API server"))("resources of a release", () => {
  const plane = new ControlPlane();
  let api: KubeApi;
  beforeAll(async () => {
    await plane.start();
    api = new KubeApi(plane.kubeconfig);
  }, 90_000);
  afterAll(async () => {
    api?.close();
    await plane.stop();
  });

  const placeOf = (namespace: string, { apiVersion, kind }: Custom) =>
    `/apis/${apiVersion}/namespaces/${namespace}/${kind.toLowerCase()}s`;
  const define = async (definitions: readonly { readonly metadata: { readonly name: string } }[]) => {
    for (const definition of definitions) await api.apply(`${DEFINITIONS}/${definition.metadata.name}`, definition);
  };
  const makeNamespaces = async (release: string, files: readonly string[], suffix: string) => {
    for (const file of files) {
      const metadata = { name: nameOf(release, file, suffix) };
      await api.post("/api/v1/namespaces", { apiVersion: "v1", kind: "Namespace", metadata });
    }
  };
  const nameOf = (release: string, file: string, suffix: string) =>
    `r${release}-${file.replace(".yaml", "")}-${suffix}`;
  /** Creates an object, and retries on 404 because the API server needs a moment to serve a new CRD. */
  const create = async (namespace: string, object: Custom) => {
    const path = `${placeOf(namespace, object)}?fieldValidation=Strict`;
    const isServed = (error: Error) => (/: 404 /.test(error.message) ? false : Promise.reject(error));
    return (await waitFor(() => api.post(path, object).catch(isServed), {
      what: `${object.kind} to be served`,
    })) as Custom;
  };

  /**
   * Waits until the API server accepts the field `probe` for this object's kind, which shows that the current CRD is in effect.
   */
  const probe = async (namespace: string, { apiVersion, kind, metadata, spec }: Custom) => {
    const object = { apiVersion, kind, metadata: { name: `${metadata.name}-probe` }, spec, probe: "" };
    const path = `${placeOf(namespace, object)}?fieldValidation=Strict&dryRun=All`;
    const isUnknown = (error: Error) => (/unknown field/.test(error.message) ? false : Promise.reject(error));
    await waitFor(() => api.post(path, object).catch(isUnknown), { what: `today's ${kind}` });
  };

  test.each(releasesWith("crds"))("the examples of %s stay valid under the current CRDs", async (release) => {
    const files = readdirSync(releasePath(release, "examples")).filter(
      (name) => name.endsWith(".yaml") && name !== LOCAL_ONLY,
    );
    const old = readdirSync(releasePath(release, "crds")).map((name) =>
      parse(readFileSync(releasePath(release, join("crds", name)), "utf8")),
    );
    await define(old);
    await makeNamespaces(release, files, "stored");
    await makeNamespaces(release, files, "new");
    const stored: (readonly [namespace: string, object: Custom])[] = [];
    for (const file of files) {
      const namespace = nameOf(release, file, "stored");
      for (const object of readCustom(release, file)) stored.push([namespace, await create(namespace, object)]);
    }
    expect(stored.length).toBeGreaterThan(0);

    await define(customResourceDefinitions().map((definition) => withProbe(definition as unknown as Definition)));
    const kinds = new Map(stored.map(([namespace, object]) => [object.kind, { namespace, object }]));
    for (const { namespace, object } of kinds.values()) await probe(namespace, object);
    for (const [namespace, before] of stored) {
      const path = `${placeOf(namespace, before)}/${before.metadata.name}`;
      expect((await api.get<Custom>(path)).spec).toMatchObject(before.spec as object);
      const labelled = (await api.patch(path, { metadata: { labels: { upgraded: "yes" } } })) as Custom;
      expect(labelled.spec).toMatchObject(before.spec as object);
    }
    for (const file of files) {
      for (const object of readCustom(release, file)) await create(nameOf(release, file, "new"), object);
    }
  });
});
