import { expect, test } from "vitest";
import { clientTlsOf } from "../../../../../operator/api/v1alpha1/cluster/client-tls.ts";
import { releaseOf } from "../../../../../operator/controllers/cluster/core/release.ts";
import type { Claim, ClusterStatus } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { chooseDefaultTlsMode, findExposureFault } from "../../../../../operator/controllers/tls/core/default-mode.ts";
import { CLUSTER_ID, observe, settings } from "../../../../support/operator/cluster-observations.ts";

const BALANCED = { service: { type: "LoadBalancer" } };
const ANNOUNCED = { service: { announce: { type: "NodePort" } } };
const secretRef = { name: "cert" };

interface Past {
  readonly status?: ClusterStatus;
  readonly claims?: readonly Claim[];
}

function seen(spec: object, { status, claims = [] }: Past) {
  const base = observe(spec, { claims });
  const observation = { ...base, live: { ...base.live, status: { clusterID: CLUSTER_ID, ...status } } };
  return { ...observation, defaultTlsMode: chooseDefaultTlsMode(observation) };
}

function claim(role: string, annotations: Record<string, string> = {}): Claim {
  return { metadata: { labels: { "app.kubernetes.io/component": role }, annotations } };
}

/** A cluster that has run with this spec. Without `mode`, its status is from release 0.7.0. */
function running(accepted: object, mode?: "Disabled" | "Preferred" | "Required"): Past {
  return { status: { epoch: 3, acceptedSpec: JSON.stringify(accepted), ...(mode && { tls: { mode } }) } };
}

function adopting(mode: string, exposed = "false"): Past {
  return { claims: [claim("node", { "pika.io/tls-mode": mode, "pika.io/exposed": exposed })] };
}

const STARTING: Past = { status: { acceptedSpec: "{}", tls: { mode: "Preferred" } } };

test.each<[string, object, Past, string, string | undefined]>([
  ["a new cluster", {}, {}, "Preferred", "generated"],
  ["a new cluster with its own certificate", { tls: { secretRef } }, {}, "Preferred", "secretRef"],
  ["a new cluster with a load balancer", BALANCED, {}, "Required", "generated"],
  ["a new cluster that announces addresses", ANNOUNCED, {}, "Required", "generated"],
  ["a cluster that is exposed before it has run", BALANCED, STARTING, "Required", "generated"],
  [
    "a new cluster whose nodes have just got claims",
    {},
    { ...STARTING, claims: [claim("node")] },
    "Preferred",
    "generated",
  ],
  ["the successor of a cluster that never ran", {}, { claims: [claim("etcd")] }, "Preferred", "generated"],
  ["an explicit mode", { ...BALANCED, tls: { mode: "Disabled" } }, {}, "Disabled", undefined],
  ["a cluster of 0.7.0", {}, running({}), "Disabled", undefined],
  ["an exposed cluster of 0.7.0", BALANCED, running(BALANCED), "Disabled", undefined],
  [
    "a dropped default",
    { tls: { secretRef } },
    running({ tls: { mode: "Disabled", secretRef } }),
    "Disabled",
    "secretRef",
  ],
  [
    "a mode of 0.7.0 that is removed",
    { tls: { secretRef } },
    running({ tls: { mode: "Required", secretRef } }),
    "Required",
    "secretRef",
  ],
  ["a cluster that is no longer exposed", {}, running(BALANCED, "Required"), "Required", "generated"],
  ["adopted claims", {}, adopting("Required"), "Required", "generated"],
  ["adopted claims without TLS", {}, adopting("Disabled"), "Disabled", undefined],
  ["adopted claims of 0.7.0", {}, { claims: [claim("node")] }, "Disabled", undefined],
])("the TLS mode and certificate of %s", (_what, spec, past, mode, source) => {
  const observation = seen(spec, past);
  expect([clientTlsOf(observation), findExposureFault(observation)]).toEqual([{ mode, source }, undefined]);
});

test.each<[string, object, Past, boolean]>([
  ["a running cluster", BALANCED, running({}, "Preferred"), true],
  ["a cluster of 0.7.0", ANNOUNCED, running({}), true],
  ["an adopted cluster", BALANCED, adopting("Preferred"), true],
  ["a cluster with an explicit mode", { ...BALANCED, tls: { mode: "Preferred" } }, running({}, "Preferred"), false],
  ["a cluster that requires TLS", BALANCED, running({}, "Required"), false],
  ["an adopted cluster that was exposed", BALANCED, adopting("Preferred", "true"), false],
])("whether the exposure of %s waits for a mode", (_what, spec, past, waits) => {
  expect(findExposureFault(seen(spec, past))?.reason).toBe(waits ? "TlsModeMissing" : undefined);
});

test("a cluster that adopts claims keeps their version, unless its spec names one", () => {
  const versionOf = (spec: object, recorded: string) =>
    releaseOf(seen(spec, { claims: [claim("node", { "pika.io/version": recorded })] }), settings).version;
  expect([versionOf({}, "0.8.0"), versionOf({ version: "0.9.0" }, "0.8.0"), versionOf({}, "torn")]).toEqual([
    "0.8.0",
    "0.9.0",
    "0.9.0",
  ]);
});
