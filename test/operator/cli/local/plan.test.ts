import { describe, expect, test } from "vitest";
import { nodeOptions } from "../../../../node/options/node-options.ts";
import { formatProblem, readManifest } from "../../../../operator/api/v1alpha1/manifest.ts";
import { type LocalPlan, planLocalCluster } from "../../../../operator/cli/local/plan.ts";

const options = { portBase: 9200, hasEtcd: false, nodeOptions };
const api = "apiVersion: pika.io/v1alpha1";
const cluster = (spec: string) => `${api}\nkind: PikaCluster\nmetadata: {name: demo}\nspec: ${spec}\n`;
const table = (spec: string, name = "t") => `---\n${api}\nkind: PikaTable\nmetadata: {name: ${name}}\nspec: ${spec}\n`;
const secret =
  "---\napiVersion: v1\nkind: Secret\nmetadata: {name: s}\nstringData: {password: pw, empty: '', line: \"pw\\n\"}\n";

function plan(text: string, hasEtcd = false): LocalPlan {
  const result = planLocalCluster(readManifest([{ name: "f", text }]), { ...options, hasEtcd });
  if (!result.ok) throw new Error(result.problems.map(formatProblem).join("\n"));
  return result.plan;
}

function problemsOf(text: string): string[] {
  const result = planLocalCluster(readManifest([{ name: "f", text }]), options);
  return result.ok ? [] : result.problems.map(formatProblem);
}

