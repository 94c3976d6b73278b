/**
 * `pika crds`: the CustomResourceDefinitions of this version as YAML, for `kubectl apply --server-side -f -`.
 * Each has a version label, so that an older chart does not overwrite a newer definition.
 */

import { stringify } from "yaml";
import { customResourceDefinitions } from "../api/v1alpha1/custom-resources.ts";

interface Metadata {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** Returns the YAML text of each CustomResourceDefinition, keyed by its file name in crds/. */
export function crdDocuments(version: string): ReadonlyMap<string, string> {
  return new Map(
    customResourceDefinitions().map((definition) => {
      const { name, labels } = definition.metadata as Metadata;
      const metadata = { name, labels: { ...labels, "app.kubernetes.io/version": version } };
      return [`${name}.yaml`, stringify({ ...definition, metadata }, { lineWidth: 0, aliasDuplicateObjects: false })];
    }),
  );
}
