/**
 * How a member of etcd starts, and the configuration that it is started with. Pure.
 * Invariant: a volume without a member's data is started on only where the cluster has no metadata yet, or as a member
 * that the managers have added for this very volume.
 */

export type MemberStart =
  /** Its data say who it is. */
  | "resume"
  /** The first start of all members together. */
  | "bootstrap"
  /** Its data are lost: the managers have to exchange the member first. */
  | "ask";

/** @param facts.hasLog whether the volume has a member's write-ahead log, which is what etcd itself goes by. */
export function chooseStart(facts: { readonly hasLog: boolean; readonly isBootstrapped: boolean }): MemberStart {
  if (facts.hasLog) return "resume";
  return facts.isBootstrapped ? "ask" : "bootstrap";
}

/** etcd's flags by their names. */
export type EtcdFlags = Readonly<Record<string, string | number | boolean>>;

/** The settings with which etcd joins the cluster that is there. */
export function joining(
  flags: EtcdFlags,
  members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[],
): EtcdFlags {
  const cluster = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
  return { ...flags, "initial-cluster": cluster.join(","), "initial-cluster-state": "existing" };
}

const CLIENTS = "client-transport-security";
const PEERS = "peer-transport-security";

/** Flags that the file has under another name, in a section. Those in LISTS are lists there. */
const SECTIONS: Readonly<Record<string, readonly [section: string, key: string]>> = {
  "cert-file": [CLIENTS, "cert-file"],
  "key-file": [CLIENTS, "key-file"],
  "trusted-ca-file": [CLIENTS, "trusted-ca-file"],
  "client-cert-auth": [CLIENTS, "client-cert-auth"],
  "client-cert-file": [CLIENTS, "client-cert-file"],
  "client-key-file": [CLIENTS, "client-key-file"],
  "client-cert-allowed-hostname": [CLIENTS, "allowed-hostname"],
  "auto-tls": [CLIENTS, "auto-tls"],
  "peer-cert-file": [PEERS, "cert-file"],
  "peer-key-file": [PEERS, "key-file"],
  "peer-trusted-ca-file": [PEERS, "trusted-ca-file"],
  "peer-client-cert-auth": [PEERS, "client-cert-auth"],
  "peer-client-cert-file": [PEERS, "client-cert-file"],
  "peer-client-key-file": [PEERS, "client-key-file"],
  "peer-cert-allowed-hostname": [PEERS, "allowed-hostname"],
  "peer-cert-allowed-cn": [PEERS, "allowed-cn"],
  "peer-skip-client-san-verification": [PEERS, "skip-client-san-verification"],
  "peer-auto-tls": [PEERS, "auto-tls"],
};
const LISTS: ReadonlySet<string> = new Set(["allowed-hostname", "allowed-cn"]);

/** What `etcd --config-file` reads (JSON is YAML): beside the file etcd takes no flags. */
export function configFileOf(flags: EtcdFlags): string {
  const file: Record<string, unknown> = {};
  const sections: Record<string, Record<string, unknown>> = {};
  for (const [flag, value] of Object.entries(flags)) {
    const place = SECTIONS[flag];
    if (place === undefined) {
      file[flag] = value;
      continue;
    }
    const [section, key] = place;
    sections[section] = { ...sections[section], [key]: LISTS.has(key) ? String(value).split(",") : value };
  }
  return JSON.stringify({ ...file, ...sections }, null, 2);
}
