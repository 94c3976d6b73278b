/** Builds and runs the load generator, load.go. */

import { execFile, execFileSync } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";

/** The flags of load.go. */
export interface LoadFlags {
  readonly load: string;
  readonly keys: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly from?: number;
  readonly to?: number;
  readonly rate?: number;
  readonly gets?: number;
  readonly ttl?: number;
  readonly period?: number;
  readonly pass?: number;
  readonly cursor?: string;
}

export interface LoadReport {
  /** The number of operations. An operation of several commands counts once, and a SCAN counts once per returned key. */
  readonly commandCount: number;
  readonly seconds: number;
  readonly p99Ms: number;
  /** The cursor at which the load "scan" stopped. Empty for other loads. */
  readonly cursor: string;
}

export interface LoadTarget {
  readonly name: string;
  /** Defaults to 127.0.0.1. */
  readonly host?: string;
  readonly port: number;
  /** The directory into which `buildLoad` compiled the generator. */
  readonly directory: string;
}

export function buildLoad(directory: string): void {
  const sources = ["load.go", "shapes.go", "churn.go"];
  execFileSync("go", ["build", "-o", join(directory, "load"), ...sources], { cwd: import.meta.dirname });
}

/** Returns the generator's path and arguments. */
export function commandLineOf(target: LoadTarget, flags: Partial<LoadFlags>): [string, string[]] {
  const { host = "127.0.0.1", port, directory } = target;
  const args = Object.entries({ host, port, ...flags }).map(([flag, value]) => `-${flag}=${value}`);
  return [join(directory, "load"), args];
}

/** @throws if a command failed, or a key that was written is missing. */
export async function sendLoad(target: LoadTarget, flags: LoadFlags): Promise<LoadReport> {
  const { stdout, stderr } = await promisify(execFile)(...commandLineOf(target, flags));
  const { Commands, Errors, Misses, Seconds, P99Ms, Cursor } = JSON.parse(stdout);
  if (Errors + Misses > 0 || Commands === 0) {
    throw new Error(
      `${target.name}, ${flags.load}: ${Errors} errors and ${Misses} missing keys in ${Commands} operations\n${stderr}`,
    );
  }
  return { commandCount: Commands, seconds: Seconds, p99Ms: P99Ms, cursor: Cursor };
}
