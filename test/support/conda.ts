/**
 * Installs pinned programs from conda-forge into the test cache, with micromamba. Each package gets an environment of
 * its own. No other channel is used, and micromamba itself is never downloaded.
 */

import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { homedir } from "node:os";
import { basename, join } from "node:path";

export interface CondaPackage {
  /** The package's name on conda-forge. */
  readonly name: string;
  /** An exact version. */
  readonly version: string;
}

export const MICROMAMBA_ADVICE =
  "install micromamba (https://mamba.readthedocs.io/en/latest/installation/micromamba-installation.html)";

/** Where tests keep programs between runs. It is outside the checkout, so a machine installs each program once. */
export function cacheFolder(): string {
  return join(process.env.XDG_CACHE_HOME || join(homedir(), ".cache"), "pika-test");
}

export function hasMicromamba(): boolean {
  return spawnSync("micromamba", ["--version"], { stdio: "ignore" }).status === 0;
}

/** The path of one of the package's programs in the cache, whether or not it is installed. */
export function condaProgramPath(pinned: CondaPackage, program: string): string {
  return join(environmentOf(pinned), "bin", program);
}

function environmentOf({ name, version }: CondaPackage): string {
  return join(cacheFolder(), `${name}-${version}`);
}

/**
 * Installs the package unless the cache has it, and returns the path of the program.
 * @throws if micromamba is missing or fails, or if the package has no such program.
 */
export function installCondaProgram(pinned: CondaPackage, program: string): string {
  if (!existsSync(environmentOf(pinned))) createEnvironment(pinned);
  const path = condaProgramPath(pinned, program);
  if (!existsSync(path)) throw new Error(`${environmentOf(pinned)} has no program ${program}`);
  return path;
}

/**
 * A conda environment cannot be moved. It is therefore created under a unique name and published by a symbolic link, so
 * that concurrent or killed runs never expose a partial environment.
 */
function createEnvironment(pinned: CondaPackage): void {
  const spec = `${pinned.name}==${pinned.version}`;
  if (!hasMicromamba()) throw new Error(`cannot install ${spec} from conda-forge: ${MICROMAMBA_ADVICE}`);
  mkdirSync(cacheFolder(), { recursive: true });
  const folder = mkdtempSync(join(cacheFolder(), `.${pinned.name}-`));
  try {
    const args = ["create", "--yes", "--quiet", "--prefix", join(folder, "env"), "--override-channels"];
    const { status, error } = spawnSync("micromamba", [...args, "--channel", "conda-forge", spec], {
      stdio: ["ignore", "inherit", "inherit"],
    });
    if (status !== 0) throw new Error(`micromamba could not install ${spec} (${status ?? error})`);
    // Remove a dangling link, which remains if its environment was deleted.
    if (!existsSync(environmentOf(pinned))) rmSync(environmentOf(pinned), { force: true });
    symlinkSync(join(basename(folder), "env"), environmentOf(pinned));
  } catch (error) {
    rmSync(folder, { recursive: true, force: true });
    // Another run may have installed the same package meanwhile.
    if (!existsSync(environmentOf(pinned))) throw error;
  }
}
