/**
 * Decides how an etcd member starts, and builds its configuration. Pure.
 * Invariant: etcd starts on an empty volume in only two cases. Either the cluster is new and has no metadata yet, or the managers
 * have added a replacement member to etcd for exactly this volume.
 */

export type MemberStart =
  /** The member restarts from its existing data. */
  | "resume"
  /** The etcd cluster is new, and all its members start for the first time. */
  | "bootstrap"
  /** The member's data is lost, so it must first ask the managers to replace it. */
  | "ask";

/**
 * Decides how an etcd member starts.
 * @param facts.hasLog whether the volume has an etcd write-ahead log. etcd uses the same test to detect existing data.
 */
export function chooseStart(facts: { readonly hasLog: boolean; readonly isBootstrapped: boolean }): MemberStart {
  if (facts.hasLog) return "resume";
  return facts.isBootstrapped ? "ask" : "bootstrap";
}

/** etcd's flags by their names. */
export type EtcdFlags = Readonly<Record<string, string | number | boolean>>;

/** Returns the flags with which etcd joins an existing cluster. */
export function joining(
  flags: EtcdFlags,
  members: readonly { readonly name: string; readonly peerUrls: readonly string[] }[],
): EtcdFlags {
  const cluster = members.flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name}=${url}`));
  return { ...flags, "initial-cluster": cluster.join(","), "initial-cluster-state": "existing" };
}

const CLIENTS = "client-transport-security";
const PEERS = "peer-transport-security";

/**
 * The etcd flags that belong in a nested section of its configuration file, each with its section and key.
 * For example, `--peer-cert-file` becomes `cert-file` under `peer-transport-security`.
 * The flags in `LISTS` take a list of values.
 */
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

/**
 * Converts the flags into a file for `etcd --config-file`. When etcd is given such a file, it ignores all other flags.
 * The file is JSON, which is valid YAML.
 */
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