describe("planLocalCluster", () => {
  test("assigns the documented ports, and plans a single manager unless there is an etcd", () => {
    const text = cluster("{nodes: {replicas: 3}}");
    expect(plan(text).nodes.map(({ clientPort, peerPort, httpPort }) => [clientPort, peerPort, httpPort])).toEqual([
      [9221, 9222, 9223],
      [9231, 9232, 9233],
      [9241, 9242, 9243],
    ]);
    expect(plan(text).managerPorts).toEqual([9200]);
    expect(plan(text).notices[0]).toContain("1 manager instead of 3");
    expect(plan(text, true).managerPorts).toEqual([9200, 9201, 9202]);
    expect(plan(text, true).notices).toEqual([]);
  });

  test("spreads nodes over zones by name, whatever the order of the list", () => {
    const zones = plan(cluster("{nodes: {replicas: 4, zones: [{name: b}, {name: a}]}}")).nodes.map(({ zone }) => zone);
    expect(zones).toEqual(["a", "b", "a", "b"]);
  });

  test("resolves passwords and derives the replicas of a table", () => {
    const text =
      cluster("{nodes: {replicas: 3}, auth: {adminSecretRef: {name: s, key: password}}}") +
      table("{clusterRef: {name: demo}, passwordSecretRef: {name: s, key: password}}") +
      table("{clusterRef: {name: demo}, replicas: 3, slots: 1, clientRouting: Redirect}", "u") +
      secret;
    expect(plan(text).adminPassword).toBe("pw");
    expect(plan(text).tables).toEqual([
      { name: "t", slots: 64, replicas: 2, clientRouting: "Forward", password: "pw" },
      { name: "u", slots: 1, replicas: 3, clientRouting: "Redirect", password: "" },
    ]);
    expect(plan(cluster("{nodes: {replicas: 1}}") + table("{clusterRef: {name: demo}}")).tables[0]?.replicas).toBe(1);
  });

  test("takes the later one of two Secrets with one name, as Kubernetes does", () => {
    const later = secret.replace("password: pw", "password: newer");
    const text = `${cluster("{nodes: {}, auth: {adminSecretRef: {name: s, key: password}}}")}${secret}${later}`;
    expect(plan(text).adminPassword).toBe("newer");
  });

  test("gives a consistent table three replicas, unless it asks for one", () => {
    const tableWith = (more: string) =>
      plan(cluster("{nodes: {}}") + table(`{clusterRef: {name: demo}, consistency: Consistent${more}}`)).tables[0];
    expect(tableWith("")).toMatchObject({ consistency: "Consistent", replicas: 3 });
    expect(tableWith(", replicas: 1")).toMatchObject({ consistency: "Consistent", replicas: 1 });
  });

  test("splits the node config into start flags and live options", () => {
    const { startFlags, liveConfig } = plan(
      cluster("{nodes: {config: {cacheBytes: 64Mi, maxClients: 5, fsync: always}}}"),
    );
    expect(startFlags).toEqual({ "cache-bytes": "64Mi" });
    expect(liveConfig).toEqual({ maxClients: "5", fsync: "always" });
  });

  test.each([
    [cluster("{nodes: {config: {maxClients: 0}}}"), "spec.nodes.config.maxClients: is 0; allowed is a whole number"],
    [cluster("{nodes: {config: {cashBytes: 1}}}"), "spec.nodes.config.cashBytes: is not an option"],
    [cluster("{nodes: {config: {port: 1}}}"), "spec.nodes.config.port: is set by what starts the nodes; leave it out"],
    [table("{clusterRef: {name: demo}}"), "there is no PikaCluster in these files"],
    [cluster("{nodes: {}, suspend: true}"), "spec.suspend: not supported"],
    [cluster("{nodes: {}, version: 9.0.0}"), "spec.version: not supported"],
    [cluster("{nodes: {replicas: 65}}"), "spec.nodes.replicas: not supported: at most 64"],
    [cluster("{nodes: {}, etcd: {external: {endpoints: ['http://a']}}}"), "give the endpoints with --etcd URL"],
    [cluster("{nodes: {}, auth: {adminSecretRef: {name: x, key: y}}}"), "there is no Secret x with a value for y"],
    [`${cluster("{nodes: {}}")}---\n${cluster("{nodes: {}}").replace("demo", "demo2")}`, "is a second PikaCluster"],
    [
      cluster("{nodes: {}}") + table("{clusterRef: {name: other}}"),
      "is not the PikaCluster in these files, which is demo",
    ],
    [
      cluster("{nodes: {}}") + table("{clusterRef: {name: demo}, consistency: Consistent, replicas: 2}"),
      "spec.replicas: is 2; must be 1 or at least 3 in a consistent table: a majority of two is both",
    ],
    [
      cluster("{nodes: {replicas: 2}}") + table("{clusterRef: {name: demo}, consistency: Consistent}"),
      "spec.replicas: is 3 by default in a consistent table; the cluster has 2 nodes",
    ],
    [
      cluster("{nodes: {}}") + table("{clusterRef: {name: demo}, placement: {zones: [a]}}"),
      "spec.placement: allows 0 of the 3 nodes, and replicas is 2",
    ],
    [
      cluster("{nodes: {replicas: 2}}") + table("{clusterRef: {name: demo}, replicas: 3}"),
      "is 3; the cluster has 2 nodes",
    ],
    [
      cluster("{nodes: {}}") + table("{clusterRef: {name: demo}, passwordSecretRef: {name: s, key: line}}") + secret,
      "the value of line in Secret s has a line break in it",
    ],
    [
      cluster("{nodes: {}}") + table("{clusterRef: {name: demo}, passwordSecretRef: {name: s, key: empty}}") + secret,
      "there is no Secret s with a value for empty",
    ],
    [cluster('{nodes: {}, featureLevel: "7"}'), 'cannot be held at level 7: set this field to "8", or remove it'],
    [cluster("{nodes: {storage: {engine: LevelDB}}}"), "spec.nodes.storage.engine: not supported: leave it out"],
  ])("refuses an invalid manifest with the field and the reason (case %#)", (text, message) => {
    expect(problemsOf(text).join("\n")).toContain(message);
  });

  test("notes that `spec.etcd.managed` has no effect locally, unless it sets only the volume size", () => {
    const noticesOf = (managed: string) => plan(cluster(`{nodes: {}, etcd: {managed: ${managed}}}`), true).notices;
    expect(noticesOf("{storage: {size: 4Gi}}")).toEqual([]);
    expect(noticesOf("{replicas: 5}")).toEqual([expect.stringMatching(/^spec.etcd.managed has no effect/)]);
  });

  test("ignores `deliverTo` with a notice, and a team's Secret that has the name of a password's", () => {
    const metadata = "{name: s, namespace: shop, annotations: {pika.io/connection-from: db/demo/t}}";
    const ofTeam = `---\napiVersion: v1\nkind: Secret\nmetadata: ${metadata}\n`;
    const spec = "passwordSecretRef: {name: s, key: password}, deliverTo: [{namespace: shop, name: s}]";
    const text = cluster("{nodes: {}}") + table(`{clusterRef: {name: demo}, ${spec}}`) + ofTeam + secret + ofTeam;
    const { notices, tables } = plan(text, true);
    expect(notices).toEqual(["deliverTo has no effect outside Kubernetes and is ignored"]);
    expect(tables[0]?.password).toBe("pw");
  });

  test("uses a test certificate, with a notice that spec.tls.certManager has no effect outside Kubernetes", () => {
    const { tls, notices } = plan(
      cluster("{nodes: {}, tls: {mode: Required, certManager: {issuerRef: {name: i}}}}"),
      true,
    );
    expect(tls).toMatchObject({ mode: "required", certificate: undefined });
    expect(notices).toEqual([expect.stringMatching(/^spec.tls.certManager has no effect outside Kubernetes/)]);
  });

  test("gives a notice for each field that has no effect on one machine", () => {
    const text = cluster(
      "{nodes: {replicas: 1, podTemplate: {labels: {a: b}}}, manager: {replicas: 1}, service: {type: NodePort, announce: {type: NodePort}}}",
    );
    expect(plan(text).notices.map((notice) => notice.split(" ")[0])).toEqual([
      "spec.nodes.podTemplate",
      "spec.service.type",
      "spec.service.announce",
    ]);
  });

  test("keeps invisible characters in a password, and warns with the Secret's name", () => {
    const odd =
      '---\napiVersion: v1\nkind: Secret\nmetadata: {name: o}\nstringData: {mark: "\\uFEFFpw", blank: "pw "}\n';
    const text =
      cluster("{nodes: {replicas: 1}, manager: {replicas: 1}, auth: {adminSecretRef: {name: o, key: mark}}}") +
      table("{clusterRef: {name: demo}, passwordSecretRef: {name: o, key: blank}}") +
      odd;
    expect(plan(text)).toMatchObject({ adminPassword: "\uFEFFpw", tables: [{ password: "pw " }] });
    expect(plan(text).notices).toEqual([
      expect.stringMatching(/^the value of mark in the Secret o begins with a byte-order mark/),
      expect.stringMatching(/^the value of blank in the Secret o ends with a blank/),
    ]);
  });
});

