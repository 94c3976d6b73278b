/** A certificate directory laid out like a mounted Kubernetes Secret: each file is a symlink into `..data`, which is swapped. */

import { mkdirSync, mkdtempSync, readlinkSync, renameSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TlsMaterial } from "../../../node/base/tls/credentials.ts";

const FILES = { ca: "ca.crt", cert: "tls.crt", key: "tls.key" } as const;

export class CertificateDirectory {
  readonly path = mkdtempSync(join(tmpdir(), "pika-tls-"));
  #count = 0;

  constructor(material: TlsMaterial) {
    this.swap(material);
    for (const file of Object.values(FILES)) symlinkSync(join("..data", file), join(this.path, file));
  }

  /** Replaces all files atomically, as the kubelet does when a Secret changes. A file that `material` omits is then missing. */
  swap(material: Partial<TlsMaterial>): void {
    const folder = `..${++this.#count}`;
    mkdirSync(join(this.path, folder));
    for (const [name, file] of Object.entries(FILES)) {
      const text = material[name as keyof typeof FILES];
      if (text !== undefined) writeFileSync(join(this.path, folder, file), text);
    }
    const before = this.#count === 1 ? undefined : readlinkSync(join(this.path, "..data"));
    symlinkSync(folder, join(this.path, "..next"));
    renameSync(join(this.path, "..next"), join(this.path, "..data"));
    if (before !== undefined) rmSync(join(this.path, before), { recursive: true });
  }

  /** Overwrites one file in place, like an administrator who copies the files one at a time. */
  write(name: keyof typeof FILES, text: string): void {
    writeFileSync(join(this.path, FILES[name]), text);
  }

  remove(): void {
    rmSync(this.path, { recursive: true, force: true });
  }
}
