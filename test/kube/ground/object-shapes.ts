/** The fields of Kubernetes objects that several tests read. */

import type { KubeObject } from "../control-plane/kube-api.ts";

/** A Secret or a ConfigMap. */
export interface Values extends KubeObject {
  readonly data?: Readonly<Record<string, string>>;
}

export interface Owned extends KubeObject {
  readonly metadata: KubeObject["metadata"] & { readonly ownerReferences?: readonly { readonly uid: string }[] };
}