test("a local cluster supports `minInSyncReplicas`, except with a single replica", () => {
  const careful = table("{clusterRef: {name: demo}, minInSyncReplicas: 1}");
  expect(plan(cluster("{nodes: {}, failover: {mode: Manual}}") + careful)).toMatchObject({
    failover: { failover: { mode: "Manual", detectionSeconds: 2 } },
    tables: [{ minInSyncReplicas: 1 }],
  });
  expect(problemsOf(cluster("{nodes: {replicas: 1}}") + careful).join()).toContain(
    "must be below replicas, which is 1",
  );
});

test("a local cluster supports `spec.placement` and `spec.leaders`", () => {
  const placed = table("{clusterRef: {name: demo}, leaders: Together, placement: {zones: [a]}}");
  const zoned = "nodes: {zones: [{name: a}, {name: b}]}";
  expect(plan(cluster(`{${zoned}, placement: {rebalance: Manual}}`) + placed)).toMatchObject({
    placement: { placement: { rebalance: "Manual" } },
    tables: [{ leaders: "Together", placement: { zones: ["a"] } }],
  });
});

test("a local cluster that scales in from four nodes to two plans two leaving nodes", () => {
  const manifest = readManifest([{ name: "f", text: cluster("{nodes: {replicas: 2}}") }]);
  const result = planLocalCluster(manifest, { ...options, countMembers: () => 4 });
  expect(result.ok && [result.plan.nodes.length, result.plan.leaving.length]).toEqual([2, 2]);
});
