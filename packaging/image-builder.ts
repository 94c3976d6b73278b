/** Runs buildah with a store of its own, which `remove` deletes. It needs neither a daemon nor a container runtime. */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { HOST_ARCHITECTURE } from "./binaries.ts";
import { run } from "./checkout.ts";

export class ImageBuilder {
  readonly #folder = mkdtempSync(join(tmpdir(), "pika-image-"));

  /** Builds the Dockerfile in `context`. */
  build(context: string, flags: readonly string[]): void {
    this.buildah(
      "bud",
      "--isolation",
      "chroot",
      `--build-arg=BUILDPLATFORM=linux/${HOST_ARCHITECTURE}`,
      ...flags,
      context,
    );
  }

  /** @throws PackagingError with buildah's message if it fails. */
  buildah(...args: readonly string[]): string {
    const place = ["--root", join(this.#folder, "store"), "--runroot", join(this.#folder, "run")];
    return run("buildah", [...place, "--storage-driver", "vfs", ...args]);
  }

  remove(): void {
    // Without root, the store has files of other user IDs, which only buildah can delete.
    this.buildah("rm", "--all");
    this.buildah("rmi", "--all", "--force");
    rmSync(this.#folder, { recursive: true });
  }
}
