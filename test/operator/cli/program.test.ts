import { describe, expect, test } from "vitest";
import { type OptionLayer, type OptionTable, type OptionValues, readOptions } from "../../../node/base/options.ts";
import type { ManagerAccess } from "../../../operator/cli/cluster-flags.ts";
import { Output } from "../../../operator/cli/output.ts";
import { createProgram } from "../../../operator/cli/program.ts";
import { leads } from "../../support/operator/cluster-observations.ts";

const options = {
  watchNamespace: { kind: "list", default: [], help: "namespaces" },
  name: { kind: "text", default: "nobody", help: "a name" },
} as const satisfies OptionTable;

/** Returns the option values that a process gets from this command line and environment. */
async function given(
  args: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Promise<OptionValues<typeof options>> {
  const seen: OptionValues<typeof options>[] = [];
  const program = createProgram({
    version: "0",
    environment,
    signal: new AbortController().signal,
    processes: [
      {
        name: "work",
        summary: "works",
        options,
        run: async (layers: readonly OptionLayer[]) => void seen.push(readOptions(options, layers)),
      },
    ],
  } as unknown as Parameters<typeof createProgram>[0]);
  await program.parseAsync(["node", "pika", "work", ...args]);
  const [first] = seen;
  if (seen.length !== 1 || first === undefined) throw new Error("the verb runs once");
  return first;
}

describe("options of a process", () => {
  test("a list option combines repeated flags and comma-separated values", async () => {
    const args = ["--watch-namespace", "a", "--watch-namespace", "b, c", "--name", "x"];
    expect(await given(args)).toEqual({ watchNamespace: ["a", "b", "c"], name: "x" });
  });

  test("a list option on the command line overrides the list from the environment variable", async () => {
    const environment = { PIKA_WATCH_NAMESPACE: "d,e" };
    expect((await given([], environment)).watchNamespace).toEqual(["d", "e"]);
    expect((await given(["--watch-namespace", "a"], environment)).watchNamespace).toEqual(["a"]);
  });

  test("the last value wins if a scalar option is given twice", async () => {
    expect((await given(["--name", "x", "--name", "y"])).name).toBe("y");
  });
});

test("`pika up` refuses an invalid etcd endpoint as a usage error, and points to its help", async () => {
  const program = createProgram({ version: "0", environment: {}, processes: [] } as unknown as Parameters<
    typeof createProgram
  >[0]);
  const errors: string[] = [];
  for (const command of program.commands)
    command.exitOverride().configureOutput({ writeErr: (text) => errors.push(text) });
  const args = ["node", "pika", "up", "-f", "x.yaml", "--etcd", "http://a:2379", "--etcd", "b:2379"];
  await expect(program.parseAsync(args)).rejects.toMatchObject({ code: "commander.invalidArgument" });
  expect(errors.join("")).toContain("http://host:port or https://host:port is allowed");
  expect(errors.join("")).toContain("pika up --help");
});

describe("status of a cluster that is not local", () => {
  const SECRET = ["--secret-file", "/s"];
  const URLS = ["--manager", "https://a:9230,https://b:9230"];

  /** Runs the command, and returns the settings with which it connects to the managers, and its error message. */
  async function run(args: readonly string[]): Promise<{ access?: ManagerAccess; failure: string }> {
    let access: ManagerAccess | undefined;
    const program = createProgram({
      version: "0",
      processes: [],
      connectManagers: (asked: ManagerAccess) => {
        access = asked;
        throw new Error("asked");
      },
    } as unknown as Parameters<typeof createProgram>[0]);
    const failure = await program.parseAsync(["node", "pika", "status", ...args]).then(
      () => "",
      (error: Error) => error.message,
    );
    return { ...(access && { access }), failure };
  }

  test("needs only the secret file for HTTP, and also takes --inner-tls-dir or --ca-file for HTTPS", async () => {
    expect((await run(["--manager", "http://a:9230", ...SECRET])).access).toEqual({
      urls: ["http://a:9230"],
      secretFile: "/s",
    });
    const urls = ["https://a:9230", "https://b:9230"];
    const whole = await run([...URLS, ...SECRET, "--inner-tls-dir", "/t"]);
    expect(whole.access).toEqual({ urls, secretFile: "/s", innerTlsDir: "/t" });
    const alone = await run([...URLS, ...SECRET, "--ca-file", "/ca"]);
    expect(alone.access).toEqual({ urls, secretFile: "/s", caFile: "/ca" });
  });

  test("refuses HTTPS without a CA, HTTP with a CA, and TLS flags for a local cluster", async () => {
    expect((await run([...URLS, ...SECRET])).failure).toBe(
      "--manager https://a:9230 needs --inner-tls-dir or --ca-file because it is https://",
    );
    expect((await run(["--manager", "http://a:9230", ...SECRET, "--ca-file", "/ca"])).failure).toBe(
      "--manager http://a:9230 must begin with https://",
    );
    expect((await run(["--ca-file", "/ca"])).failure).toBe("--inner-tls-dir and --ca-file require --manager");
  });
});

describe("the exit code of status", () => {
  const served = { total: 8, withLeader: 8, underReplicated: 8, lost: 0 };
  const unserved = { ...served, withLeader: 7 };

  /** @param status undefined if no manager answers. */
  async function exitCodeOf(status: object | undefined, ...flags: string[]): Promise<number | undefined> {
    let exitCode: number | undefined;
    const program = createProgram({
      version: "0",
      processes: [],
      output: new Output({ isTty: false, columns: 80, write: () => {} }),
      setExitCode: (code: number) => {
        exitCode = code;
      },
      connectManagers: () => ({
        status: async () => (status ? leads(1, status).status : Promise.reject(new Error("no answer"))),
        nodes: async () => [],
        tables: async () => [],
      }),
    } as unknown as Parameters<typeof createProgram>[0]);
    const words = ["status", "--manager", "http://127.0.0.1:1", "--secret-file", "/s", ...flags];
    const failure = await program.parseAsync(words, { from: "user" }).then(
      () => undefined,
      (error: Error) => error.message,
    );
    expect(failure).toBe(status ? undefined : "no answer");
    return exitCode;
  }

  test.each([
    [0, { slots: served }],
    [1, { slots: unserved }],
    [3, { slots: served, isSettling: true }],
    [3, undefined],
  ])("reflects the cluster's health only with --check: code %i for %j", async (code, status) => {
    expect(await exitCodeOf(status, "--check")).toBe(code);
    expect(await exitCodeOf(status, "--check", "-o", "json")).toBe(code);
    expect(await exitCodeOf(status)).toBeUndefined();
  });
});

test("the help suggests `pika up` as the first command, and lists every subcommand under a group heading", () => {
  const program = createProgram({ version: "0", processes: [] } as unknown as Parameters<typeof createProgram>[0]);
  let text = "";
  program.configureOutput({ writeOut: (part) => (text += part) }).outputHelp();
  expect(text).toMatch(
    /^To start, run `pika up .*^Run a cluster on this machine:\n {2}up .*^Inspect a cluster:\n {2}status /ms,
  );
  expect(text).not.toMatch(/^Commands:/m);
});
