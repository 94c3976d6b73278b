/** The published CRDs of the External Secrets Operator. `make test-tools` copies them from its Go module into the cache. */

import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { cacheFolder } from "../support/conda.ts";

const MODULE = "github.com/external-secrets/external-secrets";
const VERSION = "v1.3.2";
const CHECKSUM = "h1:u2J8RjlHIeF0oZCqtl92adI/uZWUwOesJIDkfql6LqQ=";

export const EXTERNAL_SECRETS_CRDS = join(cacheFolder(), `external-secrets-${VERSION}.yaml`);

export function downloadExternalSecretsCrds(): void {
  const output = execFileSync("go", ["mod", "download", "-json", `${MODULE}@${VERSION}`], {
    cwd: tmpdir(),
    encoding: "utf8",
  });
  const { Dir: folder, Sum: checksum } = JSON.parse(output) as Record<"Dir" | "Sum", string>;
  if (checksum !== CHECKSUM)
    throw new Error(`${MODULE}@${VERSION} has the checksum ${checksum} instead of ${CHECKSUM}`);
  const texts = ["secretstores", "externalsecrets"].map((plural) =>
    readFileSync(join(folder, `config/crds/bases/external-secrets.io_${plural}.yaml`), "utf8").replace(/^---\n/, ""),
  );
  const partial = `${EXTERNAL_SECRETS_CRDS}.${process.pid}`;
  mkdirSync(cacheFolder(), { recursive: true });
  writeFileSync(partial, texts.join("---\n"));
  renameSync(partial, EXTERNAL_SECRETS_CRDS);
}
