/**
 * Tests the command line of the Job in examples/import-job.yaml. test/kube/examples.test.ts validates its fields
 * on an API server.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Command } from "commander";
import { expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { addImport, type FollowOptions } from "../../operator/cli/import-verb.ts";
import { Output } from "../../operator/cli/output.ts";
import { clientHosts } from "../../operator/resources/certificates.ts";
import { VirtualClock } from "../support/clocks/virtual-clock.ts";

interface Container {
  readonly args: readonly string[];
  readonly workingDir: string;
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

const text = readFileSync(join(import.meta.dirname, "../../examples/import-job.yaml"), "utf8");
const [claim, job] = parseAllDocuments(text).map((document) => document.toJS());
const container = job.spec.template.spec.containers[0] as Container;

/** Runs the container's command line, with an import that finishes at once. */
function runContainer(clock: VirtualClock): { followed: FollowOptions[]; ended: Promise<unknown> } {
  const followed: FollowOptions[] = [];
  const refuse = () => Promise.reject(new Error("the Job must follow"));
  const program = new Command("pika").exitOverride();
  addImport(program, {
    clock,
    random: () => 0,
    signal: new AbortController().signal,
    environment: {},
    setExitCode: () => {},
    importServer: refuse,
    finishImport: refuse,
    importFile: refuse,
    output: new Output({ isTty: false, columns: 80, write: () => {} }),
    followServer: async (options) => followed.push(options) > 0,
  });
  return { followed, ended: program.parseAsync(container.args, { from: "user" }) };
}

test("the import Job runs --follow with the passwords from its Secrets, and keeps its state on its PVC", async () => {
  const { followed } = runContainer(new VirtualClock());
  const inVolume = (volume: string) => ({
    passwordFile: `${container.volumeMounts.find(({ name }) => name === volume)?.mountPath}/password`,
  });
  await expect.poll(() => followed).toMatchObject([{ source: inVolume("source"), target: inVolume("target") }]);
  const { url, caFile } = (followed[0]?.target ?? {}) as { url?: string; caFile?: string };
  // A user's own certificate may have only the Service's full name.
  const [fullName] = clientHosts({ name: "main", namespace: "production", clusterDomain: "cluster.local" });
  expect(new URL(url ?? "").hostname).toBe(fullName);
  expect([url?.split(":")[0], caFile]).toEqual(["rediss", "/secrets/target/ca.crt"]);
  expect(container.volumeMounts).toContainEqual({ name: "state", mountPath: container.workingDir });
  const persistentVolumeClaim = { claimName: claim.metadata.name };
  expect(job.spec.template.spec.volumes).toContainEqual({ name: "state", persistentVolumeClaim });
});

test("the import waits 1 s before it exits, so that the container's exit does not kill pika import finish", async () => {
  const clock = new VirtualClock();
  const { followed, ended } = runContainer(clock);
  let hasEnded = false;
  void ended.then(() => {
    hasEnded = true;
  });
  await expect.poll(() => followed.length).toBe(1);
  await clock.advanceAsync(900);
  expect(hasEnded).toBe(false);
  await clock.advanceAsync(100);
  await ended;
});
