import { beforeEach, expect, test } from "vitest";
import { messageOf } from "../../../../node/base/errors.ts";
import { StateDirectory } from "../../../../operator/cli/local/state-directory.ts";
import { createProgram, type ProgramDeps } from "../../../../operator/cli/program.ts";
import { clusterText, secretText } from "../../../support/backup/backup-manifests.ts";
import { listVerbs } from "../../../support/reference/cli-page.ts";
import { makeFolder } from "../../../support/temporary-folder.ts";

const TARGET = "redis://t:sesame@127.0.0.1:9221";
let dataDir: string;
beforeEach(() => {
  dataDir = makeFolder();
});

function keep(cluster: string, text: string): void {
  const state = new StateDirectory(dataDir, cluster);
  state.prepare();
  state.writeManifest([{ text }]);
}

/** Runs a command line, and returns the options that it passes to its implementation, or its error. */
async function run(line: string): Promise<Record<string, unknown>> {
  const seen: Record<string, unknown> = {};
  const note = (name: string) => (value: unknown) => void Object.assign(seen, { [name]: value });
  const program = createProgram({
    version: "0",
    processes: [],
    environment: { PIKA_TARGET_PASSWORD: "pw", no_proxy: "near" },
    listBackups: note("query"),
    verifyBackups: async ({ table }: { table: string }) => table,
    runRestore: note("request"),
    setVariables: note("variables"),
    setExitCode: note("exitCode"),
  } as unknown as ProgramDeps);
  for (const verb of listVerbs(program))
    verb.configureOutput({ writeErr: (text) => note("said")(`${seen.said ?? ""}${text}`) });
  await program.parseAsync(["node", "pika", ...line.split(" "), "--data-dir", dataDir]).catch((error: unknown) => {
    seen.said ??= messageOf(error);
  });
  return seen;
}

test("without --url, backup commands take the archive and its credentials from the local cluster, even if it is stopped", async () => {
  const backup = "backup: {url: s3://b/p, endpoint: http://127.0.0.1:1, region: r, credentialsSecretRef: {name: s}}";
  keep("demo", clusterText(backup) + secretText("s", { AWS_ACCESS_KEY_ID: "id", AWS_SECRET_ACCESS_KEY: "key" }));
  expect(await run("backup list --region other -o json")).toMatchObject({
    query: { location: { url: "s3://b/p", endpoint: "http://127.0.0.1:1", region: "other", caFile: "" }, isJson: true },
    variables: { AWS_ACCESS_KEY_ID: "id" },
  });
  expect(await run("backup list --url file:///a")).toEqual({
    query: {
      location: { url: "file:///a", endpoint: "", region: "", caFile: "", proxies: { NO_PROXY: "near" } },
      isJson: false,
    },
  });
});

test("backup commands use the local cluster's S3 addressing style and proxy", async () => {
  const env = "[{name: https_proxy, valueFrom: {secretKeyRef: {name: s, key: url}}}, {name: OTHER, value: x}]";
  const cluster = clusterText(`backup: {url: s3://b/p, addressingStyle: VirtualHost, podTemplate: {env: ${env}}}`);
  keep("demo", cluster + secretText("s", { url: "http://127.0.0.1:1" }));
  const seen = await run("backup list");
  expect(seen.query).toMatchObject({ location: { addressingStyle: "VirtualHost" } });
  expect(seen.variables).toStrictEqual({ HTTPS_PROXY: "http://127.0.0.1:1", https_proxy: undefined });
  expect((await run("restore --table t --dry-run --addressing-style Path")).request).toMatchObject({
    addressingStyle: "Path",
  });
  keep("demo", cluster);
  expect((await run("backup list")).said).toMatch(/podTemplate.env.*https_proxy needs a value/);
});

test("backup list suggests --url or --cluster if it finds no archive or several", async () => {
  expect((await run("backup list")).said).toMatch(/there is no local cluster in .*--url/);
  keep("demo", clusterText(""));
  expect((await run("backup list")).said).toMatch(/demo has no spec.backup: .*--url/);
  keep("other", clusterText("backup: {url: file:///a}"));
  expect((await run("backup list")).said).toContain("choose one of demo, other with --cluster");
  expect(await run("backup list --cluster other")).toMatchObject({ query: { location: { url: "file:///a" } } });
});

test.each([
  ["intact", 0],
  ["damaged", 1],
  ["unknown", 3],
])("if the result is %s, verify exits with %i", async (result, exitCode) => {
  // The fake returns the table's name as the result.
  expect(await run(`backup verify --url file:///a --table ${result}`)).toEqual({ exitCode });
});

test("restore parses its flags into a request, and --dry-run needs no target URL", async () => {
  const time = "2026-12-27T10:30:00.250+01:00";
  expect(await run(`restore --url file:///a --table t --time ${time} ${TARGET}`)).toMatchObject({
    request: { url: "file:///a", table: "t", time, backup: "", dryRun: false, targetUrl: TARGET, targetPassword: "pw" },
  });
  expect(await run("restore --url file:///a --table t --dry-run")).toMatchObject({
    request: { dryRun: true, targetUrl: undefined },
  });
});

test.each([
  ["restore --table t", "missing required argument 'target'"],
  [`restore --table t --time 2026-12-27T09:30:00 ${TARGET}`, "has no time zone: add Z"],
  [
    `restore --table t --time 2026-02-30T09:30:00Z ${TARGET}`,
    "names a day, a time of day or an offset that does not exist",
  ],
  [`restore --table t --time 2026-12-27T09:30:00Z --backup b ${TARGET}`, "cannot be used with option '--backup"],
  [`restore --table t --cluster-id demo ${TARGET}`, "expected 32 lower-case hex digits"],
  [`restore --table t --patience ${TARGET}`, "expected a whole number"],
  ["backup create Before/Upgrade", "pika backup create --help"],
])("an invalid command line gets a usage error that does not print the password: pika %s", async (line, message) => {
  const { said, request } = await run(line);
  expect(said).toContain(message);
  expect(said).not.toContain("sesame");
  expect(request).toBeUndefined();
});

test("restore does not split a --match pattern at commas or trim its white space", async () => {
  const { request } = await run("restore --table t --dry-run --url file:///a --match a,* --match \t* --match ,");
  expect(request).toMatchObject({ match: ["a,*", "\t*", ","] });
});
