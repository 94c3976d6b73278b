/** Reads the image index of an OCI layout directory, and checks that each image holds binaries for its own platform only. */

import { createReadStream, readFileSync } from "node:fs";
import { join, normalize } from "node:path";
import { pipeline } from "node:stream/promises";
import { createGunzip } from "node:zlib";
import { extract } from "tar-stream";
import { HEADER_BYTES, platformOfBinary } from "./binaries.ts";
import { PackagingError } from "./checkout.ts";

interface Platform {
  readonly os: string;
  readonly architecture: string;
}

interface Descriptor {
  readonly digest: string;
  readonly platform?: Platform;
}

interface Index {
  readonly manifests: readonly Descriptor[];
}

export interface LayoutImage {
  readonly platform: string;
  /** Paths of the gzipped layers, lowest first. */
  readonly layers: readonly string[];
}

/** npm does not fail when it cannot install an optional package, so the image could lack one of these. */
const REQUIRED = [
  /^usr\/local\/bin\/node$/,
  /\/rocksdb-js\.node$/,
  /\/classic-level[.\w]*\.node$/,
  /\/libstdc\+\+\.so\.6$/,
];

const readJson = <T>(path: string): T => JSON.parse(readFileSync(path, "utf8")) as T;
const nameOf = (platform: Platform | undefined): string => `${platform?.os}/${platform?.architecture}`;

export function readLayout(folder: string): { readonly digest: string; readonly images: readonly LayoutImage[] } {
  const pathOf = ({ digest }: Descriptor): string => join(folder, "blobs", ...digest.split(":"));
  const [index] = readJson<Index>(join(folder, "index.json")).manifests;
  if (index === undefined) throw new PackagingError(`${folder} holds no image`);
  const images = readJson<Index>(pathOf(index)).manifests.map((entry) => {
    const { config, layers } = readJson<{ config: Descriptor; layers: Descriptor[] }>(pathOf(entry));
    const [listed, platform] = [nameOf(entry.platform), nameOf(readJson<Platform>(pathOf(config)))];
    if (listed !== platform) throw new PackagingError(`the index lists an image for ${platform} as ${listed}`);
    return { platform, layers: layers.map(pathOf) };
  });
  return { digest: index.digest, images };
}

/** Returns the number of binaries. @throws PackagingError if one is for another platform, or a required one is missing. */
export async function checkBinaries({ platform, layers }: LayoutImage): Promise<number> {
  const binaries = (await Promise.all(layers.map(listBinaries))).flat();
  const problems = [
    ...binaries.filter(([, actual]) => actual !== platform).map(([path, actual]) => `${path} is for ${actual}`),
    ...REQUIRED.filter((name) => !binaries.some(([path]) => name.test(path))).map(
      (name) => `no binary matches ${name}`,
    ),
  ];
  if (problems.length > 0) throw new PackagingError(`in the image for ${platform},\n- ${problems.join("\n- ")}`);
  return binaries.length;
}

async function listBinaries(layer: string): Promise<(readonly [path: string, platform: string])[]> {
  const binaries: (readonly [string, string])[] = [];
  const entries = extract();
  entries.on("entry", ({ name }, content, next) => {
    let header = Buffer.alloc(0);
    content.on("data", (chunk: unknown) => {
      if (header.length < HEADER_BYTES) header = Buffer.concat([header, (chunk as Buffer).subarray(0, HEADER_BYTES)]);
    });
    content.on("end", () => {
      const platform = platformOfBinary(header);
      if (platform !== undefined) binaries.push([normalize(name), platform]);
      next();
    });
  });
  await pipeline(createReadStream(layer), createGunzip(), entries);
  return binaries;
}
