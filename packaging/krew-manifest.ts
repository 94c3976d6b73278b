/** The manifest by which krew installs `kubectl pika`, and the platforms that it can name. */

export interface KrewArchive {
  /** As krew names it: `linux/amd64`. */
  readonly platform: string;
  readonly sha256: string;
}

/** npm's names of the platforms for which the package has a Node. */
export const PLATFORMS: Readonly<Record<string, { readonly os: string; readonly cpu: string }>> = {
  "linux/amd64": { os: "linux", cpu: "x64" },
  "linux/arm64": { os: "linux", cpu: "arm64" },
  "darwin/amd64": { os: "darwin", cpu: "x64" },
  "darwin/arm64": { os: "darwin", cpu: "arm64" },
};

export function archiveName(version: string, platform: string): string {
  return `kubectl-pika-${version}-${platform.replace("/", "-")}.tar.gz`;
}

/** @param url of the directory that will hold the archives. */
export function krewManifest(version: string, url: string, archives: readonly KrewArchive[]) {
  return {
    apiVersion: "krew.googlecontainertools.github.com/v1alpha2",
    kind: "Plugin",
    metadata: { name: "pika" },
    spec: {
      version: `v${version}`,
      shortDescription: "Inspect and operate Pika clusters",
      description:
        "Shows the status, the logs and a web console of a Pika cluster, and opens a Redis prompt in its tables.\n" +
        "It also fails over, moves replicas, restarts, backs up, imports and exports.\n",
      caveats: "For shell completion, see: kubectl pika completion --help\n",
      platforms: archives.map(({ platform, sha256 }) => {
        const [os, arch] = platform.split("/");
        const uri = `${url.replace(/\/+$/, "")}/${archiveName(version, platform)}`;
        return { selector: { matchLabels: { os, arch } }, uri, sha256, bin: "bin/pika" };
      }),
    },
  };
}
