/** What is asked of the API server for a PikaCluster; what is made of it is in core/ and test/kube. */

import { expect, test } from "vitest";
import { ClusterObserver, type ClusterObserverDeps } from "../../../../operator/controllers/cluster/observer.ts";
import { SECRETS } from "../../../../operator/kube/secret-reader.ts";
import { secretNames } from "../../../../operator/resources/child-names.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { observe } from "../../../support/operator/cluster-observations.ts";

test.each([
  ["made by the operator is looked for", {}, 1],
  [
    "given by the user is not looked for among ours",
    { auth: { adminSecretRef: { name: "mine", key: "password" } } },
    0,
  ],
])(
  "the generated admin Secret is read only if `auth.adminSecretRef` is unset: a password %s",
  async (_what, spec, count) => {
    const asked: string[] = [];
    const empty = { byIndex: () => [] };
    const caches = {
      pods: empty,
      claims: empty,
      tables: empty,
      secrets: { read: async () => undefined },
      children: new Map([[SECRETS.plural, empty]]),
    };
    const deps = {
      caches: { of: () => caches },
      reader: { read: async ({ name }: { readonly name: string }) => void asked.push(name) },
      clock: new VirtualClock(),
      clusterDomain: "cluster.local",
    };
    const observer = new ClusterObserver(deps as unknown as ClusterObserverDeps);
    const observation = observe(spec);
    await observer.observe(observation.live, observation.spec, new AbortController().signal);
    expect(asked.filter((name) => name === secretNames.admin("demo"))).toHaveLength(count);
    expect(asked).toContain(secretNames.cluster("demo"));
  },
);
